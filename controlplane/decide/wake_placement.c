#include "controlplane/decide/wake_placement.h"
#include "lib/model/limits.h"
#include "lib/model/manifest/replica.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/keys.h"
#include "raft_fsm/store/records.h"

void wake_placement_clear(struct wake_placement *placement)
{
    g_clear_pointer(&placement->scheduler, scheduler_free);
    g_clear_pointer(&placement->workers, g_ptr_array_unref);
}

/* The record that the request would leave, as far as placement depends on it, or NULL. */
static struct child_record *provisional_worker_new(const struct state *state,
                                                   const Brood__KeyRequest *request)
{
    const struct workload *service = state_service(state, request->service);
    if (service == NULL || service->wanted->count != COUNT_ON_DEMAND) return NULL;
    g_autofree char *name = key_name(request->service, request->key);
    if (state_child(state, name) != NULL) return NULL;
    const struct key_record *sleeper = state_sleeper(state, name);
    struct child_record *worker = sleeper != NULL
                                      ? key_as_child(state, sleeper)
                                      : child_record_new(name, spec_ref(service->wanted->spec));
    worker->desired = BROOD__DESIRED__DESIRED_RUNNING;
    worker->state = BROOD__CHILD_STATE__PENDING;
    return worker;
}

const struct node_record *wake_placement_choose(struct wake_placement *placement,
                                                const Brood__KeyRequest *request)
{
    if (request->kind != BROOD__KEY_REQUEST__KIND__WAKE) return NULL;
    struct child_record *worker = provisional_worker_new(placement->state, request);
    if (worker == NULL) return NULL;
    if (placement->scheduler == NULL) {
        placement->scheduler = scheduler_new(placement->state);
        placement->workers = g_ptr_array_new_with_free_func((GDestroyNotify)child_unref);
    }
    g_ptr_array_add(placement->workers, worker);
    char reason[LIMIT_TEXT_BYTES]; /* the reconciler finds it again, and records it */
    if (!state_may_place(placement->state, worker, reason, sizeof reason)) return NULL;
    return scheduler_choose(placement->scheduler, worker, reason, sizeof reason);
}
