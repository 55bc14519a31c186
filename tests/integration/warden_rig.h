/* warden_rig.h — a real brood-warden whose agent is the test: the worker that the warden starts is
 * this same program as a relay, which hands its end of the socket to the test. */
#ifndef BROOD_TESTS_INTEGRATION_WARDEN_RIG_H
#define BROOD_TESTS_INTEGRATION_WARDEN_RIG_H

#include "agent/helpers/warden/protocol.h"
#include "tests/lib/timeout.h"
#include <stddef.h>
#include <sys/types.h>

#define HOUR_MS 3600000 /* the longest lease that a warden accepts */

struct rig {
    pid_t warden;
    bool weak;            /* hides the cgroups from the warden */
    const char *watchdog; /* NULL: none */
    char directory[64];   /* its data directory */
    char path[96];        /* where relays announce themselves */
    int listener;
    pid_t relay;
    int relay_line;   /* "L" comes when the relay is told to leave; closing it ends the relay */
    int socket;       /* the agent's end; -1 while there is no agent */
    int lease_socket; /* likewise */
    struct warden_hello hello;
    struct warden_controllers controllers;
    struct warden_watchdog watchdog_state; /* the one that came with HELLO */
    unsigned listed;                       /* how many WARDEN_CHILD came before READY */
};

struct received {
    union {
        struct warden_header header;
        struct warden_identity_message {
            struct warden_header header;
            struct warden_identity identity;
        } about;
        struct warden_hello hello;
        struct warden_controllers controllers;
        struct warden_child child;
        struct warden_started started;
        struct warden_not_started not_started;
        struct warden_exited exited;
        struct warden_freeze freeze;
        struct warden_lost lost;
        struct warden_watchdog watchdog;
    };
    int output[2]; /* -1 when none came; [0] is the socket with NOTIFY */
    int channel;   /* likewise */
};

/* Call it first in main: does not return in a relay. */
void rig_main(int argc, char **argv);

/* Starts the first warden, and one after that died. An agent must be awaited afterwards. */
struct rig *rig_new(void);
/* The same, where the warden sees no cgroups. */
struct rig *rig_new_weak(void);
/* With a watchdog; weak or not. */
struct rig *rig_new_watched(const char *device, bool weak);
void rig_start_warden(struct rig *rig);
/* Ends all, cgroups included. What a warden has named after its directory may be another one's as
 * soon as that is gone. */
void rig_leave(struct rig *rig);
/* … and the directory. */
void rig_free(struct rig *rig);

/* Waits for the next relay and takes its socket; then receives HELLO and WATCHDOG, only. */
void rig_await_agent(struct rig *rig);
/* … and up to READY; children are counted in `listed`. */
void rig_await_ready(struct rig *rig);
/* Kills the agent. */
void rig_lose_agent(struct rig *rig);
/* rig_new and rig_await_ready. */
struct rig *rig_open(void);

struct rig_child {
    const char *name, *directory;
    uint64_t epoch;
    uint32_t incarnation;
    bool ends_with_lease, set_user, notify, channel;
    uint32_t uid;
    int64_t shutdown_ms;
    uint64_t nofile;
    uint64_t limits[WARDEN_RESOURCES];
    const char *const *command;
    const char *const *environment;
};
/* The message, in `buffer`; returns its size. */
size_t rig_pack_start(const struct rig_child *child, void *buffer);
void rig_start(struct rig *rig, const struct rig_child *child);
/* `script` for /bin/sh, epoch 1, incarnation 1, no fence. */
void rig_start_script(struct rig *rig, const char *name, const char *script);
void rig_stop(struct rig *rig, const char *name, int signal, int64_t kill_after_ms);
/* On the main socket, so that it is handled before a start that follows. */
void rig_lease(struct rig *rig, uint64_t end_ms, uint64_t lease_ms);
/* On the lease socket, with a note. Returns when the warden has acted on it. */
void rig_renew(struct rig *rig, uint64_t end_ms, uint64_t lease_ms, const char *note);
/* False: the socket is full. */
bool rig_try_send(struct rig *rig, const void *message, size_t size);
void rig_send(struct rig *rig, const void *message, size_t size);

/* The next message; the test fails when none comes in time. False: the socket was closed. */
bool rig_receive(struct rig *rig, struct received *received);
/* The next message must be of that kind, and about `name` when that is not NULL. */
struct received rig_expect(struct rig *rig, enum warden_message_kind kind, const char *name);
/* Expects reports of lost output, which may come in several parts, and then the child's exit.
 * Returns the number of bytes lost. */
uint64_t rig_expect_loss_and_exit(struct rig *rig, const char *name);
bool rig_is_silent(struct rig *rig);

uint64_t rig_now_ms(void);
/* The process that outlives the warden for a moment; 0 when there is none. */
pid_t rig_find_guardian(const struct rig *rig);
/* Whether such a process is there and is no zombie. */
bool rig_is_alive(pid_t pid);
void rig_await_death(pid_t pid);
/* Waits for the warden; its exit code, or minus the signal. */
int rig_await_exit(struct rig *rig);
/* Reads until `size` - 1 bytes are there or the end; zero-terminated. */
void rig_read(int descriptor, char *text, size_t size);
/* Reads a line and the number in it. */
long rig_read_number(int descriptor);
/* How many directories are in the warden's cgroup. */
unsigned rig_count_cgroups(const struct rig *rig);
/* A value in KiB of /proc/PID/status. */
long rig_memory_kib(pid_t pid, const char *field);

#endif
