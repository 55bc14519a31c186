/* log_places.h — where a child's output is: on the nodes that ran its epochs. Pure; for callers
 * that hold the state's read lock. Results are borrowed from the state. */
#ifndef BROOD_HTTP_API_LOG_PLACES_H
#define BROOD_HTTP_API_LOG_PLACES_H

#include "raft_fsm/store/rollouts.h"
#include "raft_fsm/views/selection.h"
#include <stdint.h>

/* The node that ran an epoch of the child (0: its newest), as far as the child's record and the
 * events show; otherwise the node where it last ran. NULL if that is not known. */
const char *log_place_of(const struct state *state, const char *name, uint64_t epoch);

/* Output of the name from before this index is not the child's. A key returns with its service, but
 * another application may have used the name in between. */
uint64_t log_first_epoch(const struct state *state, const struct child_record *child);

struct log_process {
    uint64_t epoch;       /* 0: there is none */
    uint32_t incarnation; /* 0: all processes of the epoch */
};
/* The child's last process that has ended. An earlier epoch is selected as a whole: if a rollback
 * has ended it, its last process may have been stopped before it could report the failure. */
struct log_process log_previous_process(const struct state *state, const char *name);

enum log_next {
    LOG_NEXT_NONE,    /* there is no later epoch yet */
    LOG_NEXT_EPOCH,   /* one has been started: its place is set */
    LOG_NEXT_REMOVED, /* the child is gone; a new one of its name does not count */
};
struct log_place {
    uint64_t epoch;
    const char *node;
};
/* What came after `epoch` of the child `name` whose log_first_epoch is `created`. Short-lived
 * epochs are not skipped, as long as the events reach back to them. */
enum log_next log_place_next(const struct state *state, const char *name, uint64_t created,
                             uint64_t epoch, struct log_place *next);

struct sleeper_range {
    uint64_t after_epoch; /* only keys that have been started after this index */
    uint64_t since_ms;    /* only keys that may have written output at this date or later */
    size_t limit;
};
/* The selection's sleeping keys that the token may read, as struct key_record, from the most
 * recently used one. A node has none. The caller unrefs the array. Cost: O(limit · services). */
GPtrArray *log_recent_sleepers(const struct state *state, const struct selection *about,
                               const Brood__Token *token, struct sleeper_range range);

/* The highest epoch that can belong to the rollout. UINT64_MAX
 * while it may start more. */
uint64_t log_last_epoch_of(const struct rollout *rollout);
/* Maps the name of each child that the rollout has started, including removed ones, to the
 * struct log_place of its last such epoch. `token` must be allowed to read the rollout. The
 * caller unrefs the table. Cost: O(steps + events during the rollout). */
GHashTable *log_places_of_rollout(const struct state *state, const struct rollout *rollout,
                                  const Brood__Token *token);

#endif
