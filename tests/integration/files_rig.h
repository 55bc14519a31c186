/* files_rig.h — libraft on real files, guarded and without the rest of brood: on libraft's own
 * transport, with a state machine that keeps the numbers that it was given, and with a disk that
 * fails when the test says so.
 *
 * The disk: this program's own `syscall` and `uv_fs_open` come before those of libc and libuv, so
 * that libraft's writes pass through files_rig_faults.c. */
#ifndef BROOD_TESTS_INTEGRATION_FILES_RIG_H
#define BROOD_TESTS_INTEGRATION_FILES_RIG_H

#include "controlplane/consensus/raft_guard.h"

#include <check.h>
#include <raft/uv.h>
#include <stdint.h>
#include <uv.h>

#define NUMBERS_MAX 1024

struct files_server {
    struct raft_uv_transport transport;
    struct raft_io io;
    struct raft raft;
    struct raft_fsm fsm;
    struct raft_guard *guard;
    uint64_t numbers[NUMBERS_MAX], count;
    bool restored, closed;
    char *failure; /* why it is frozen */
};

extern uv_loop_t files_loop;

/* Opens server `id` on `directory`; a voter bootstraps an empty one, with itself alone. */
void files_open(struct files_server *server, const char *directory, raft_id id, const char *address,
                bool voter);
void files_close(struct files_server *server); /* the next two, one after the other */
void files_begin_close(struct files_server *server);
void files_end_close(struct files_server *server); /* turns the loop until it is closed */
/* Turns the loop until `*reached`, which is checked after each turn, or `limit_ms` have passed. */
bool files_turn_until(const bool *reached, unsigned limit_ms);
void files_await_ready(const struct files_server *server);
/* Proposes a number in a command of `size` bytes, at least 8. `status` gets -1 now, and the status
 * once libraft tells it. Returns that of raft_apply. */
int files_write(struct files_server *server, uint64_t number, size_t size, int *status);
bool files_has(const struct files_server *server, uint64_t number);

/* ---- faults: with the negative errno of the kernel */

/* The next `times` writes to the log fail with `code`; 0 times: they work again. */
void files_fail_writes(int code, unsigned times);
/* The next file that is begun for a snapshot cannot be made, with `code`. Once. */
void files_fail_snapshot(int code);
unsigned files_faults(void); /* so far */

#endif
