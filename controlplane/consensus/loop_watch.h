/* loop_watch.h — measures each turn (iteration) of an event loop, and logs a breakdown of any turn
 * that took too long.
 *
 * A turn's time is what passes between two prepare phases, without the wait for events. Loop thread
 * only. */
#ifndef BROOD_CONTROLPLANE_LOOP_WATCH_H
#define BROOD_CONTROLPLANE_LOOP_WATCH_H

#include <glib.h>
#include <stdint.h>
#include <uv.h>

/* What the loop can be busy with. */
enum loop_work {
    LOOP_OTHER,      /* libraft's log and network, timers, and all other work */
    LOOP_WAITING,    /* for readers of the state */
    LOOP_APPLYING,   /* entries */
    LOOP_RESPONDING, /* to requests that wait for an entry or an index */
    LOOP_SNAPSHOT,   /* taking a snapshot; another thread writes it */
    LOOP_DECIDING,   /* the leader's rounds */
    LOOP_PROPOSING,
    LOOP_WORKS
};

struct loop_watch;
/* Logs turns longer than `limit_ms`. Before the loop runs. */
struct loop_watch *loop_watch_open(uv_loop_t *loop, unsigned limit_ms);
/* Closes its handle; loop_watch_free once the loop has closed it. */
void loop_watch_close(struct loop_watch *watch);
void loop_watch_free(struct loop_watch *watch);

/* The loop does `work` until the next call or the turn's end. `watch` may be NULL. */
void loop_watch_begin(struct loop_watch *watch, enum loop_work work);

/* The longest turn of the last 10 to 20 seconds, in microseconds. */
uint64_t loop_watch_longest_us(const struct loop_watch *watch);
/* The same in CPU time, which excludes waiting for disks, locks and a processor. */
uint64_t loop_watch_longest_processor_us(const struct loop_watch *watch);

/* Formats the log message for a turn of `busy_us`, of which `processor_us` was CPU time and
 * `spent_us[i]` was spent on work i. For g_free. */
char *loop_watch_sentence(uint64_t busy_us, uint64_t processor_us,
                          const uint64_t spent_us[LOOP_WORKS]);

#endif
