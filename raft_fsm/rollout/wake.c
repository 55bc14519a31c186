#include "raft_fsm/rollout/wake.h"
#include "lib/base/message.h"
#include "lib/model/advice.h"
#include "lib/model/manifest/key_rules.h"
#include "raft_fsm/child/child_admission.h"
#include "raft_fsm/child/child_specs.h"
#include "raft_fsm/child/file_adoption.h"
#include "raft_fsm/child/workers.h"
#include "raft_fsm/rollout/canary.h"
#include "raft_fsm/rollout/rollout.h"
#include "raft_fsm/store/copy_state.h"
#include "raft_fsm/store/inboxes.h"
#include "raft_fsm/store/keys_internal.h"
#include "raft_fsm/store/removed_keys.h"

static bool refuse_at_limit(const struct workload *service, const char *limit, uint64_t value,
                            struct fault *fault)
{
    return fault_set(fault, FAULT_THROTTLED, "",
                     "the service '%s' has reached its on_demand.%s of %" G_GUINT64_FORMAT
                     "; raise the limit, or use fewer keys",
                     service->name, limit, value);
}

static bool is_awake(const struct state *state, const char *name)
{
    const struct child_record *child = state_child(state, name);
    return child != NULL && !child->removing && !child_is_asleep(child);
}

bool key_exists(const struct state *state, const char *name)
{
    const struct child_record *child = state_child(state, name);
    return (child != NULL && !child->removing) || state_sleeper(state, name) != NULL;
}

/* A stricter pattern must not make the states of existing keys unreachable. */
static bool check_key(const struct workload *service, const char *key, bool creates,
                      struct fault *fault)
{
    if (!creates && !key_is_path(key)) return true; /* the usual case needs no unpacking */
    message_autofree Brood__ChildSpec *spec = spec_unpack(service->wanted->spec);
    if (creates) return key_check_new(spec, key, fault);
    return key_check_path(spec, key, fault);
}

bool key_check_room(const struct state *state, const struct workload *service, const char *key,
                    struct fault *fault)
{
    g_autofree char *name = key_name(service->name, key);
    const struct change *change = state_change(state, service->name);
    if (change != NULL && change->to == NULL)
        return fault_set(fault, FAULT_CONFLICT, "", "the service '%s' is being removed",
                         service->name);
    if (!key_check_requested(key, fault)) return false;
    if (!check_key(service, key, !key_exists(state, name), fault)) return false;
    if (is_awake(state, name)) return true;
    if (state_child(state, name) != NULL &&
        (state_sleeper(state, name) != NULL || state_removed_key(state, name) != NULL))
        return fault_set(fault, FAULT_UNAVAILABLE, "",
                         "the key's process from before its removal is still stopping");
    struct capacity_request room = {service->wanted->spec->application, .field = ""};
    if (!check_supervisor_capacity(state, &room, fault)) return false;
    if (key_exists(state, name)) return true;
    Brood__OnDemand limits = on_demand_limits(service);
    struct key_totals totals = state_key_totals(state, service->name);
    if (totals.state_bytes >= limits.max_state_bytes)
        return refuse_at_limit(service, "max_state_bytes", limits.max_state_bytes, fault);
    if (totals.awake + totals.asleep >= limits.max_workers)
        return refuse_at_limit(service, "max_workers", limits.max_workers, fault);
    return true;
}

bool key_check_record(const struct state *state, const struct workload *service, const char *key,
                      struct fault *fault)
{
    if (!key_check_room(state, service, key, fault)) return false;
    g_autofree char *name = key_name(service->name, key);
    const struct key_record *removed = state_removed_key(state, name);
    /* A new key inherits only versions, and would make the node give up the files. */
    if (removed == NULL || !copy_has_failed(removed->copy_state)) return true;
    fault_set(fault, FAULT_UNAVAILABLE, "",
              "'%s' was removed, and cannot be created anew until '%s' has saved its last files",
              name, removed->node);
    return fault_advise(fault, ADVICE_PURGE_KEY, name, NULL);
}

bool key_check_wake(const struct state *state, const struct workload *service, const char *key,
                    struct fault *fault)
{
    if (service->stopped)
        return fault_set(fault, FAULT_CONFLICT, "", "the service '%s' is stopped", service->name);
    if (!key_check_record(state, service, key, fault)) return false;
    g_autofree char *name = key_name(service->name, key);
    if (is_awake(state, name)) return true;
    /* Under a full supervisor, it can wait for another worker of the service to give way. */
    const struct worker_places *places = service_places(state, service->name);
    bool can_wait = places->holders + places->leavers > 0;
    struct capacity_request room = {service->wanted->spec->application, .joining = 1, .field = ""};
    return (can_wait || check_supervisor_capacity(state, &room, fault)) &&
           check_cluster_capacity(state, 1, "", fault);
}

/* While a release is held back, only workers that it has already reached start with it. The others
 * join the rollout, so that they are updated when it continues. */
void key_wake(struct state *state, const char *service, const char *key,
              struct parameters parameters, enum wake_cause cause)
{
    g_autofree char *name = key_name(service, key);
    bool lacks_place = worker_lacks_place(state, name);
    bool must_wait = lacks_place && worker_queue_must_wait(state, service, name, cause);
    const struct workload *workload = state_workload(state, service);
    const struct step *step = state_step_in(state, LAYER_RELEASE, name);
    bool is_reached =
        step != NULL && (step->state != STEP(WAITING) || step->action != STEP_ACTION(UPDATE));
    const struct revision *revision =
        is_reached ? workload->wanted : canary_accepted(state, workload);
    bool joins = step == NULL && !is_awake(state, name) &&
                 !spec_equal(revision->spec, workload->wanted->spec);
    if (key_exists(state, name)) worker_start(state, name, revision);
    else child_create(state, name, revision, &(struct child_origin){.parameters = parameters});
    if (lacks_place) worker_queue_add(state, name, cause, must_wait);
    if (!joins) return;
    struct change *change = change_edit(state, state_change(state, service));
    change_amend(state, change);
}

const struct key_record *sleeper_due(const struct state *state, const char *service,
                                     uint64_t date_ms)
{
    const struct key_record *key =
        key_table_first(state_key_table(state, service), KEYS_WITH_ALARM);
    if (key == NULL || key->wake_at_ms > date_ms) return NULL;
    const struct workload *workload = state_service(state, service);
    bool must_wait = workload->stopped || !workload->wanted->spec->channel ||
                     !worker_queue_takes_alarm(state, service);
    return must_wait ? NULL : key;
}

bool sleeper_wake_if_due(struct state *state, const char *service)
{
    const struct key_record *key = sleeper_due(state, service, state->stamp_ms);
    if (key == NULL) return false;
    struct key_table *table = state_key_table(state, service);
    uint64_t due_ms = worker_due_ms(key_table_stored(table, key), key->inbox);
    struct fault fault;
    if (due_ms != 0 &&
        key_check_wake(state, state_service(state, service), key_text(key), &fault)) {
        key_wake(state, service, key_text(key), PARAMETERS_NONE, WAKE_FOR_ALARM);
        return true;
    }
    struct key_record *next = key_copy(key);
    next->wake_at_ms = sleeper_wake_at_ms(state, due_ms);
    key_table_put(table, next);
    return true;
}

void key_admit_found(struct state *state, const char *name)
{
    const struct key_record *record = state_found_record(state, name);
    g_autofree char *workload = record != NULL ? key_name_service(name) : NULL;
    const struct workload *service = workload != NULL ? state_service(state, workload) : NULL;
    if (service == NULL || service->wanted->count != COUNT_ON_DEMAND || key_exists(state, name))
        return;
    struct fault fault;
    if (!key_check_record(state, service, key_name_key(name), &fault)) return;
    message_autofree Brood__ChildSpec *spec = spec_unpack(service->wanted->spec);
    struct parameters given = record->rare != NULL ? PARAMETERS_OF(record->rare) : PARAMETERS_NONE;
    if (!parameters_check_new(spec, given, &fault)) return;
    child_create(state, name, service->wanted,
                 &(struct child_origin){.parameters = given, .stopped = true});
}
