/* reconciler.h — derives the commands to propose from a work list, the state and the leases. Pure.
 *
 * Cost follows what changed: children are examined because an event named them, or because a time
 * that they wait for has come. */
#ifndef BROOD_CONTROLPLANE_DECIDE_RECONCILER_H
#define BROOD_CONTROLPLANE_DECIDE_RECONCILER_H

#include "controlplane/decide/leases.h"
#include "raft_fsm/store/state.h"

struct reconciler;
struct reconciler *reconciler_new(void);
void reconciler_free(struct reconciler *reconciler);

/* Puts on the work list whatever may need work in this state: after an election or a restore.
 * With thousands of children, the following calls of reconciler_step complete the search. */
void reconciler_rebuild(struct reconciler *reconciler, const struct state *state);
/* Adds the children that an event affects to the work list. */
void reconciler_observe(struct reconciler *reconciler, const struct event *event);
/* Adds the children of a proposed command again, since it may have been refused as stale. */
void reconciler_requeue(struct reconciler *reconciler, const Brood__Command *command);

/* Works through the work list and the children due at `at_ms` (steady time), and appends commands
 * (commands.h). Stops when the list is empty, the commands are full, or `is_time_up`, which is
 * called after each child and may be NULL. The cost per child grows with the nodes, so only the
 * caller's clock can bound a round. */
void reconciler_step(struct reconciler *reconciler, const struct state *state, uint64_t at_ms,
                     bool (*is_time_up)(void *data), void *data, GPtrArray *commands);

/* Appends one command with the reasons why children fit nowhere, as many as it holds. The caller
 * can delay this to batch them: a log entry per child would slow down other writes. */
void reconciler_flush_reasons(struct reconciler *reconciler, GPtrArray *commands);
/* Whether there are enough reasons to fill that command. */
bool reconciler_has_many_reasons(const struct reconciler *reconciler);

/* Appends a command that removes the next children of a deleted supervisor, if any are left. */
void reconciler_continue_deletion(const struct state *state, GPtrArray *commands);

/* Appends commands that mark nodes as silent, heard again or lost, according to their leases. While
 * the brake (leases.h) holds, no node is declared lost and no child of a missing node is placed.
 * `now_ms` is CLOCK_BOOTTIME. */
void reconciler_watch_nodes(struct reconciler *reconciler, const struct state *state,
                            struct leases *leases, uint64_t now_ms, GPtrArray *commands);
/* Until when moves are held, as far as is known; 0: they are not. */
uint64_t reconciler_held_until_ms(const struct reconciler *reconciler);

/* The names on the work list and those that wait for a time, sorted; for tests, which compare a
 * rebuilt one with a kept one. */
GPtrArray *reconciler_work(const struct reconciler *reconciler);
/* Is there anything on the work list now? */
bool reconciler_has_work(const struct reconciler *reconciler);
/* The wall-clock time at which the next child is due; UINT64_MAX if none is. */
uint64_t reconciler_deadline_ms(const struct reconciler *reconciler);

#endif
