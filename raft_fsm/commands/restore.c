/* restore.c — the request to return a child, or all keys of a service, to an earlier version. */
#include "lib/base/message.h"
#include "lib/model/manifest/replica.h"
#include "raft_fsm/child/history.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/commands/handlers.h"
#include "raft_fsm/store/applications.h"
#include "raft_fsm/store/keys_internal.h"
#include <inttypes.h>

static bool check_request(const Brood__RestoreRequest *request, struct fault *fault)
{
    const char *zero = request->has_version && request->version == 0 ? "/version"
                       : request->has_before_release && request->before_release == 0
                           ? "/before_release"
                       : request->has_undo && request->undo == 0 ? "/undo"
                                                                 : NULL;
    if (zero != NULL)
        return fault_set(fault, FAULT_INVALID, zero, "'%s' must be at least 1", zero + 1);
    int count = !!request->has_version + !!request->has_at + !!request->has_before_release +
                !!request->has_undo;
    if (count == 1) return true;
    return fault_set(fault, FAULT_INVALID, "",
                     "exactly one of 'version', 'at', 'before_release' and 'undo' is required");
}

/* A number that selects no key at all is probably a mistake. */
static bool check_release(const struct state *state, const struct workload *workload,
                          uint64_t number, struct fault *fault)
{
    const char *name = application_name(workload->name, workload->wanted->spec);
    const struct application *application = state_application(state, name);
    if (application != NULL && number > application_newest(application)->number)
        return fault_set(fault, FAULT_NOT_FOUND, "/before_release", "'%s' has no release %" PRIu64,
                         name, number);
    const struct release_entry *entry = workload_checkpoint_entry(state, workload, number);
    uint64_t first = entry != NULL ? entry->release : 0;
    if (first == 0 || first == number) return true;
    return fault_set(fault, FAULT_CONFLICT, "/before_release",
                     "release %" PRIu64 " has not changed '%s', which had the spec of release "
                     "%" PRIu64,
                     number, workload->name, first);
}

static bool check_service(const struct state *state, const Brood__RestoreVersions *command,
                          Brood__Restore *restore, struct fault *fault)
{
    if (command->request->has_version)
        return fault_set(fault, FAULT_INVALID, "/version",
                         "each key of '%s' numbers its own versions: give a time or a release",
                         command->name);
    const Brood__Restore *last = state_service_restore(state, command->name);
    if (last != NULL && last->after != NULL)
        return fault_set(fault, FAULT_CONFLICT, "", "restore %" PRIu64 " of '%s' is still running",
                         last->id, command->name);
    struct key_totals totals = state_key_totals(state, command->name);
    MESSAGE_SET(restore, total, totals.awake + totals.asleep);
    restore->after = g_strdup("");
    return true;
}

static bool check_child(const struct state *state, const Brood__RestoreVersions *command,
                        const struct child_record *child, Brood__Restore *restore,
                        struct fault *fault)
{
    if (!check_condition(command->condition, saved_files_current(child->files).number, fault))
        return false;
    struct fault reason;
    restore_plan_child(state, child, restore, &reason);
    MESSAGE_SET(restore, total, 1);
    restore->has_version = true;
    if (restore->skipped + restore->failed == 0) return true;
    *fault = reason;
    return false;
}

static Brood__Restore *restore_new(const Brood__RestoreRequest *request)
{
    Brood__Restore *restore = message_new(&brood__restore__descriptor);
    restore->request = message_copy(&request->base);
    return restore;
}

bool check_restore_versions(const struct state *state, const Brood__RestoreVersions *command,
                            struct apply_result *result)
{
    struct fault *fault = &result->fault;
    const Brood__RestoreRequest *request = command->request;
    if (!check_request(request, fault)) return false;
    if (!restore_check_adopted(state, command->name, fault)) return false;
    bool is_service = state_key_table(state, command->name) != NULL;
    g_autoptr(child_scope) child = state_child_or_sleeper(state, command->name);
    if (!is_service && child == NULL && state_service(state, command->name) != NULL)
        return fault_set(fault, FAULT_CONFLICT, "",
                         "'%s' has replicas and no keys: name one of them", command->name);
    if (!is_service && (child == NULL || child->removing))
        return state_no_child(state, command->name, "", fault);
    const struct workload *workload =
        is_service ? state_service(state, command->name) : state_workload_of(state, child);
    if (request->has_before_release && workload != NULL &&
        !check_release(state, workload, request->before_release, fault))
        return false;
    result->restore = restore_new(request);
    result->changed = is_service ? check_service(state, command, result->restore, fault)
                                 : check_child(state, command, child, result->restore, fault);
    return result->changed;
}

static void begin_service(struct state *state, struct key_table *table,
                          const Brood__Restore *restore)
{
    message_free(table->head->restore);
    table->head->restore = message_copy(&restore->base);
    state->children_index = state->index;
    const struct workload *service = state_service(state, table->head->workload);
    g_autofree char *reason =
        g_strdup_printf("restore %" PRIu64 " returns its keys to earlier versions", restore->id);
    state_emit(state, &(struct event){.topic = BROOD__EVENT__TOPIC__SERVICE,
                                      .type = "restored",
                                      .name = service->name,
                                      .application =
                                          application_name(service->name, service->wanted->spec),
                                      .reason = reason,
                                      .state = -1,
                                      .previous_state = -1});
}

static void begin_child(struct state *state, const char *name, const Brood__Restore *plan)
{
    message_autofree Brood__Restore *restore = restore_new(plan->request);
    MESSAGE_SET(restore, id, plan->id);
    restore_begin_child(state, name, restore);
    if (plan->unchanged > 0) return;
    g_autofree char *reason = g_strdup_printf("restore %" PRIu64 " returns it to version %" PRIu64,
                                              plan->id, plan->version);
    state_record_child(state, state_child(state, name), "restored", reason);
}

void apply_restore_versions(struct state *state, const Brood__RestoreVersions *command,
                            struct apply_result *result)
{
    if (!check_restore_versions(state, command, result)) return;
    MESSAGE_SET(result->restore, id, state->index);
    struct key_table *table = state_key_table(state, command->name);
    if (table != NULL) begin_service(state, table, result->restore);
    else begin_child(state, command->name, result->restore);
}
