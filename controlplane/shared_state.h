/* shared_state.h — the lock around the replicated state: the loop writes, other threads read. */
#ifndef BROOD_CONTROLPLANE_SHARED_STATE_H
#define BROOD_CONTROLPLANE_SHARED_STATE_H

#include "raft_fsm/fsm.h"
#include "raft_fsm/store/state.h"

struct raft_node;
struct shared_state;

/* Acquires the read lock, until shared_state_done. Any thread but the loop's. Hold it briefly,
 * never twice, and never during I/O. */
const struct state *shared_state_read(struct shared_state *shared);
void shared_state_done(struct shared_state *shared);
/* A dry run: state_try under the read lock. */
void shared_state_try(struct shared_state *shared, const Brood__Command *command,
                      struct apply_result *result);
/* The current steady time (see state_steady_ms). Any thread, with or without the lock. */
uint64_t shared_state_steady_ms(const struct shared_state *shared);
#define STEADY_RECORD_MS 600000 /* the longest time that a leader lets pass without a command */

/* ---- loop thread only */

/* The state is empty until a node is attached. */
struct shared_state *shared_state_new(void);
void shared_state_attach(struct shared_state *shared, const struct raft_node *node);
void shared_state_free(struct shared_state *shared);
/* Sets this server's steady time from the state, after each change. A leader never sets it back,
 * or it would lose the duration of every commit. */
void shared_state_follow_time(struct shared_state *shared, bool leads);
/* The state, without a lock: nobody else changes it. */
const struct state *shared_state_peek(const struct shared_state *shared);
/* The write lock. It also guards the leader's leases, which are read together with the state. */
void shared_state_lock(struct shared_state *shared);
void shared_state_unlock(struct shared_state *shared);

/* `changed(data)` is called after each turn of the loop that changed the state, the leadership or
 * the disk's failure. It must only wake its own thread. One subscriber, before the loop runs. */
void shared_state_subscribe(struct shared_state *shared, void (*changed)(void *data), void *data);
void shared_state_notify(const struct shared_state *shared);

#endif
