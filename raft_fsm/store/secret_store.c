#include "raft_fsm/store/secret_store.h"
#include "lib/base/compare.h"
#include "lib/base/hash.h"
#include "lib/base/message.h"
#include "lib/model/advice.h"
#include "lib/model/auth/secrets.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/store/applications.h"
#include "raft_fsm/store/drift.h"
#include "raft_fsm/store/rollouts.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/state_internal.h"
#include "raft_fsm/store/workloads.h"
#include <string.h>

#define NO_SCOPE ((struct secret_scope){"", ""})

/* ------------------------------------------------------------------- scopes */

struct secret_scope secret_scope_of(const char *application, const char *workload)
{
    return (struct secret_scope){application, application_is_named(application) ? "" : workload};
}

bool state_secret_scope(const struct state *state, const char *name, struct secret_scope *scope)
{
    if (application_has_supervisor(state, name)) {
        *scope = secret_scope_of(state_supervisor(state, name)->name, "");
        return true;
    }
    const struct workload *workload = state_workload(state, name);
    if (workload == NULL) return false;
    *scope = secret_scope_of(workload->wanted->spec->application, workload->name);
    return true;
}

const char *secret_scope_name(struct secret_scope scope)
{
    return scope.workload[0] != '\0' ? scope.workload : scope.application;
}

struct secret_scope secret_record_scope(const Brood__SecretRecord *record)
{
    return (struct secret_scope){record->application, record->workload};
}

static int compare_scopes(struct secret_scope a, struct secret_scope b)
{
    int order = strcmp(a.application, b.application);
    return order != 0 ? order : strcmp(a.workload, b.workload);
}

/* ------------------------------------------------------------------ records */

static void clear_record(void *data)
{
    Brood__SecretRecord *record = data;
    g_free(record->application);
    g_free(record->workload);
    g_free(record->name);
    g_free(record->set_by);
    message_free(record->value);
}

Brood__SecretRecord *secret_record_ref(const Brood__SecretRecord *record)
{
    return g_atomic_rc_box_acquire((Brood__SecretRecord *)record);
}

void secret_record_unref(void *record)
{
    g_atomic_rc_box_release_full(record, clear_record);
}

static int compare_records(const void *a, const void *b, void *data G_GNUC_UNUSED)
{
    const Brood__SecretRecord *left = a, *right = b;
    if (left->rollout != right->rollout) return left->rollout < right->rollout ? -1 : 1;
    int order = compare_scopes(secret_record_scope(left), secret_record_scope(right));
    return order != 0 ? order : strcmp(left->name, right->name);
}

static Brood__SecretRecord search_key(struct secret_scope scope, const char *name, uint64_t rollout)
{
    return (Brood__SecretRecord){.application = (char *)scope.application,
                                 .workload = (char *)scope.workload,
                                 .name = (char *)name,
                                 .rollout = rollout};
}

GTree *secret_set_new(void)
{
    return g_tree_new_full(compare_records, NULL, NULL, secret_record_unref);
}

void secret_set_put(GTree *set, const Brood__SecretRecord *record)
{
    Brood__SecretRecord *copy = g_atomic_rc_box_new(Brood__SecretRecord);
    brood__secret_record__init(copy);
    copy->application = g_strdup(record->application);
    copy->workload = g_strdup(record->workload);
    copy->name = g_strdup(record->name);
    copy->set_by = g_strdup(record->set_by);
    copy->value = message_copy(&record->value->base);
    copy->index = record->index;
    if (record->unclaimed) MESSAGE_SET(copy, unclaimed, true);
    if (record->rollout != 0) MESSAGE_SET(copy, rollout, record->rollout);
    g_tree_replace(set, copy, copy);
}

const Brood__SecretRecord *secret_set_find(GTree *set, struct secret_scope scope, const char *name)
{
    Brood__SecretRecord key = search_key(scope, name, 0);
    return g_tree_lookup(set, &key);
}

const Brood__SecretRecord *state_secret(const struct state *state, struct secret_scope scope,
                                        const char *name)
{
    return secret_set_find(state->secrets, scope, name);
}

const Brood__SecretRecord *state_secret_for(const struct state *state, struct secret_scope scope,
                                            const char *name, uint64_t rollout)
{
    Brood__SecretRecord key = search_key(scope, name, rollout);
    return g_tree_lookup(state->secrets, &key) ?: state_secret(state, scope, name);
}

/* The pending records of a rollout; or, if that is 0, the committed ones of the scope. */
static GPtrArray *find_records(const struct state *state, struct secret_scope scope,
                               uint64_t rollout)
{
    GPtrArray *records = g_ptr_array_new();
    Brood__SecretRecord key = search_key(scope, "", rollout);
    for (GTreeNode *at = g_tree_lower_bound(state->secrets, &key); at != NULL;
         at = g_tree_node_next(at)) {
        Brood__SecretRecord *record = g_tree_node_value(at);
        if (record->rollout != rollout) break;
        if (rollout == 0 && compare_scopes(secret_record_scope(record), scope) != 0) break;
        g_ptr_array_add(records, record);
    }
    return records;
}

GPtrArray *state_secrets(const struct state *state, struct secret_scope scope)
{
    return find_records(state, scope, 0);
}

uint64_t secrets_pending(const struct state *state, uint64_t rollout)
{
    uint64_t digest = 0;
    g_autoptr(GPtrArray) records = find_records(state, NO_SCOPE, rollout);
    EACH_POINTER (const Brood__SecretRecord, record, records)
        digest = hash_string(digest + record->index, record->name) | 1;
    return digest;
}

bool secret_set_covers_pending(const struct state *state, GTree *values, uint64_t rollout)
{
    g_autoptr(GPtrArray) records = find_records(state, NO_SCOPE, rollout);
    EACH_POINTER (const Brood__SecretRecord, record, records) {
        if (values == NULL) return false;
        if (secret_set_find(values, secret_record_scope(record), record->name) == NULL)
            return false;
    }
    return true;
}

static void index_children(struct state *state, struct secret_scope scope)
{
    g_autoptr(GPtrArray) children = scope.workload[0] != '\0'
                                        ? workload_children(state, scope.workload)
                                        : state_supervised(state, scope.application);
    EACH_POINTER (const struct child_record, child, children)
        if (child_assigned_spec(child)->rare->secrets != NULL) drift_index(state, child);
}

void secrets_end_pending(struct state *state, uint64_t rollout, bool commits)
{
    g_autoptr(GPtrArray) records = find_records(state, NO_SCOPE, rollout);
    for (guint i = 0; i < records->len; i++) {
        Brood__SecretRecord record = *(Brood__SecretRecord *)records->pdata[i];
        struct secret_scope scope = secret_record_scope(&record);
        record.rollout = 0;
        /* A value that only its jobs use can be replaced while the release waits. */
        const Brood__SecretRecord *stored = state_secret(state, scope, record.name);
        if (commits && stored != NULL && stored->index <= record.index)
            secret_set_put(state->secrets, &record);
        bool ends_scope = i + 1 == records->len ||
                          compare_scopes(secret_record_scope(records->pdata[i + 1]), scope) != 0;
        if (commits && ends_scope) index_children(state, scope);
        g_tree_remove(state->secrets, records->pdata[i]);
    }
}

void secrets_follow_rollback(struct state *state, const char *workload, const struct spec *present,
                             const struct spec *target)
{
    struct secret_scope from = secret_scope_of(present->application, workload);
    struct secret_scope to = secret_scope_of(target->application, workload);
    for (char **name = target->rare->secrets; *name != NULL; name++) {
        const Brood__SecretRecord *newer = state_secret(state, from, *name);
        const Brood__SecretRecord *older = state_secret(state, to, *name);
        if (newer == NULL || older == NULL || !spec_uses_secret(present, *name)) continue;
        if (newer->index <= older->index || secret_has_same_value(newer->value, older->value))
            continue;
        /* An application's first value is never pending, even if its release fails. */
        const struct rollout *origin = state_rollout(state, newer->index);
        if (origin != NULL && origin->head->kind == ROLLOUT_KIND(APPLY) && origin->head->release &&
            origin->head->state != ROLLOUT(SUCCEEDED))
            continue;
        g_autoptr(GTree) users = state_secret_users(state, to, *name);
        if (to.workload[0] == '\0' && g_tree_nnodes(users) > 0) continue;
        Brood__SecretRecord record = *older;
        record.value = newer->value;
        record.index = newer->index;
        record.rollout = state->index;
        secret_set_put(state->secrets, &record);
    }
    secrets_end_pending(state, state->index, true);
}

void secrets_erase(struct state *state, struct secret_scope scope)
{
    g_autoptr(GPtrArray) records = state_secrets(state, scope);
    EACH_POINTER (const Brood__SecretRecord, record, records)
        g_tree_remove(state->secrets, record);
}

void secrets_drop_workload(struct state *state, const char *name)
{
    if (g_tree_nnodes(state->secrets) == 0) return;
    if (state_child(state, name) != NULL || state_workload(state, name) != NULL) return;
    if (state_change(state, name) != NULL || state_application(state, name) != NULL) return;
    secrets_erase(state, secret_scope_of(NO_APPLICATION, name));
}

/* -------------------------------------------------------------------- users */

bool spec_uses_secret(const struct spec *spec, const char *name)
{
    return spec != NULL && spec->rare->secrets != NULL &&
           g_strv_contains((const char *const *)spec->rare->secrets, name);
}

struct user_walk {
    struct secret_scope scope;
    secret_user_visitor visit;
    void *data;
    const struct spec *previous; /* replicas share their specs */
};

static void visit_spec(struct user_walk *walk, const char *workload, const struct spec *spec)
{
    if (spec == NULL || spec->rare->secrets == NULL || spec == walk->previous) return;
    if (compare_scopes(secret_scope_of(spec->application, workload), walk->scope) != 0) return;
    walk->previous = spec;
    walk->visit(workload, spec, walk->data);
}

static void visit_child(struct user_walk *walk, const struct child_record *child)
{
    if (child == NULL || child->removing || child->rare->surge) return;
    visit_spec(walk, child_workload_name(child), child->spec);
    visit_spec(walk, child_workload_name(child), child_assigned_spec(child));
}

static void visit_change(struct user_walk *walk, const struct change *change)
{
    if (change == NULL || change->unchanged) return;
    visit_spec(walk, change->name, revision_spec(change->to));
    visit_spec(walk, change->name, revision_spec(change->from));
}

static void visit_workload(struct user_walk *walk, const struct state *state, const char *name)
{
    const struct workload *workload = state_workload(state, name);
    if (workload != NULL) visit_spec(walk, name, workload->wanted->spec);
    g_autoptr(GPtrArray) children = workload_children(state, name);
    EACH_POINTER (const struct child_record, child, children)
        visit_child(walk, child);
    visit_change(walk, state_change(state, name));
}

void state_each_secret_user(const struct state *state, struct secret_scope scope,
                            secret_user_visitor visit, void *data)
{
    struct user_walk walk = {scope, visit, data, NULL};
    if (scope.workload[0] != '\0') {
        visit_workload(&walk, state, scope.workload);
        return;
    }
    if (state_supervisor(state, scope.application) == NULL) return;
    EACH_WORKLOAD (workload, walk_workloads_of(state, scope.application, NULL))
        visit_spec(&walk, workload->name, workload->wanted->spec);
    EACH_CHILD (child, walk_supervised(state, scope.application))
        visit_child(&walk, child);
    EACH_ACTIVE_ROLLOUT (rollout, state)
        EACH_IN (const struct change, change, rollout->changes, rollout->change_count)
            visit_change(&walk, change);
}

struct user_search {
    const char *secret;
    GTree *names;
};

static void collect_user(const char *workload, const struct spec *spec, void *data)
{
    const struct user_search *search = data;
    if (spec_uses_secret(spec, search->secret))
        g_tree_insert(search->names, g_strdup(workload), NULL);
}

GTree *state_secret_users(const struct state *state, struct secret_scope scope, const char *name)
{
    struct user_search search = {name, g_tree_new_full(compare_keys, NULL, g_free, NULL)};
    state_each_secret_user(state, scope, collect_user, &search);
    return search.names;
}

static bool is_needed(const struct state *state, struct secret_scope scope, const char *name)
{
    const struct application *application = state_application(state, secret_scope_name(scope));
    if (application != NULL)
        EACH_REPEATED (const struct release_entry, entry, application, entries)
            if (spec_uses_secret(entry_spec(entry), name)) return true;
    g_autoptr(GTree) users = state_secret_users(state, scope, name);
    return g_tree_nnodes(users) > 0;
}

void secrets_drop_spec(struct state *state, const char *workload, const struct spec *spec)
{
    struct secret_scope scope = secret_scope_of(spec->application, workload);
    for (char **name = spec->rare->secrets; name != NULL && *name != NULL; name++) {
        const Brood__SecretRecord *record = state_secret(state, scope, *name);
        if (record != NULL && !is_needed(state, scope, *name))
            g_tree_remove(state->secrets, record);
    }
}

bool state_check_has_secrets(const struct state *state, const char *workload,
                             const struct spec *spec, struct fault *fault)
{
    struct secret_scope scope = secret_scope_of(spec->application, workload);
    for (char **name = spec->rare->secrets; name != NULL && *name != NULL; name++) {
        if (state_secret(state, scope, *name) != NULL) continue;
        fault_set(fault, FAULT_CONFLICT, "",
                  "'%s' needs the secret '%.64s', which has been deleted", workload, *name);
        return fault_advise(fault, ADVICE_SET_SECRET, secret_scope_name(scope), *name);
    }
    return true;
}

/* Whether the values of the child's last epoch still matter. */
static bool depends_on_epoch(const struct child_record *child)
{
    if (child->desired != BROOD__DESIRED__DESIRED_RUNNING || child->removing) return false;
    bool is_job = spec_is_job(child_assigned_spec(child));
    /* A process on a node that is cut off has not heard that it should stop. */
    bool stays = !child->want_down || (child->state == BROOD__CHILD_STATE__UNKNOWN && !is_job);
    if (child->node != NULL) return stays && (!is_job || child->incarnation == 0);
    return !is_job && (child->state == BROOD__CHILD_STATE__FAILED ||
                       child->state == BROOD__CHILD_STATE__BACKOFF);
}

uint64_t child_secrets_rollout(const struct state *state, const struct child_record *child)
{
    const struct spec *spec = child_assigned_spec(child);
    if (spec->rare->secrets == NULL) return 0;
    const struct step *step = state_step_in(state, LAYER_RELEASE, child->name);
    const struct change *change = state_change_in(state, LAYER_RELEASE, child_workload_name(child));
    if (change == NULL) return 0;
    const Brood__Rollout *head = change->rollout->head;
    /* A restart keeps the child's spec, even if that is left from an aborted release. */
    if (!change->only_secrets && (step == NULL || step->action != STEP_ACTION(RESTART))) {
        if (!spec_equal(spec, revision_spec(change->to))) return 0;
        if (!spec_equal(spec, revision_spec(change->from))) return head->create_index;
    }
    bool is_reached;
    if (step == NULL) /* without this, the rollout would never catch up with the keys that wake */
        is_reached =
            child->is_worker && change->canary_state.has_passed && head->state == ROLLOUT(RUNNING);
    else if (child->rare->surge) is_reached = step->surge != SURGE_NONE;
    else
        is_reached = step->state != STEP(WAITING) && step->state != STEP(SKIPPED) &&
                     step->surge != SURGE_STARTING && step->action != STEP_ACTION(DELETE);
    return is_reached ? head->create_index : 0;
}

struct values {
    uint32_t digest; /* of the indexes of those that existed when the child's epoch began */
    bool has_newer;  /* one has been given since */
};

/* An agent keeps the values with which an epoch began, and an epoch is an index of the state. */
static struct values values_of(const struct state *state, const struct child_record *child,
                               uint64_t rollout)
{
    struct values values = {0};
    const struct spec *spec = child_assigned_spec(child);
    struct secret_scope scope = secret_scope_of(spec->application, child_workload_name(child));
    for (char **name = spec->rare->secrets; *name != NULL; name++) {
        const Brood__SecretRecord *record = state_secret_for(state, scope, *name, rollout);
        if (record == NULL) return (struct values){.digest = child->secrets_digest}; /* deleted */
        if (record->index > child->epoch) values.has_newer = true;
        else values.digest = values.digest * UINT32_C(2654435761) + (uint32_t)record->index;
    }
    return values;
}

void child_record_secrets(const struct state *state, struct child_record *next)
{
    if (next->spec->rare->secrets != NULL)
        next->secrets_digest = values_of(state, next, child_secrets_rollout(state, next)).digest;
}

enum secrets_match child_match_secrets(const struct state *state, const struct child_record *child,
                                       uint64_t rollout)
{
    if (child_assigned_spec(child)->rare->secrets == NULL || !depends_on_epoch(child))
        return SECRETS_CURRENT;
    struct values values = values_of(state, child, rollout);
    if (values.has_newer) return SECRETS_OUTDATED;
    return values.digest == child->secrets_digest ? SECRETS_CURRENT : SECRETS_OTHER;
}

bool child_ran_without_secrets(const struct state *state, const struct child_record *child,
                               uint64_t rollout)
{
    if (child_assigned_spec(child)->rare->secrets == NULL) return false;
    struct values values = values_of(state, child, rollout);
    return values.has_newer || values.digest != child->secrets_digest;
}

bool child_has_old_secrets(const struct state *state, const struct child_record *child)
{
    return child != NULL &&
           child_match_secrets(state, child, child_secrets_rollout(state, child)) !=
               SECRETS_CURRENT;
}

bool workload_has_old_secrets(const struct state *state, const char *name)
{
    if (g_tree_nnodes(state->secrets) == 0) return false;
    g_autoptr(GPtrArray) children = workload_children(state, name);
    EACH_POINTER (const struct child_record, child, children)
        if (child_match_secrets(state, child, 0) != SECRETS_CURRENT) return true;
    return false;
}
