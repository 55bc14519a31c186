#include "controlplane/shared_state.h"
#include "raft_fsm/commands/permissions.h"

#include "controlplane/consensus/raft_node.h"
#include "lib/base/clock.h"
#include <pthread.h>

struct shared_state {
    pthread_rwlock_t lock; /* not a GRWLock: readers must not starve the loop */
    const struct raft_node *node;
    struct state *empty;
    void (*changed)(void *data);
    void *changed_data;
    uint64_t opened_ms;                /* CLOCK_BOOTTIME */
    _Atomic uint64_t steady_offset_ms; /* steady time minus CLOCK_BOOTTIME, modulo 2^64 */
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
    *result = (struct apply_result){.index = state_index(state)};
    if (access_dry_run(state, command, &result->fault)) state_try(state, command, result);
    shared_state_done(shared);
}

uint64_t shared_state_steady_ms(const struct shared_state *shared)
{
    uint64_t offset_ms = shared->steady_offset_ms;
    return clock_boot_ms() + offset_ms;
}

void shared_state_follow_time(struct shared_state *shared, bool leads)
{
    const struct state *state = shared_state_peek(shared);
    uint64_t steady_ms = state_steady_ms(state);
    if (leads && shared_state_steady_ms(shared) >= steady_ms) return;
    /* Only dates tell the age of a command from before this server started. A large age may come
     * from a wrong clock, and is not counted. */
    uint64_t now_ms = clock_boot_ms(), age_ms = clock_wall_ms() - state_date_of(state, steady_ms);
    if (age_ms > now_ms - shared->opened_ms && age_ms <= 2 * STEADY_RECORD_MS) steady_ms += age_ms;
    shared->steady_offset_ms = steady_ms - now_ms;
}

struct shared_state *shared_state_new(void)
{
    struct shared_state *shared = g_new(struct shared_state, 1);
    *shared = (struct shared_state){.lock = PTHREAD_RWLOCK_WRITER_NONRECURSIVE_INITIALIZER_NP,
                                    .empty = state_new(),
                                    .opened_ms = clock_boot_ms()};
    shared->steady_offset_ms = -shared->opened_ms;
    return shared;
}

void shared_state_attach(struct shared_state *shared, const struct raft_node *node)
{
    shared_state_lock(shared);
    shared->node = node;
    if (node != NULL) shared_state_follow_time(shared, false);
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
