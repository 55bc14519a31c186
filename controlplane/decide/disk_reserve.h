/* disk_reserve.h — how much disk space a server keeps free. Pure.
 *
 * Failover and the agents' reports need log entries too, so users' writes must not fill the disk.
 * libraft preallocates three segments of 8 MiB, takes another at each snapshot, and writes a
 * snapshot beside the two that it keeps. So users' writes stop at the reserve.
 *
 * The cluster's own commands are never refused: a leader that cannot record that a child has died
 * would go on showing it as running. The preallocated segments take them even on a full disk, and a
 * server whose log write fails stops leading. */
#ifndef BROOD_CONTROLPLANE_DECIDE_DISK_RESERVE_H
#define BROOD_CONTROLPLANE_DECIDE_DISK_RESERVE_H

#include <stdint.h>

/* The default is eight segments, or a quarter of the disk if that is less. */
#define DISK_RESERVE_DEFAULT ((int64_t)-1)
#define DISK_RESERVE_DEFAULT_BYTES (64ull * 1024 * 1024)

#define SLOW_FLUSH_MS 250 /* an election then takes more than a second */

enum disk_level {
    DISK_ENOUGH,
    DISK_LOW, /* users' writes are refused */
};

/* `configured` is --disk-reserve, or DISK_RESERVE_DEFAULT; 0 disables the reserve. Adds room for
 * one more snapshot. */
uint64_t disk_reserve_bytes(int64_t configured, uint64_t total_bytes, uint64_t snapshot_bytes);
/* With hysteresis: leaving a level takes a sixteenth more than its threshold. */
enum disk_level disk_level_next(enum disk_level level, uint64_t reserve_bytes, uint64_t free_bytes);
/* What a new object is for. Only a save makes old versions give way. */
enum object_purpose {
    FOR_SAVE,
    FOR_PUSH,
    FOR_MERGE, /* it frees space in the end, so it may take some of what saves must leave */
};
/* Such an object must leave this much free. If objects could fill the disk down to the reserve, the
 * next entry of the log would make the leader refuse writes. */
uint64_t disk_reserve_for_object(uint64_t reserve_bytes, enum object_purpose purpose);
/* What the save of a child whose files have `held_bytes` must leave free besides that. The largest
 * children are thus refused first, while small ones can still save. */
uint64_t disk_margin_for_holder(uint64_t reserve_bytes, uint64_t held_bytes);
/* Backups on the same disk must leave this much free, so that they give way before saves do. */
uint64_t disk_reserve_for_backups(uint64_t reserve_bytes);
/* Whether there is hardly any room for saved files, with hysteresis if that `was` so before. */
bool disk_is_full_for_files(bool was, uint64_t reserve_bytes, uint64_t free_bytes);

/* A save or a push that did not fit, although the disk may have room for smaller ones. */
struct refused_object {
    enum object_purpose purpose;
    uint64_t bytes; /* its size, as far as that is known; 0: none has been refused */
    uint64_t at_ms;
    enum {
        REFUSAL_FIRST,
        REFUSAL_SEEMS_OVER, /* the object has since seemed to fit */
        REFUSAL_REPEATED,   /* although it had; `bytes` counts it twice */
    } stage;
};
/* What to remember if `next` is refused after `previous`. A node on the same disk holds a copy of
 * the object only while it sends that, so the disk seems to have room between its attempts. */
struct refused_object disk_refusal_after(struct refused_object previous,
                                         struct refused_object next);
/* A key that is too large for every server moves the leadership once around in this time. */
#define REFUSED_OBJECT_MS 3600000
/* Whether it was refused within REFUSED_OBJECT_MS, and would be refused again. */
bool disk_would_refuse_again(struct refused_object object, uint64_t reserve_bytes,
                             uint64_t free_bytes, uint64_t now_ms);

#endif
