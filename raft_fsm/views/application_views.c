#include "raft_fsm/views/application_views.h"
#include "lib/base/compare.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "lib/model/spec/expose.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/store/access.h"
#include "raft_fsm/store/dependents.h"
#include "raft_fsm/store/exposed.h"
#include "raft_fsm/store/inboxes.h"
#include "raft_fsm/store/records.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/secret_store.h"
#include "raft_fsm/store/step_index.h"
#include "raft_fsm/store/stranded_keys.h"
#include "raft_fsm/store/versions.h"
#include "raft_fsm/store/worker_health.h"
#include <string.h>

/* ------------------------------------------------------------------ workloads */

#define SERVICE_STATE(name) BROOD__SERVICE__STATE__##name

/* `change` is that of its active rollout, or NULL. */
static Brood__Service__State summarise(const Brood__Service *shown, const struct change *change,
                                       bool is_stopped, bool is_job, bool may_run)
{
    bool is_down =
        shown->ready == 0 && (shown->count > 0 || shown->per_node) && !is_stopped && !is_job;
    if (change != NULL && (!is_down || change->rollout->head->state == ROLLOUT(RUNNING)))
        return SERVICE_STATE(UPDATING);
    if (is_down) return may_run ? SERVICE_STATE(UNKNOWN) : SERVICE_STATE(DOWN);
    if (shown->mixed) return SERVICE_STATE(MIXED);
    if (is_stopped) return SERVICE_STATE(STOPPED);
    if (is_job) return SERVICE_STATE(JOB);
    return shown->ready < shown->count ? SERVICE_STATE(DEGRADED) : SERVICE_STATE(READY);
}

/* The counts of an on-demand service cover only the workers that are awake. */
static Brood__Service__State consider_sleepers(const struct state *state,
                                               const struct workload *service,
                                               Brood__Service__State of_awake)
{
    if (of_awake != SERVICE_STATE(READY)) return of_awake;
    if (service_total_failure(state, service->name, state_steady_ms(state)) != NULL ||
        service_failed_trial(state, service->name) != NULL)
        return SERVICE_STATE(DOWN);
    g_autoptr(GPtrArray) stranded = service_stranded_keys(state, service);
    return stranded->len > 0 ? SERVICE_STATE(DEGRADED) : of_awake;
}

Brood__Service *workload_describe(const struct state *state, const struct workload *workload)
{
    const struct revision *wanted = workload->wanted;
    struct service_counts counts = state_service_counts(state, workload);
    const struct change *change = state_change(state, workload->name);
    Brood__Service *shown = message_new(&brood__service__descriptor);
    shown->name = g_strdup(workload->name);
    shown->spec = spec_unpack(wanted->spec);
    spec_fill_defaults(shown->spec);
    if (wanted->rule->update != NULL) shown->update = message_copy(&wanted->rule->update->base);
    /* The field's default does not apply to keys. */
    if (wanted->count == COUNT_ON_DEMAND && shown->update != NULL &&
        !shown->update->has_max_parallel)
        MESSAGE_SET(shown->update, max_parallel, state_key_batch_size(state));
    shown->desired = g_strdup(workload->stopped ? "stopped" : "running");
    if (change != NULL) shown->rollout = g_strdup(change->rollout->head->id);
    MESSAGE_SET(shown, count, counts.count);
    shown->release = label_of_spec(state, workload->name, wanted->spec);
    MESSAGE_SET(shown, per_node, wanted->count == COUNT_PER_NODE);
    MESSAGE_SET(shown, on_demand, wanted->count == COUNT_ON_DEMAND);
    MESSAGE_SET(shown, sleeping, counts.sleeping);
    MESSAGE_SET(shown, state_bytes, counts.state_bytes);
    MESSAGE_SET(shown, data_bytes, counts.state_bytes + counts.file_bytes);
    MESSAGE_SET(shown, single, wanted->count == COUNT_SINGLE);
    MESSAGE_SET(shown, deployed, workload->deployed);
    MESSAGE_SET(shown, replicas, counts.replicas);
    MESSAGE_SET(shown, ready, counts.ready);
    MESSAGE_SET(shown, outdated, counts.outdated);
    MESSAGE_SET(shown, surplus, counts.surplus);
    MESSAGE_SET(shown, mixed, change == NULL && counts.outdated + counts.surplus > 0);
    MESSAGE_SET(shown, ran_well, workload->ran_well);
    MESSAGE_SET(shown, create_index, workload->create_index);
    MESSAGE_SET(shown, modify_index, workload->modify_index);
    MESSAGE_SET(
        shown, state,
        summarise(shown, change, workload->stopped, spec_is_job(wanted->spec), counts.unknown > 0));
    if (shown->spec->expose != NULL)
        shown->url = expose_workload_url(shown->spec->expose, state_proxy(state), shown->name,
                                         shown->on_demand);
    const Brood__Restore *restore = state_service_restore(state, workload->name);
    if (restore != NULL) shown->restore = message_copy(&restore->base);
    const struct workload_inboxes *inboxes = state_workload_inboxes(state, workload->name);
    if (inboxes != NULL) {
        shown->inbox = message_new(&brood__inbox_counts__descriptor);
        shown->inbox->waiting = inboxes->messages - inboxes->set_aside;
        shown->inbox->set_aside = inboxes->set_aside;
    }
    if (shown->on_demand) shown->state = consider_sleepers(state, workload, shown->state);
    return shown;
}

#define READ BROOD__RULE__RIGHT__READ
#define WORKLOADS_LISTED 500

/* ------------------------------------------------------------------ finding */

static bool may_read(const struct application_view *view, const struct workload *workload)
{
    return access_name(view->state, view->token, READ, workload->name, NULL);
}

/* Returns the first `limit` readable workloads. The array borrows them. */
static GPtrArray *list_workloads(const struct application_view *view,
                                 const struct application_query *query, guint limit)
{
    GPtrArray *found = g_ptr_array_new();
    if (!view->is_supervisor) {
        const struct workload *own = application_lone_workload(view->state, view->name);
        if (own != NULL && g_strcmp0(own->name, query->workloads_after) > 0 && may_read(view, own))
            g_ptr_array_add(found, (void *)own);
        return found;
    }
    EACH_WORKLOAD (workload, walk_workloads_of(view->state, view->name, query->workloads_after)) {
        if (may_read(view, workload)) g_ptr_array_add(found, (void *)workload);
        if (found->len == limit) break;
    }
    return found;
}

/* Returns a readable workload, or NULL. */
static const struct workload *first_workload(const struct application_view *view)
{
    g_autoptr(GPtrArray) found = list_workloads(view, &(struct application_query){0}, 1);
    return found->len > 0 ? found->pdata[0] : NULL;
}

static bool has_workloads(const struct application_view *view)
{
    struct application_view unrestricted = *view;
    unrestricted.token = NULL;
    return first_workload(&unrestricted) != NULL;
}

bool application_view_init(struct application_view *view, const struct state *state,
                           const Brood__Token *token, const char *name)
{
    *view = (struct application_view){.state = state,
                                      .token = token,
                                      .name = name,
                                      .record = state_application(state, name),
                                      .is_supervisor = application_has_supervisor(state, name)};
    const struct supervisor_record *supervisor = state_supervisor(state, name);
    if (supervisor != NULL && access_supervisor(token, READ, name, NULL))
        view->settings = supervisor;
    return supervisor != NULL || view->record != NULL || has_workloads(view);
}

static bool is_readable(const struct application_view *view)
{
    if (view->settings != NULL) return true;
    if (first_workload(view) != NULL) return true;
    return release_is_readable(view->record, application_newest(view->record), view->token);
}

bool application_view_find(struct application_view *view, const struct state *state,
                           const Brood__Token *token, const char *name, struct fault *fault)
{
    if (!application_view_init(view, state, token, application_named_by(state, name))) {
        if (state_child(state, name) != NULL) return state_no_workload(state, name, fault);
        return fault_set(fault, FAULT_NOT_FOUND, "", "application or workload '%s' not found",
                         name);
    }
    if (is_readable(view)) return true;
    return token_lacks(token, READ, "the application of", name, fault);
}

static const char *earlier_name(const char *found, const char *name)
{
    return found == NULL || strcmp(name, found) < 0 ? name : found;
}

const char *application_candidate_after(const struct state *state, const char *after)
{
    struct record_walk records = walk_applications(state, after);
    struct record_walk supervisors = walk_supervisors(state, after);
    struct record_walk workloads = walk_workloads_of(state, NO_APPLICATION, after);
    const struct application *record = records.next(&records);
    const struct supervisor_record *supervisor = supervisors.next(&supervisors);
    const struct workload *workload = workloads.next(&workloads);
    const char *found = record != NULL ? record->name : NULL;
    if (supervisor != NULL) found = earlier_name(found, supervisor->name);
    if (workload != NULL) found = earlier_name(found, workload->name);
    return found;
}

/* ------------------------------------------------------------------ releases */

/* Returns NULL if `release` is NULL, or the token may not read it. */
static Brood__ApplicationRelease *describe_recorded(const struct application_view *view,
                                                    const struct release *release, size_t limit)
{
    if (!release_is_readable(view->record, release, view->token)) return NULL;
    return release_describe(view->state, view->record, release, view->token, limit);
}

/* Release 1 of an application without a record; NULL if it has no readable child. */
static Brood__ApplicationRelease *describe_unrecorded(const struct application_view *view)
{
    const struct workload *workload = first_workload(view);
    const struct child_record *child =
        workload != NULL ? state_child(view->state, workload->name) : NULL;
    if (child == NULL) return NULL;
    struct release release = {.number = 1,
                              .kind = RELEASE_KIND(PUT),
                              .status = RELEASE_STATUS(SUCCEEDED),
                              .worked = true,
                              .created_at = state_date_of(view->state, child->spec_ms)};
    return release_describe(view->state, NULL, &release, view->token, 0);
}

GPtrArray *application_describe_releases(const struct application_view *view, uint64_t number)
{
    GPtrArray *found = g_ptr_array_new_with_free_func(message_free);
    if (view->record == NULL) {
        Brood__ApplicationRelease *shown = number <= 1 ? describe_unrecorded(view) : NULL;
        if (shown != NULL) g_ptr_array_add(found, shown);
        return found;
    }
    EACH_REPEATED (const struct release, release, view->record, releases) {
        if (number != 0 && release->number != number) continue;
        Brood__ApplicationRelease *shown =
            describe_recorded(view, release, number != 0 ? SIZE_MAX : RELEASE_CHANGES_LISTED);
        if (shown != NULL) g_ptr_array_insert(found, 0, shown);
    }
    return found;
}

static void add_releases(const struct application_view *view, Brood__Application *shown)
{
    if (view->record == NULL) {
        shown->release = describe_unrecorded(view);
        return;
    }
    const struct release *current = application_newest(view->record);
    const struct release *target = application_rollback_target(view->record);
    shown->release = describe_recorded(view, current, RELEASE_CHANGES_LISTED);
    if (release_is_readable(view->record, target, view->token))
        shown->rollback_target = label_of_release(target);
}

static void add_jobs(const struct application_view *view, Brood__Application *shown)
{
    g_autoptr(GPtrArray) releases = application_describe_releases(view, 0);
    EACH_POINTER (const Brood__ApplicationRelease, release, releases) {
        EACH_REPEATED (const Brood__ReleaseJob, job, release, jobs)
            MESSAGE_APPEND(shown, jobs, message_copy(&job->base));
    }
}

/* ------------------------------------------------------------------ workloads */

/* Inserts a copy of `label` into an array that is sorted newest first, unless it is NULL or already
 * there. */
static void add_label(GPtrArray *labels, const Brood__ReleaseLabel *label)
{
    if (label == NULL) return;
    int position = 0;
    EACH_POINTER (const Brood__ReleaseLabel, other, labels) {
        if (other->number == label->number && g_strcmp0(other->git_sha, label->git_sha) == 0)
            return;
        if (other->number >= label->number) position += 1;
    }
    g_ptr_array_insert(labels, position, message_copy(&label->base));
}

/* Whether `child` is sure to have the label of `previous`, a replica of its workload or NULL.
 * Finding a label reads the history, which is too slow for each of many replicas. */
static bool has_label_of(const struct state *state, const struct child_record *child,
                         const struct child_record *previous)
{
    return previous != NULL && child_assigned_spec(child) == child_assigned_spec(previous) &&
           child_assigned_release(child) == child_assigned_release(previous) &&
           child_secrets_rollout(state, child) == child_secrets_rollout(state, previous);
}

/* The releases of the workload's children, or that of its spec if it has none. A replica without a
 * node runs nothing, so it counts only if no replica has one. */
static GPtrArray *running_releases(const struct state *state, const struct workload *workload,
                                   const GPtrArray *children)
{
    GPtrArray *labels = g_ptr_array_new();
    bool is_placed = false;
    EACH_POINTER (const struct child_record, child, children)
        is_placed |= child->node != NULL;
    const struct child_record *previous = NULL;
    EACH_POINTER (const struct child_record, replica, children) {
        if (is_placed && replica->node == NULL) continue;
        if (has_label_of(state, replica, previous)) continue;
        previous = replica;
        message_autofree Brood__ReleaseLabel *label = label_of_child(state, replica);
        add_label(labels, label);
    }
    if (previous == NULL) {
        message_autofree Brood__ReleaseLabel *label =
            label_of_spec(state, workload->name, workload->wanted->spec);
        add_label(labels, label);
    }
    return labels;
}

/* Returns the entry for this release and state, after adding it if necessary. */
static Brood__ReplicaCount *replica_count(Brood__ApplicationWorkload *shown, uint64_t release,
                                          Brood__ChildState state)
{
    EACH_REPEATED (Brood__ReplicaCount, entry, shown, replicas)
        if (entry->release == release && entry->state == state) return entry;
    Brood__ReplicaCount *entry = message_new(&brood__replica_count__descriptor);
    if (release != 0) MESSAGE_SET(entry, release, release);
    entry->state = state;
    MESSAGE_APPEND(shown, replicas, entry);
    return entry;
}

static int compare_replica_counts(const void *a, const void *b)
{
    const Brood__ReplicaCount *first = *(void *const *)a, *second = *(void *const *)b;
    if (first->release != second->release) return first->release > second->release ? -1 : 1;
    return (int)first->state - (int)second->state;
}

static void count_replicas(const struct state *state, const GPtrArray *children,
                           Brood__ApplicationWorkload *shown)
{
    const struct child_record *previous = NULL;
    uint64_t release = 0;
    EACH_POINTER (const struct child_record, child, children) {
        if (!has_label_of(state, child, previous)) {
            previous = child;
            message_autofree Brood__ReleaseLabel *label = label_of_child(state, child);
            release = label != NULL ? label->number : 0;
        }
        replica_count(shown, release, child->state)->count++;
    }
    if (shown->n_replicas > 1)
        qsort(shown->replicas, shown->n_replicas, sizeof(void *), compare_replica_counts);
}

static const char *kind_of(const struct workload *workload)
{
    if (workload->wanted->spec->scheduled) return "scheduled_job";
    if (workload->wanted->count == COUNT_ON_DEMAND) return "on_demand";
    if (spec_is_job(workload->wanted->spec)) return "job";
    if (workload->wanted->count == COUNT_PER_NODE) return "per_node";
    return workload->wanted->count != COUNT_SINGLE ? "service" : "child";
}

static Brood__ApplicationWorkload *describe_workload(const struct state *state,
                                                     const struct workload *workload)
{
    message_autofree Brood__Service *service = workload_describe(state, workload);
    Brood__ApplicationWorkload *shown = message_new(&brood__application_workload__descriptor);
    shown->name = g_strdup(workload->name);
    shown->kind = g_strdup(kind_of(workload));
    const struct child_record *child = state_single_child(state, workload->name);
    shown->state =
        g_strdup(child != NULL && !service->mixed && service->single
                     ? json_enum_name(&brood__child_state__descriptor, (int)child->state)
                     : json_enum_name(&brood__service__state__descriptor, (int)service->state));
    shown->ready = service->ready;
    shown->count = service->count;
    shown->sleeping = service->sleeping;
    shown->rollout = g_strdup(service->rollout);
    g_autoptr(GPtrArray) children = workload_children(state, workload->name);
    count_replicas(state, children, shown);
    GPtrArray *labels = running_releases(state, workload, children);
    shown->n_releases = labels->len;
    shown->releases = (Brood__ReleaseLabel **)g_ptr_array_free(labels, FALSE);
    return shown;
}

static void add_workloads(const struct application_view *view,
                          const struct application_query *query, Brood__Application *shown)
{
    g_autoptr(GPtrArray) workloads = list_workloads(view, query, WORKLOADS_LISTED);
    GPtrArray *running = g_ptr_array_new();
    EACH_POINTER (const struct workload, workload, workloads) {
        Brood__ApplicationWorkload *item = describe_workload(view->state, workload);
        MESSAGE_APPEND(shown, workloads, item);
        if (shown->rollout == NULL) shown->rollout = g_strdup(item->rollout);
        if (strcmp(item->kind, "job") == 0) continue;
        EACH_REPEATED (const Brood__ReleaseLabel, label, item, releases)
            add_label(running, label);
    }
    shown->n_running = running->len;
    shown->running = (Brood__ReleaseLabel **)g_ptr_array_free(running, FALSE);
    if (shown->n_workloads == WORKLOADS_LISTED)
        shown->more_workloads_after = g_strdup(shown->workloads[WORKLOADS_LISTED - 1]->name);
}

/* ------------------------------------------------------------------ secrets */

struct secret_users {
    const struct application_view *view;
    GHashTable *by_secret; /* trees whose keys are the names of readable workloads */
};

static void record_secret_user(const char *workload, const struct spec *spec, void *data)
{
    struct secret_users *users = data;
    struct subject subject =
        access_subject(workload, spec, state_child(users->view->state, workload));
    if (!token_allows(users->view->token, READ, &subject)) return;
    for (char **name = spec->rare->secrets; *name != NULL; name++) {
        GTree *workloads = g_hash_table_lookup(users->by_secret, *name);
        if (workloads != NULL) g_tree_insert(workloads, g_strdup(workload), NULL);
    }
}

static Brood__ApplicationSecret *describe_secret(const Brood__SecretRecord *record,
                                                 GTree *workloads)
{
    Brood__ApplicationSecret *secret = message_new(&brood__application_secret__descriptor);
    secret->name = g_strdup(record->name);
    secret->sealed_with = g_strdup(record->value->sealed_with);
    if (record->value->has_set_at) MESSAGE_SET(secret, changed_at, record->value->set_at);
    EACH_TREE_KEY (const char, name, workloads)
        MESSAGE_APPEND(secret, used_by, g_strdup(name));
    return secret;
}

/* A token for a part of an application sees only the secrets which that part uses. */
static void add_secrets(const struct application_view *view, Brood__Application *shown)
{
    struct secret_scope scope =
        secret_scope_of(view->is_supervisor ? view->name : NO_APPLICATION, view->name);
    g_autoptr(GPtrArray) records = state_secrets(view->state, scope);
    if (records->len == 0) return;
    g_autoptr(GHashTable) by_secret =
        g_hash_table_new_full(g_str_hash, g_str_equal, NULL, (GDestroyNotify)g_tree_unref);
    EACH_POINTER (const Brood__SecretRecord, record, records)
        g_hash_table_insert(by_secret, record->name,
                            g_tree_new_full(compare_keys, NULL, g_free, NULL));
    state_each_secret_user(view->state, scope, record_secret_user,
                           &(struct secret_users){view, by_secret});

    bool sees_all = !view->is_supervisor ||
                    token_allows(view->token, READ, &(struct subject){.application = view->name});
    EACH_POINTER (const Brood__SecretRecord, record, records) {
        GTree *workloads = g_hash_table_lookup(by_secret, record->name);
        if (sees_all || g_tree_nnodes(workloads) > 0)
            MESSAGE_APPEND(shown, secrets, describe_secret(record, workloads));
    }
}

/* ------------------------------------------------------------------ settings and restarts */

static Brood__CountEntry *count_entry_new(const char *key, size_t value)
{
    Brood__CountEntry *entry = message_new(&brood__count_entry__descriptor);
    entry->key = g_strdup(key);
    entry->value = (uint32_t)value;
    return entry;
}

static Brood__Application__Counts *describe_counts(const struct supervisor_counts *counts)
{
    Brood__Application__Counts *shown = message_new(&brood__application__counts__descriptor);
    MESSAGE_SET(shown, specs, counts->specs);
    MESSAGE_SET(shown, active, counts->active);
    MESSAGE_SET(shown, stopped, counts->stopped);
    MESSAGE_SET(shown, failed, counts->failed);
    for (int i = 0; i < CHILD_STATES; i++) {
        const char *state = json_enum_name(&brood__child_state__descriptor, i);
        if (counts->by_state[i] > 0)
            MESSAGE_APPEND(shown, by_state, count_entry_new(state, counts->by_state[i]));
    }
    if (counts->by_node == NULL) return shown;
    guint node_count;
    g_autofree gpointer *nodes = g_hash_table_get_keys_as_array(counts->by_node, &node_count);
    qsort(nodes, node_count, sizeof *nodes, compare_strings);
    for (guint i = 0; i < node_count; i++) {
        size_t count = GPOINTER_TO_SIZE(g_hash_table_lookup(counts->by_node, nodes[i]));
        MESSAGE_APPEND(shown, by_node, count_entry_new(nodes[i], count));
    }
    return shown;
}

static Brood__Application__Plan *describe_plan(const struct supervisor_record *supervisor,
                                               const struct supervisor_counts *counts)
{
    Brood__Application__Plan *plan = message_new(&brood__application__plan__descriptor);
    plan->step = g_strdup(supervisor->step == SIBLINGS_STOPPING ? "stopping" : "starting");
    plan->reason = g_strdup(supervisor->restart_reason);
    MESSAGE_SET(plan, begun_at, supervisor->restart_begun_ms);
    MESSAGE_SET(plan, waiting, counts->waiting);
    return plan;
}

static int compare_siblings(const void *a, const void *b)
{
    return child_compare_order(*(struct child_record *const *)a, *(struct child_record *const *)b);
}

static void add_order(const struct application_view *view, Brood__Application *shown)
{
    g_autoptr(GPtrArray) children = state_supervised(view->state, view->name);
    g_ptr_array_sort(children, compare_siblings);
    EACH_POINTER (const struct child_record, child, children)
        MESSAGE_APPEND(shown, order, g_strdup(child->name));
}

static void add_settings(const struct application_view *view, const struct application_query *query,
                         Brood__Application *shown)
{
    const struct supervisor_record *supervisor = view->settings;
    const Brood__ApplicationSettings *settings = supervisor->spec;
    MESSAGE_SET(shown, strategy, settings->strategy);
    MESSAGE_SET(shown, on_limit, settings->on_limit);
    if (settings->has_max_children) MESSAGE_SET(shown, max_children, settings->max_children);
    if (settings->has_max_restarts) MESSAGE_SET(shown, max_restarts, settings->max_restarts);
    if (settings->has_max_seconds) MESSAGE_SET(shown, max_seconds, settings->max_seconds);
    MESSAGE_SET(shown, create_index, supervisor->create_index);
    MESSAGE_SET(shown, modify_index, supervisor->modify_index);
    shown->reason = g_strdup(supervisor->reason);

    struct supervisor_counts counts = state_supervisor_counts(view->state, view->name);
    if (supervisor->step != SIBLINGS_IDLE) shown->plan = describe_plan(supervisor, &counts);
    if (!query->with_details) return;
    shown->counts = describe_counts(&counts);
    if (supervisor_is_ordered(supervisor)) add_order(view, shown);
}

/* ------------------------------------------------------------------ the whole */

Brood__Application *application_describe(const struct application_view *view,
                                         const struct application_query *query)
{
    Brood__Application *shown = message_new(&brood__application__descriptor);
    shown->name = g_strdup(view->name);
    add_workloads(view, query, shown);
    add_releases(view, shown);
    shown->removed =
        shown->n_workloads == 0 && shown->rollback_target != NULL && !has_workloads(view);
    if (view->settings != NULL) add_settings(view, query, shown);
    if (query->with_details) {
        add_jobs(view, shown);
        add_secrets(view, shown);
    }
    return shown;
}

Brood__Application *application_describe_written(const struct state *state,
                                                 const Brood__Token *token,
                                                 const struct supervisor_record *settings)
{
    struct application_view view;
    application_view_init(&view, state, token, settings->name);
    view.settings = settings;
    return application_describe(&view, &(struct application_query){.with_details = true});
}
