/* workers.c — creates, wakes and removes the workers of on-demand services. */
#include "raft_fsm/child/workers.h"
#include "lib/base/message.h"
#include "lib/model/manifest/worker_key.h"
#include "raft_fsm/child/admission.h"
#include "raft_fsm/child/child_requests.h"
#include "raft_fsm/child/child_specs.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/child/state_handoff.h"
#include "raft_fsm/commands/handlers.h"
#include "raft_fsm/rollout/rollout.h"
#include "raft_fsm/rollout/trial.h"
#include "raft_fsm/store/difference.h"

static bool refuse_at_limit(const struct service_record *service, const char *limit, uint64_t value,
                            struct fault *fault)
{
    return fault_set(fault, FAULT_THROTTLED, "",
                     "the service '%s' has reached its on_demand.%s of %" G_GUINT64_FORMAT
                     "; delete workers, or raise the limit",
                     service->name, limit, value);
}

/* A worker without a process that has failed, or keeps crashing; or NULL. A rollout keeps its own.
 */
static const struct child_record *find_broken(const struct state *state, const char *service)
{
    g_autoptr(GPtrArray) workers = workload_children(state, service);
    EACH_POINTER (const struct child_record, worker, workers) {
        if (worker->node == NULL && state_step(state, worker->name) == NULL &&
            !worker->rare->stopped_by_supervisor &&
            (worker->state == BROOD__CHILD_STATE__FAILED ||
             worker->state == BROOD__CHILD_STATE__BACKOFF))
            return worker;
    }
    return NULL;
}

/* Whether one more worker may be awake. Sets `*evicted` if another must be put to sleep for that.
 */
static bool check_room(const struct state *state, const struct service_record *service,
                       bool creates, const struct child_record **evicted, struct fault *fault)
{
    Brood__OnDemand limits = worker_limits(service);
    struct service_counts counts = state_service_counts(state, service);
    if (creates && counts.state_bytes >= limits.max_state_bytes)
        return refuse_at_limit(service, "max_state_bytes", limits.max_state_bytes, fault);
    if (creates && counts.replicas + counts.sleeping >= limits.max_workers)
        return refuse_at_limit(service, "max_workers", limits.max_workers, fault);
    if (counts.replicas == limits.max_running) *evicted = find_broken(state, service->name);
    if (counts.replicas >= limits.max_running && *evicted == NULL)
        return refuse_at_limit(service, "max_running", limits.max_running, fault);
    struct room_request room = {service->spec->supervisor, .joining = creates, .field = ""};
    return check_supervisor_room(state, &room, fault) &&
           check_cluster_room(state, creates, "", fault);
}

/* A stricter pattern must not make the states of existing keys unreachable. */
static bool check_key(const struct service_record *service, const char *key, bool creates,
                      struct fault *fault)
{
    message_autofree Brood__ChildSpec *spec = spec_unpack(service->spec);
    if (creates) return worker_key_check_new(spec, key, fault);
    return worker_key_check_path(spec, key, fault);
}

static bool check(const struct state *state, const Brood__WorkerRequest *command,
                  struct apply_result *result, const struct child_record **evicted)
{
    struct fault *fault = &result->fault;
    struct workload workload;
    if (!worker_key_check(command->key, fault)) return false;
    if (!state_workload(state, command->service, &workload))
        return state_no_workload(state, command->service, fault);
    if (workload.count != COUNT_ON_DEMAND)
        return fault_set(fault, FAULT_CONFLICT, "",
                         "'%s' has no workers: its count is not 'on_demand'", workload.name);
    g_autofree char *name = worker_name(workload.name, command->key);
    if (!worker_check_name(state, name, command->key, fault)) return false;
    const struct child_record *child = state_child(state, name);
    if (command->remove) {
        result->changed = child != NULL && !child->removing;
        return child != NULL || fault_set(fault, FAULT_NOT_FOUND, "",
                                          "the service '%s' has no worker with the key '%s'",
                                          workload.name, command->key);
    }
    const struct change *change = state_change(state, workload.name);
    if (workload.stopped || (change != NULL && change->target == NULL))
        return fault_set(fault, FAULT_CONFLICT, "", "the service '%s' is %s", workload.name,
                         workload.stopped ? "stopped" : "being removed");
    bool creates = child == NULL || child->removing;
    if (!check_key(workload.service, command->key, creates, fault)) return false;
    if ((creates || child_is_asleep(child)) &&
        !check_room(state, workload.service, creates, evicted, fault))
        return false;
    result->created = creates;
    result->changed =
        creates || child->rare->falls_asleep || child->desired == BROOD__DESIRED__DESIRED_STOPPED;
    return true;
}

bool check_worker_request(const struct state *state, const Brood__WorkerRequest *command,
                          struct apply_result *result)
{
    const struct child_record *evicted = NULL;
    return check(state, command, result, &evicted);
}

/* A worker that is still stopping starts again as soon as it has stopped. */
static void wake(struct state *state, const char *name, const struct spec *spec, uint64_t revision,
                 bool undelivered)
{
    struct child_record *next = child_copy(state_child(state, name));
    next->desired = BROOD__DESIRED__DESIRED_RUNNING;
    next->rare->falls_asleep = false;
    if (undelivered)
        child_note_incident(state, next, "it keeps exiting before it reads its message");
    if (next->node == NULL) {
        worker_set_spec(state, next, spec, revision);
        child_make_pending(state, next);
    }
    child_store(state, next, "start");
}

/* While a release is held back, only workers that it has already reached start with it. The others
 * join the deployment, so that they are updated when it continues. */
static void start(struct state *state, const Brood__WorkerRequest *command, const char *name,
                  bool creates)
{
    struct workload workload = service_workload(state_service(state, command->service));
    const struct step *step = state_step(state, name);
    uint64_t revision = workload.newest.number;
    struct spec *spec = step != NULL && step->state != STEP(WAITING)
                            ? spec_ref(workload.newest.spec)
                            : trial_accepted_spec(state, &workload, &revision);
    bool joins = step == NULL && !spec_equal(spec, workload.newest.spec);
    if (creates)
        child_create(state, name, spec_ref(spec),
                     &(struct child_origin){.key = command->key, .revision = revision});
    else wake(state, name, spec, revision, command->undelivered);
    spec_unref(spec);
    if (!joins) return;
    struct change *change = change_edit(state, state_change(state, command->service));
    change_amend(state, change, change->target, change->count);
}

void apply_worker_request(struct state *state, const Brood__WorkerRequest *command,
                          struct apply_result *result)
{
    const struct child_record *evicted = NULL;
    if (!check(state, command, result, &evicted) || !result->changed) return;
    Brood__ChildRequest stop = BROOD__CHILD_REQUEST__INIT;
    stop.kind = BROOD__CHILD_REQUEST__KIND__STOP;
    if (evicted != NULL) child_request_apply(state, evicted, &stop);
    g_autofree char *name = worker_name(command->service, command->key);
    if (command->remove) child_remove(state, state_child(state, name));
    else start(state, command, name, result->created);
}
