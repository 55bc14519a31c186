#include "controlplane/shared_state.h"
#include "raft_fsm/commands/permissions.h"
#include "raft_fsm/store/access.h"

#include "controlplane/consensus/raft_node.h"
#include <pthread.h>

struct shared_state {
    pthread_rwlock_t lock; /* not a GRWLock: readers must not starve the loop */
    const struct raft_node *node;
    struct state *empty;
    void (*changed)(void *data);
    void *changed_data;
};

const struct state *shared_state_read(struct shared_state *shared)
{
    pthread_rwlock_rdlock(&shared->lock);
    return shared_state_peek(shared);
}

void shared_state_done(struct shared_state *shared)
{
    pthread_rwlock_unlock(&shared->lock);
}

void shared_state_try(struct shared_state *shared, const Brood__Command *command,
                      struct apply_result *result)
{
    const struct state *state = shared_state_read(shared);
    *result = (struct apply_result){.revision = state_revision(state)};
    if (access_dry_run(state, command, &result->fault)) state_try(state, command, result);
    shared_state_done(shared);
}

struct shared_state *shared_state_new(void)
{
    struct shared_state *shared = g_new(struct shared_state, 1);
    *shared = (struct shared_state){.lock = PTHREAD_RWLOCK_WRITER_NONRECURSIVE_INITIALIZER_NP,
                                    .empty = state_new()};
    return shared;
}

void shared_state_attach(struct shared_state *shared, const struct raft_node *node)
{
    shared_state_lock(shared);
    shared->node = node;
    shared_state_unlock(shared);
}

void shared_state_free(struct shared_state *shared)
{
    state_free(shared->empty);
    pthread_rwlock_destroy(&shared->lock);
    g_free(shared);
}

const struct state *shared_state_peek(const struct shared_state *shared)
{
    return shared->node != NULL ? raft_node_state(shared->node) : shared->empty;
}

void shared_state_lock(struct shared_state *shared)
{
    pthread_rwlock_wrlock(&shared->lock);
}

void shared_state_unlock(struct shared_state *shared)
{
    pthread_rwlock_unlock(&shared->lock);
}

void shared_state_subscribe(struct shared_state *shared, void (*changed)(void *data), void *data)
{
    g_assert(shared->changed == NULL);
    shared->changed = changed;
    shared->changed_data = data;
}

void shared_state_notify(const struct shared_state *shared)
{
    if (shared->changed != NULL) shared->changed(shared->changed_data);
}
