#include "controlplane/decide/problems.h"

#include "controlplane/decide/convergence.h"
#include "controlplane/decide/inbox_problems.h"
#include "controlplane/decide/release_data.h"
#include "controlplane/decide/tolerance.h"
#include "lib/base/message.h"
#include "lib/base/utc.h"
#include "lib/model/advice.h"
#include "lib/model/json/json.h"
#include "raft_fsm/store/child_files.h"
#include "raft_fsm/store/data_claims.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/drift.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/keys.h"
#include "raft_fsm/store/planned_stop.h"
#include "raft_fsm/store/rollouts.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/schedules.h"
#include "raft_fsm/store/secret_store.h"
#include "raft_fsm/store/stranded_keys.h"
#include "raft_fsm/store/versions.h"
#include "raft_fsm/store/worker_health.h"
#include "raft_fsm/views/application_views.h"
#include "raft_fsm/views/removed_workloads.h"
#include "raft_fsm/views/selection.h"

#define SLEEPERS_MAX 100
#define CHILD(state) BROOD__CHILD_STATE__##state
#define READ BROOD__RULE__RIGHT__READ

#define CHILDREN_IN_DETAIL 5 /* children listed in a node's problem */

enum phase { CHILDREN, IMPAIRED_CHILDREN, NODES, SUPERVISORS, SERVICES, REMOVED, OTHERS, DONE };

struct problem_search {
    const Brood__Token *token;
    const struct selection *selection;
    uint64_t now_ms, wall_ms;
    struct problem_list *list;
    GHashTable *affected; /* node → GPtrArray of the names of the children that wait for it */
    enum phase phase;
    char *after; /* where the phase continues; NULL: at its beginning */

    /* Valid during a step. */
    const struct state *state;
    size_t examined;
};

static const char *reason_text(const char *reason)
{
    return reason != NULL && *reason != '\0' ? reason : "reason not known yet";
}

/* Counts the work of a visitor. Returns false if the step has to end after this record. */
static bool may_continue(struct problem_search *search, const char *name, size_t records)
{
    search->examined += records;
    if (search->examined < PROBLEMS_STEP_RECORDS) return true;
    search->after = g_strdup(name);
    return false;
}

/* ------------------------------------------------------------------ all but children */

/* A node should renew its lease, but once it is lost, that matters only to what depends on it. */
static bool evaluate_node(const struct node_record *node, struct problem_search *search)
{
    enum drift difference = convergence_of_node(search->state, node, search->now_ms);
    if (difference == DRIFT_STOPPING)
        problem_raise(search->list, PROBLEM_NODE_STUCK, node->name, "still %s, without progress",
                      state_node_state_name(search->state, node));
    bool lost = difference == DRIFT_FAILING;
    if (!lost && difference != DRIFT_UNKNOWN) return may_continue(search, node->name, 1);
    const GPtrArray *children = g_hash_table_lookup(search->affected, node->name);
    bool may_run = state_node_may_run_children(search->state, node);
    g_autofree char *data = claims_describe_node(search->state, node->name);
    g_autoptr(GString) detail = g_string_new(reason_text(node->reason));
    if (children != NULL) {
        g_autofree char *names = node_names_text(
            (char **)children->pdata, MIN(children->len, CHILDREN_IN_DETAIL), children->len);
        g_string_append_printf(detail, "; children %s: %s",
                               may_run ? "whose state is unknown" : "that are down", names);
    }
    bool is_needed = may_run || children != NULL || data != NULL;
    enum problem_code code = PROBLEM_NODE_SILENT;
    if (lost) code = is_needed ? PROBLEM_NODE_LOST : PROBLEM_NODE_DEPARTED;
    Brood__ClusterProblem *problem = problem_raise(search->list, code, node->name, "%s: %s",
                                                   lost ? "lost" : "silent", detail->str);
    for (guint i = 0; children != NULL && i < children->len; i++)
        problem_add_child(problem, children->pdata[i]);
    if (lost && may_run) {
        g_autofree char *advice = advice_text(ADVICE_CONFIRM_DEAD, node->name, NULL);
        problem_advise(problem, "bring the node back; %s", advice);
    }
    return may_continue(search, node->name, 1);
}

static void evaluate_strays(struct problem_search *search)
{
    g_autoptr(GPtrArray) strays = state_strays(search->state, NULL, NULL);
    EACH_POINTER (const Brood__Stray, stray, strays) {
        uint64_t allowed_ms =
            stray->fate == FATE(KILL) ? CONVERGENCE_GRACE_MS : CONVERGENCE_UNSPECIFIED_MS;
        if (stray->fate != FATE(KEEP) && search->now_ms >= stray->since_ms + allowed_ms)
            problem_raise(search->list, PROBLEM_PROCESS_STUCK, stray->node,
                          "'%s' was told to stop, but has not ended", stray->name);
        if (stray->fate != FATE(KEEP)) continue;
        Brood__ClusterProblem *problem =
            problem_raise(search->list, PROBLEM_UNEXPECTED_PROCESS, stray->node,
                          "runs '%s', which the recovered state does not place there", stray->name);
        bool is_known = state_child(search->state, stray->name) != NULL;
        problem_advise(
            problem, "%sbrood node stop-process %s",
            is_known ? "" : "apply its manifest, or run: ", advice_word(stray->name).text);
    }
}

/* A pause is intended if an operator has requested it, or if canaries await their promotion. */
static bool is_stuck(const struct problem_search *search, const struct rollout *rollout)
{
    const Brood__Rollout *head = rollout->head;
    return head->n_failing > 0 || head->halt != HALT(NONE) ||
           (!head->awaits_promotion &&
            rollout_token_has_ended(search->state, rollout, search->wall_ms));
}

static void evaluate_rollout(const struct rollout *rollout, struct problem_search *search)
{
    const Brood__Rollout *head = rollout->head;
    if (head->state != ROLLOUT(PAUSED) || !selection_has_rollout(search->selection, rollout) ||
        !access_rollout(search->state, search->token, READ, head->create_index, NULL))
        return;
    enum problem_code code = PROBLEM_ROLLOUT_WAITING;
    if (is_stuck(search, rollout)) code = PROBLEM_ROLLOUT_PAUSED;
    else if (head->awaits_promotion) code = PROBLEM_PROMOTION_AWAITED;
    Brood__ClusterProblem *problem =
        problem_raise(search->list, code, head->id, "%s: %s",
                      code == PROBLEM_PROMOTION_AWAITED ? "awaits promotion" : "paused",
                      reason_text(head->reason));
    g_autofree char *advice = advice_for_paused_rollout(head->id, head->awaits_promotion);
    problem_advise(problem, "%s", advice);
}

/* Only the latest are examined, because a service can have very many. */
static void evaluate_sleepers(const struct workload *service, struct problem_search *search)
{
    unsigned examined = 0;
    EACH_KEY (key, walk_last_keys(search->state, service->name, KEYS_FAILING)) {
        if (examined == SLEEPERS_MAX || key->used_ms + RECENT_MS <= search->now_ms) break;
        examined += 1;
        g_autoptr(child_scope) sleeper = key_as_child(search->state, key);
        const char *incident = child_recent_incident(sleeper, search->now_ms);
        if (incident != NULL && selection_has_child(search->selection, sleeper) &&
            access_child(search->token, READ, sleeper, NULL))
            problem_raise_child(search->list, PROBLEM_CHILD_INCIDENT, sleeper, "%s", incident);
    }
}

/* Returns "" or ", like N other keys", for g_free. */
static char *describe_other_failures(const struct problem_search *search,
                                     const struct key_record *named, const char *service)
{
    unsigned examined = 0, others = 0;
    EACH_KEY (key, walk_last_keys(search->state, service, KEYS_FAILING)) {
        if (examined == SLEEPERS_MAX) break;
        examined += 1;
        others += key != named && key_failure(key) != NULL;
    }
    if (others == 0) return g_strdup("");
    return g_strdup_printf(", like %s%u other key%s", examined == SLEEPERS_MAX ? "at least " : "",
                           others, others == 1 ? "" : "s");
}

/* A failing worker is a problem of its own only while it is awake. */
static void evaluate_failed_keys(const struct workload *service, struct problem_search *search)
{
    if (service->wanted->count != COUNT_ON_DEMAND || service->stopped ||
        !selection_has_service(search->selection, service) ||
        !access_service(search->token, READ, service, NULL))
        return;
    const struct key_record *key =
        service_total_failure(search->state, service->name, search->now_ms);
    if (key != NULL) {
        problem_raise(search->list, PROBLEM_WORKERS_DOWN, service->name,
                      "every key has failed; the last was %s: %s", key->name, key_failure(key));
        return;
    }
    const Brood__FailingChild *trial = service_failed_trial(search->state, service->name);
    if (trial != NULL) {
        problem_raise(search->list, PROBLEM_WORKERS_DOWN, service->name,
                      "its release has failed, and no key has worked since: %s", trial->reason);
        return;
    }
    key = service_recent_failure(search->state, service->name, search->now_ms);
    if (key != NULL) {
        g_autofree char *others = describe_other_failures(search, key, service->name);
        problem_raise(search->list, PROBLEM_WORKERS_FAILED, service->name,
                      "%s is asleep after a failure%s: %s", key->name, others, key_failure(key));
        return;
    }
    key = service_recent_crashes(search->state, service->name, search->now_ms);
    if (key != NULL)
        problem_raise(search->list, PROBLEM_WORKERS_FAILED, service->name,
                      "several workers have crashed recently, among them %s", key->name);
}

static void evaluate_saves(struct problem_search *search, const struct child_record *child)
{
    if (copy_has_failed(child->rare->copy_state))
        problem_raise_child(search->list, PROBLEM_SAVE_FAILED, child,
                            "its files on '%s' are not saved: %s",
                            reason_text(child_copy_on(child)), child->rare->save_error);
}

/* Its data is kept for an undo, which would need that node. One stands for all. */
static void evaluate_saves_of_removed(struct problem_search *search)
{
    if (search->selection != NULL || !token_allows_all(search->token, BROOD__RULE__RIGHT__READ))
        return;
    const struct key_record *key = state_find_unsaved_removed(search->state);
    if (key != NULL)
        problem_raise(search->list, PROBLEM_SAVE_FAILED, key->name,
                      "it was removed, and its files on '%s' are not saved: %s; 'brood rm --purge' "
                      "gives them up",
                      key->node, key->rare->save_error);
}

static bool evaluate_removed(const char *name, struct problem_search *search)
{
    const struct state *state = search->state;
    g_autoptr(GArray) all = state_removed_workloads(state, search->token, name);
    EACH_ELEMENT (const struct removed_workload, removed, all) {
        if (!selection_is(search->selection, SELECTS(SERVICE), name) &&
            !selection_is(search->selection, SELECTS(APPLICATION), removed->application))
            continue;
        char date[UTC_SIZE];
        utc_format(state_date_of(state, removed->removed_ms), date);
        g_autoptr(GString) text = g_string_new(NULL);
        g_string_printf(text, "removed from the application '%s' at %.19sZ; ", removed->application,
                        date);
        if (removed->keys == 0) g_string_append(text, "its data is kept until ");
        else
            g_string_append_printf(text, "%zu %s kept until ", removed->keys,
                                   removed->keys == 1 ? "key is" : "keys are");
        utc_format(state_date_of(state, removed->expires_ms), date);
        if (removed->expires_ms == 0) g_string_append(text, "it is purged");
        else g_string_append_printf(text, "%.19sZ, because of on_demand.expire", date);
        Brood__ClusterProblem *problem =
            problem_raise(search->list, PROBLEM_DATA_KEPT, name, "%s", text->str);
        /* The usual advice would erase the wrong workload. */
        if (state_workload(state, name) != NULL)
            problem_advise(problem, "another workload has the name now; the data can be brought "
                                    "back or purged once that has been removed");
    }
    return may_continue(search, name, 1);
}

static void evaluate_files_of_sleeper(struct problem_search *search,
                                      const struct child_record *sleeper)
{
    evaluate_saves(search, sleeper);
    if (sleeper->rare->restore_error != NULL && sleeper->spec->saved)
        problem_raise_child(search->list, PROBLEM_DATA_UNAVAILABLE, sleeper,
                            "its last start failed: %s", sleeper->rare->restore_error);
}

/* Only the latest are examined. A selected key is left to evaluate_selected_sleeper. */
static void evaluate_files_of_sleepers(const struct workload *service,
                                       struct problem_search *search)
{
    if (search->selection != NULL && search->selection->kind == SELECTS(CHILD)) return;
    unsigned examined = 0;
    EACH_KEY (key, walk_last_keys(search->state, service->name, KEYS_WITH_FILE_ERROR)) {
        if (examined == SLEEPERS_MAX) break;
        examined += 1;
        g_autoptr(child_scope) sleeper = key_as_child(search->state, key);
        if (selection_has_child(search->selection, sleeper) &&
            access_child(search->token, READ, sleeper, NULL))
            evaluate_files_of_sleeper(search, sleeper);
    }
}

static void add_stranded(struct problem_search *search, const struct child_record *sleeper,
                         const char *text)
{
    enum problem_code code =
        child_binding(sleeper) != NULL ? PROBLEM_DATA_UNAVAILABLE : PROBLEM_CHILD_DOWN;
    problem_raise_child(search->list, code, sleeper, "%s", text);
}

static void evaluate_stranded_keys(const struct workload *service, struct problem_search *search)
{
    if (service->wanted->count != COUNT_ON_DEMAND) return;
    if (search->selection != NULL && search->selection->kind == SELECTS(CHILD)) return;
    g_autoptr(GPtrArray) stranded = service_stranded_keys(search->state, service);
    EACH_POINTER (const struct stranded_keys, keys, stranded)
        add_stranded(search, keys->first, keys->text);
}

/* The problems of a service name only some of its sleepers, and ignore single failures. */
static void evaluate_selected_sleeper(struct problem_search *search)
{
    const struct selection *selection = search->selection;
    if (selection == NULL || selection->kind != SELECTS(CHILD)) return;
    const struct key_record *key = state_sleeper(search->state, selection->name);
    if (key == NULL) return;
    g_autoptr(child_scope) sleeper = key_as_child(search->state, key);
    evaluate_files_of_sleeper(search, sleeper);
    if (state_sleeper_service(search->state, key->name)->stopped) return;
    g_autofree char *obstacle = sleeper_obstacle(search->state, sleeper);
    if (obstacle != NULL) add_stranded(search, sleeper, obstacle);
    else if (key_failure(key) != NULL)
        problem_raise_child(search->list, PROBLEM_CHILD_DOWN, sleeper, "asleep after a failure: %s",
                            key_failure(key));
}

/* A plain rollback would repeat the failed one, not undo it. For g_free; NULL if none has failed,
 * or if the release that it was leaving has never worked. */
static char *advice_after_failed_rollback(const struct state *state, const struct workload *record)
{
    const struct application *application = state_application_of(state, record->name);
    const struct release *newest = application_newest(application);
    if (newest == NULL || newest->returns_to == 0 || newest->status != RELEASE_STATUS(FAILED))
        return NULL;
    const struct release *good = application_last_good(application, newest->number);
    if (good == NULL || good->number == newest->returns_to) return NULL;
    return g_strdup_printf("to undo the failed rollback: brood rollback %s --to %u; to try it "
                           "again: brood rollback %s",
                           record->name, good->number, record->name);
}

/* Repeats what the outcome of the workload's last release has said about data, until the operator
 * has restored the service. */
static void evaluate_release_data(const struct workload *record, struct problem_search *search)
{
    const struct state *state = search->state;
    if (!record->wanted->spec->saved && !record->wanted->spec->channel) return;
    const struct release_entry *entry =
        application_entry(state_application_of(state, record->name), record->name, RELEASE_NOW);
    const struct rollout *rollout = entry != NULL ? state_rollout(state, entry->rollout) : NULL;
    if (rollout == NULL || rollout_is_active(rollout) ||
        rollout->ended_steady_ms + RECENT_MS < search->now_ms ||
        !selection_has_rollout(search->selection, rollout) ||
        !access_rollout(state, search->token, READ, entry->rollout, NULL))
        return;
    const Brood__Restore *restore = state_service_restore(state, record->name);
    if (restore != NULL && restore->id > entry->rollout) return;
    g_autoptr(GPtrArray) all = rollout_release_data(state, rollout, record->name);
    g_autoptr(GString) text = g_string_new(NULL);
    enum problem_code code = PROBLEM_RELEASE_WRITES_UNDONE;
    EACH_POINTER (const Brood__ReleaseData, data, all) {
        if (data->kept > 0) code = PROBLEM_RELEASE_WRITES_KEPT;
        EACH_REPEATED (const char, message, data, messages)
            g_string_append_printf(text, "%s%s", text->len > 0 ? ". " : "", message);
    }
    if (text->len > 0) problem_raise(search->list, code, record->name, "%s", text->str);
}

static bool evaluate_workload(const struct workload *record, struct problem_search *search)
{
    evaluate_release_data(record, search);
    search->examined +=
        inbox_problems_find(search->list, search->state, search->token, record, search->now_ms);
    bool is_single = record->wanted->count == COUNT_SINGLE;
    if (!is_single) {
        evaluate_sleepers(record, search);
        evaluate_files_of_sleepers(record, search);
        evaluate_failed_keys(record, search);
        evaluate_stranded_keys(record, search);
    }
    /* Without a cached result, the replicas are examined. */
    size_t cost = is_single || g_atomic_int_get(&record->converged) ? 1 : PROBLEMS_STEP_RECORDS;
    enum service_drift difference = convergence_of_service(search->state, record);
    if (difference == SERVICE_CONVERGED || !selection_has_service(search->selection, record) ||
        !access_service(search->token, READ, record, NULL))
        return may_continue(search, record->name, cost);
    message_autofree Brood__Service *service = workload_describe(search->state, record);
    if (difference == SERVICE_MIXED) {
        g_autofree char *detail = advice_describe_mixed_service(service);
        g_autofree char *advice = advice_after_failed_rollback(search->state, record)
                                      ?: advice_for_mixed_service(service);
        problem_advise(
            problem_raise(search->list, PROBLEM_SERVICE_MIXED, service->name, "%s", detail), "%s",
            advice);
    } else if (difference == SERVICE_ON_ONE_NODE) {
        problem_raise(search->list, PROBLEM_SERVICE_ON_ONE_NODE, service->name,
                      "all %u replicas are on the same node", service->replicas);
    } else {
        problem_raise(search->list, PROBLEM_SERVICE_INCOMPLETE, service->name, "%s",
                      service->count == 0 ? "runs nowhere: no available node meets its constraints"
                                          : "has fewer replicas than its count");
    }
    return may_continue(search, record->name, cost);
}

/* ------------------------------------------------------------------ children */

static enum problem_code code_of(const struct child_record *child, enum drift difference)
{
    switch (difference) {
    case DRIFT_QUEUED: return PROBLEM_CHILD_DELAYED;
    case DRIFT_STOPPING:
    case DRIFT_WORKING: return PROBLEM_CHILD_STUCK;
    case DRIFT_MISPLACED: return PROBLEM_CHILD_MISPLACED;
    case DRIFT_OUTDATED: return PROBLEM_CHILD_OUTDATED;
    default: return child_awaits_data(child) ? PROBLEM_DATA_UNAVAILABLE : PROBLEM_CHILD_DOWN;
    }
}

/* Describes an overdue difference, with its cause if that is known. */
static void add_child(struct problem_search *search, const struct child_record *child,
                      enum drift difference)
{
    const char *cause = "for longer than its spec allows";
    if (*child->reason != '\0') cause = child->reason;
    else if (difference == DRIFT_QUEUED) cause = "no spec limits this wait";
    else if (child_is_on_probation(child, search->now_ms)) cause = "failing repeatedly";
    Brood__ClusterProblem *problem = problem_raise_child(
        search->list, code_of(child, difference), child, "%s: %s",
        json_enum_name(&brood__child_state__descriptor, (int)child->state), cause);
    if (difference == DRIFT_ABSENT)
        problem_advise(problem, "no other replica can replace it; run: brood start %s",
                       child->name);
    else if (child->state != CHILD(LOST) && !child_is_unplaced(child) &&
             (difference == DRIFT_FAILING || child->state == CHILD(STARTING)))
        problem_advise(problem, "brood logs %s; brood show %s", advice_word(child->name).text,
                       advice_word(child->name).text);
}

/* Nobody waits for the result of a scheduled run, unlike that of a job that was started by hand.
 * A job that keeps failing is overdue too, but it remains the same problem. */
static void evaluate_runs(struct problem_search *search, const struct child_record *child)
{
    if (schedule_error(child) != NULL)
        problem_raise_child(search->list, PROBLEM_SCHEDULE_ERROR, child, "%s",
                            schedule_error(child));
    const Brood__Run *run = child_run(child, child->rare->failed_run);
    if (run == NULL && schedule_is_overdue(child))
        problem_raise_child(search->list, PROBLEM_JOB_OVERDUE, child,
                            "no run has succeeded for %" G_GUINT64_FORMAT " due times; %s",
                            child->rare->schedule->unmet,
                            child->node != NULL ? "the current run has not ended"
                                                : reason_text(child->reason));
    if (run == NULL) return;
    Brood__ClusterProblem *problem = problem_raise_child(
        search->list, child->spec->scheduled ? PROBLEM_JOB_FAILED : PROBLEM_MANUAL_JOB_FAILED,
        child, "run %" G_GUINT64_FORMAT " has failed: %s", run->number, reason_text(run->reason));
    problem_advise(problem, "brood logs %s --run %" G_GUINT64_FORMAT "; brood job dismiss %s",
                   child->name, run->number, child->name);
}

/* The node whose silence or loss keeps the child from running, if there is one. */
static const char *missing_node_of(const struct child_record *child)
{
    if (child->node != NULL) return child->state == CHILD(UNKNOWN) ? child->node : NULL;
    if (!child_wants_to_run(child)) return NULL;
    if (child_awaits_data(child)) return child_binding(child)->node;
    return child->failure == FAILURE(LOST) ? child->previous_node : NULL;
}

static bool evaluate_child(const struct child_record *child, struct problem_search *search)
{
    if (!access_child(search->token, READ, child, NULL) ||
        !selection_has_child(search->selection, child))
        return may_continue(search, child->name, 1);
    const char *node = missing_node_of(child);
    if (node != NULL) {
        if (!g_hash_table_contains(search->affected, node))
            g_hash_table_insert(search->affected, g_strdup(node),
                                g_ptr_array_new_with_free_func(g_free));
        g_ptr_array_add(g_hash_table_lookup(search->affected, node), g_strdup(child->name));
    }
    enum drift difference = convergence_of_child(search->state, child, search->now_ms);
    if (difference == DRIFT_NONE && convergence_is_delayed(search->state, child, search->now_ms))
        difference = DRIFT_QUEUED;
    bool is_listed = difference == DRIFT_UNKNOWN || /* by evaluate_node, or by evaluate_runs */
                     (difference == DRIFT_UNPLACED && schedule_is_overdue(child) &&
                      child->rare->failed_run == 0);
    if (difference != DRIFT_NONE && !is_listed) add_child(search, child, difference);
    const char *incident = child_recent_incident(child, search->now_ms);
    if (incident != NULL)
        problem_raise_child(search->list, PROBLEM_CHILD_INCIDENT, child, "%s", incident);
    if (child->assigned->storage_warning != NULL)
        problem_raise_child(search->list, PROBLEM_STORAGE_UNDECLARED, child, "%s",
                            child->assigned->storage_warning);
    if (child_runs_lost_spec(child) && child_is_in_doubt(child))
        problem_raise_child(search->list, PROBLEM_SPEC_DIFFERS, child,
                            "runs on '%s' with a spec that differs from the recovered one",
                            child->node);
    evaluate_saves(search, child);
    evaluate_runs(search, child);
    return may_continue(search, child->name, 1);
}

/* A running rollout, or a restart that has been requested, is expected to replace the process. */
static void evaluate_secrets(const struct child_record *child, struct problem_search *search)
{
    const struct state *state = search->state;
    if (spec_is_job(child_assigned_spec(child)) || child_restart_waits(child)) return;
    if (!child_has_old_secrets(state, child)) return;
    const char *workload = child_workload_name(child);
    for (enum layer layer = 0; layer < LAYERS; layer++) {
        const struct change *change = state_change_in(state, layer, workload);
        if (change != NULL && change->rollout->head->state == ROLLOUT(RUNNING)) return;
    }
    bool is_discarded = child_match_secrets(state, child, 0) == SECRETS_OTHER;
    Brood__ClusterProblem *problem =
        problem_raise_child(search->list, PROBLEM_OUTDATED_SECRET, child, "runs with %s",
                            is_discarded ? "a secret from a release that did not succeed"
                                         : "an outdated value of a secret");
    problem_advise(problem, "%sbrood restart %s",
                   is_discarded ? "apply the release again, roll it back, or run: " : "",
                   advice_word(workload).text);
}

static bool evaluate_impaired_child(const struct child_record *child, struct problem_search *search)
{
    evaluate_secrets(child, search);
    g_autofree char *limits = child_unenforced_limits(child);
    if (limits != NULL)
        problem_raise_child(search->list, PROBLEM_LIMIT_NOT_ENFORCED, child,
                            "limits are not enforced, because '%s' has no cgroup controller for %s",
                            child->node, limits);
    if (child->assigned->exceeded_limit != NULL)
        problem_raise_child(search->list, PROBLEM_LIMIT_EXCEEDED, child, "%s",
                            child->assigned->exceeded_limit);
    if (child->assigned->replaced_file != NULL) {
        Brood__ClusterProblem *problem =
            problem_raise_child(search->list, PROBLEM_OUTDATED_CODE, child,
                                "still runs the replaced file %s", child->assigned->replaced_file);
        if (child->spec->service != NULL)
            problem_advise(problem, "brood restart %s", child->spec->service);
    }
    return may_continue(search, child->name, 1);
}

/* ------------------------------------------------------------------ the search */

struct problem_search *problem_search_new(struct problem_list *list, const Brood__Token *token,
                                          uint64_t now_ms, uint64_t wall_ms)
{
    struct problem_search search = {.token = token,
                                    .now_ms = now_ms,
                                    .wall_ms = wall_ms,
                                    .list = list,
                                    .selection = problem_list_selection(list)};
    search.affected =
        g_hash_table_new_full(g_str_hash, g_str_equal, g_free, (GDestroyNotify)g_ptr_array_unref);
    return g_memdup2(&search, sizeof search);
}

bool problem_search_step(struct problem_search *search, const struct state *state)
{
    search->state = state;
    search->examined = 0;
    while (search->phase != DONE) {
        g_autofree char *after = g_steal_pointer(&search->after);
        switch (search->phase) {
        case CHILDREN:
            EACH_CHILD (child, walk_unconverged(state, after))
                if (!evaluate_child(child, search)) break;
            break;
        case IMPAIRED_CHILDREN:
            EACH_CHILD (child, walk_impaired(state, after))
                if (!evaluate_impaired_child(child, search)) break;
            break;
        case NODES:
            EACH_NODE (node, state, after)
                if (!evaluate_node(node, search)) break;
            break;
        case SUPERVISORS:
            EACH_SUPERVISOR (record, state, after) {
                if (*record->reason != '\0' &&
                    selection_has_supervisor(search->selection, state, record->name) &&
                    access_supervisor(search->token, READ, record->name, NULL))
                    problem_raise(search->list, PROBLEM_APPLICATION_FAILED, record->name, "%s",
                                  record->reason);
                if (!may_continue(search, record->name, 1)) break;
            }
            break;
        case SERVICES:
            EACH_WORKLOAD (workload, walk_workloads(state, after))
                if (!evaluate_workload(workload, search)) break;
            break;
        case REMOVED:
            for (const char *name = after; (name = state_next_removed_name(state, name)) != NULL;)
                if (!evaluate_removed(name, search)) break;
            break;
        default:
            evaluate_strays(search);
            evaluate_selected_sleeper(search);
            evaluate_saves_of_removed(search);
            inbox_problems_find_held(search->list, state, search->token, search->now_ms);
            EACH_FAILING_NOTIFIER (record, state)
                if (access_registered(search->token, READ, record->name, NULL))
                    problem_raise(search->list, PROBLEM_NOTIFIER_FAILING, record->name, "%s",
                                  record->spec->notifier_error);
            EACH_ACTIVE_ROLLOUT (rollout, state)
                evaluate_rollout(rollout, search);
        }
        if (search->after != NULL) return true;
        search->phase++;
    }
    return false;
}

void problem_search_free(struct problem_search *search)
{
    g_hash_table_unref(search->affected);
    g_free(search->after);
    g_free(search);
}
