#include "raft_fsm/commands/secrets.h"
#include "lib/base/compare.h"
#include "lib/base/message.h"
#include "lib/model/advice.h"
#include "lib/model/auth/secrets.h"
#include "lib/model/limits.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/child/spec_change.h"
#include "raft_fsm/commands/command_table.h"
#include "raft_fsm/commands/handlers.h"
#include "raft_fsm/commands/permissions.h"
#include "raft_fsm/rollout/rollout.h"
#include "raft_fsm/store/applications.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/sealed_secrets.h"
#include "raft_fsm/store/secret_store.h"
#include <string.h>

#define KIND(name) BROOD__COMMAND__KIND_##name
#define USERS_SHOWN 10

/* Among the values of a command, only those that equal the stored ones have an index. */
static bool is_change(const Brood__SecretRecord *value)
{
    return value != NULL && value->index == 0;
}

/* The secrets of a removed workload are kept only for undoing its removal. */
static const Brood__SecretRecord *find_stored(const struct state *state, struct secret_scope scope,
                                              const char *name)
{
    if (scope.workload[0] != '\0' && state_workload(state, scope.workload) == NULL) return NULL;
    return state_secret(state, scope, name);
}

static bool is_same_scope(struct secret_scope a, struct secret_scope b)
{
    return strcmp(a.application, b.application) == 0 && strcmp(a.workload, b.workload) == 0;
}

struct user_filter {
    GTree *values;
    secret_user_visitor visit;
    void *data;
};

static void filter_user(const char *workload, const struct spec *spec, void *data)
{
    const struct user_filter *filter = data;
    struct secret_scope scope = secret_scope_of(spec->application, workload);
    for (char **name = spec->rare->secrets; *name != NULL; name++) {
        if (secret_set_find(filter->values, scope, *name) == NULL) continue;
        filter->visit(workload, spec, filter->data);
        return;
    }
}

/* Visits the specs that use one of the values. Each application is searched at most once, and not
 * at all for a new secret, which has no users yet. */
static void each_user(const struct state *state, GTree *values, secret_user_visitor visit,
                      void *data)
{
    if (values == NULL) return;
    struct user_filter filter = {values, visit, data};
    struct secret_scope searched = {"", ""};
    EACH_TREE_VALUE (const Brood__SecretRecord, value, values) {
        struct secret_scope scope = secret_record_scope(value);
        if (is_same_scope(scope, searched) || find_stored(state, scope, value->name) == NULL)
            continue;
        searched = scope;
        state_each_secret_user(state, scope, filter_user, &filter);
    }
}

static void collect_name(const char *workload, const struct spec *spec G_GNUC_UNUSED, void *names)
{
    g_tree_insert(names, g_strdup(workload), NULL);
}

static GTree *users_of(const struct state *state, GTree *values)
{
    GTree *names = g_tree_new_full(compare_keys, NULL, g_free, NULL);
    each_user(state, values, collect_name, names);
    return names;
}

static bool runs_continuously(const struct state *state, const char *name)
{
    const struct workload *workload = state_workload(state, name);
    return workload != NULL && !spec_is_job(workload->wanted->spec);
}

/* --------------------------------------------------- separating the values */

struct merge {
    const struct state *state;
    Brood__Command__KindCase kind;
    char *token;   /* of the caller, or NULL */
    bool is_blind; /* only a token that could make a child print a secret may test a guess */
    GTree *values;
    GHashTable *written; /* the names of the workloads whose specs the command replaces */
    struct fault *fault;
};

static bool counts_as_unchanged(const struct merge *merge, const Brood__SecretRecord *stored,
                                const Brood__Secret *given)
{
    if (merge->is_blind || !given->has_value) return true;
    if (!secret_has_same_value(stored->value, given)) return false;
    if (merge->token == NULL || g_strcmp0(merge->token, stored->set_by) == 0) return true;
    /* A token may overwrite an unused value that it may not read, so a plan must not confirm a
     * guess. A PUT that names an unused secret is a change anyway. */
    if (merge->kind == KIND(PUT_CHILD)) return true;
    g_autoptr(GTree) users =
        state_secret_users(merge->state, secret_record_scope(stored), stored->name);
    return g_tree_nnodes(users) > 0;
}

static bool add_value(const struct merge *merge, struct secret_scope scope, const char *name,
                      const Brood__Secret *given)
{
    const Brood__SecretRecord *other = secret_set_find(merge->values, scope, name);
    if (other != NULL && !given->has_value) return true;
    if (other != NULL && other->value->has_value) {
        if (secret_has_same_value(other->value, given)) return true;
        return fault_set(merge->fault, FAULT_INVALID, "/secrets",
                         "the secret '%.64s' of '%s' would have two different values; give one of "
                         "them another name, as in {name: OTHER}",
                         name, secret_scope_name(scope));
    }
    Brood__Secret value = BROOD__SECRET__INIT;
    if (given->has_value) MESSAGE_SET(&value, value, given->value);
    value.sealed_with = given->sealed_with;
    MESSAGE_SET(&value, set_at, merge->state->stamp_ms);
    Brood__SecretRecord record = {.application = (char *)scope.application,
                                  .workload = (char *)scope.workload,
                                  .name = (char *)name,
                                  .value = &value,
                                  .set_by = merge->token};
    const Brood__SecretRecord *stored = find_stored(merge->state, scope, name);
    record.unclaimed = merge->kind == KIND(PUT_SECRETS) && (stored == NULL || stored->unclaimed);
    if (stored != NULL && counts_as_unchanged(merge, stored, given)) record.index = stored->index;
    secret_set_put(merge->values, &record);
    return true;
}

static bool add_given_values(const struct merge *merge, struct secret_scope scope,
                             const Brood__ChildSpec *spec)
{
    EACH_REPEATED (const Brood__SecretEntry, entry, spec, secrets) {
        const Brood__Secret *given = entry->value;
        if (!given->set || !(given->has_value || given->withheld)) continue;
        if (!add_value(merge, scope, secret_name(entry), given)) return false;
    }
    return true;
}

/* Copies values from the application of the workload `origin`, whose spec is `source`. A
 * application's own value wins, because its other workloads use it. */
static bool add_copied_values(const struct merge *merge, const Brood__ChildSpec *spec,
                              const char *origin, const struct spec *source)
{
    struct secret_scope from = secret_scope_of(source->application, origin);
    struct secret_scope to = secret_scope_of(spec->application, spec->name);
    if (is_same_scope(from, to)) return true;
    EACH_REPEATED (const Brood__SecretEntry, entry, spec, secrets) {
        const char *name = secret_name(entry);
        const Brood__SecretRecord *stored = state_secret(merge->state, from, name);
        if (!entry->value->set || entry->value->has_value || entry->value->withheld) continue;
        if (stored == NULL || !spec_uses_secret(source, name)) continue;
        if (to.workload[0] == '\0' && state_secret(merge->state, to, name) != NULL) continue;
        Brood__Secret unknown = BROOD__SECRET__INIT;
        if (!add_value(merge, to, name, merge->is_blind ? &unknown : stored->value)) return false;
    }
    return true;
}

/* Checks a spec that has only names, together with the values that it will get. */
static bool check_complete_spec(const struct merge *merge, const Brood__ChildSpec *names)
{
    if (names->n_secrets == 0) return true;
    struct secret_scope scope = secret_scope_of(names->application, names->name);
    message_autofree Brood__ChildSpec *spec = message_copy(&names->base);
    EACH_REPEATED (Brood__SecretEntry, entry, spec, secrets) {
        const char *name = secret_name(entry);
        /* The value that the secret will have after the command. */
        const Brood__SecretRecord *record =
            secret_set_find(merge->values, scope, name) ?: find_stored(merge->state, scope, name);
        if (record == NULL) {
            g_autofree char *field = g_strconcat("/secrets/", entry->key, NULL);
            return fault_set(merge->fault, FAULT_INVALID, field,
                             "'%s' has no stored secret '%.64s': specify the secret's value",
                             secret_scope_name(scope), name);
        }
        /* Padding `env` up to the limit that it shares with the secrets would reveal their sizes.
         */
        if (!merge->is_blind) secret_copy_value(entry->value, record->value);
    }
    return spec_check_secrets(spec, merge->fault);
}

/* A larger value must also fit into the environments of the other workloads that use it. */
static void check_user(const char *workload, const struct spec *spec, void *data)
{
    const struct merge *merge = data;
    if (merge->fault->code != FAULT_NONE || g_hash_table_contains(merge->written, workload)) return;
    message_autofree Brood__ChildSpec *names = spec_unpack(spec);
    check_complete_spec(merge, names);
}

/* A workload that brings its own value under a name that only others use is probably unaware of
 * them. They would lose their value, and learn the new one. A PUT has no rollout that could give a
 * value to other workloads at all. */
static bool check_no_takeover(const struct merge *merge)
{
    if (merge->kind == KIND(PUT_SECRETS)) return true;
    EACH_TREE_VALUE (const Brood__SecretRecord, value, merge->values) {
        struct secret_scope scope = secret_record_scope(value);
        if (!is_change(value) || find_stored(merge->state, scope, value->name) == NULL) continue;
        g_autoptr(GTree) users = state_secret_users(merge->state, scope, value->name);
        bool is_takeover = g_tree_nnodes(users) > 0;
        bool needs_rollout = false;
        EACH_TREE_KEY (const char, user, users) {
            if (g_hash_table_contains(merge->written, user)) is_takeover = false;
            else if (runs_continuously(merge->state, user)) needs_rollout = true;
        }
        if (is_takeover || (needs_rollout && merge->kind == KIND(PUT_CHILD))) {
            fault_set(merge->fault, FAULT_CONFLICT, "/secrets",
                      "other workloads use the secret '%.64s' with a different value", value->name);
            return fault_advise(merge->fault, ADVICE_SET_SHARED_SECRET, secret_scope_name(scope),
                                NULL);
        }
    }
    return true;
}

static bool check_counts(const struct merge *merge)
{
    struct secret_scope counted = {"", ""};
    size_t count = 0;
    EACH_TREE_VALUE (const Brood__SecretRecord, value, merge->values) {
        struct secret_scope scope = secret_record_scope(value);
        if (state_secret(merge->state, scope, value->name) != NULL) continue;
        if (!is_same_scope(scope, counted)) {
            g_autoptr(GPtrArray) stored = state_secrets(merge->state, scope);
            count = stored->len;
            counted = scope;
        }
        count += 1;
        if (count > LIMIT_APPLICATION_SECRETS) {
            fault_set(merge->fault, FAULT_LIMIT, "/secrets",
                      "'%s' would exceed the limit of %d secrets", secret_scope_name(scope),
                      LIMIT_APPLICATION_SECRETS);
            return fault_advise(merge->fault, ADVICE_REMOVE_SECRETS, NULL, NULL);
        }
    }
    return true;
}

/* A job that is like a workload uses that workload's secrets, and must not change them. */
static bool inherit_secrets(const struct merge *merge, Brood__PutChild *put)
{
    const struct state *state = merge->state;
    Brood__ChildSpec *spec = put_child_inherit(state, put, merge->fault);
    if (spec == NULL) return false;
    message_free(put->spec);
    put->spec = spec;
    const struct workload *source = state_workload(state, put->like);
    const struct spec *accepted = canary_accepted(state, source)->spec;
    bool shares = is_same_scope(secret_scope_of(spec->application, spec->name),
                                secret_scope_of(accepted->application, source->name));
    EACH_REPEATED (const Brood__SecretEntry, entry, spec, secrets) {
        if (shares && entry->value->has_value && spec_uses_secret(accepted, secret_name(entry)))
            return fault_set(merge->fault, FAULT_CONFLICT, "/secrets",
                             "the job shares the secret '%.64s' with '%s', so it cannot have its "
                             "own value under that name",
                             secret_name(entry), source->name);
    }
    message_autofree Brood__ChildSpec *names = spec_unpack(accepted);
    secrets_add_unmentioned(spec, names);
    return add_copied_values(merge, spec, source->name, accepted);
}

static void drop_unchanged_values(GTree *values)
{
    g_autoptr(GPtrArray) unchanged = g_ptr_array_new();
    EACH_TREE_VALUE (Brood__SecretRecord, value, values)
        if (!is_change(value)) g_ptr_array_add(unchanged, value);
    EACH_POINTER (const Brood__SecretRecord, value, unchanged)
        g_tree_remove(values, value);
}

static bool is_like(const Brood__Command *command)
{
    return command->kind_case == KIND(PUT_CHILD) && command->put_child->like != NULL;
}

static bool holds_any(const struct rollout *rollout, GHashTable *names)
{
    EACH_IN (const struct change, change, rollout->changes, rollout->change_count)
        if (!change->unchanged && g_hash_table_contains(names, change->name)) return true;
    return false;
}

/* The active rollout in which the secret is pending, unless the command supersedes it; or NULL. */
static const struct rollout *find_other_release(const struct merge *merge,
                                                struct secret_scope scope, const char *name)
{
    EACH_ACTIVE_ROLLOUT (rollout, merge->state) {
        const Brood__SecretRecord *value =
            state_secret_for(merge->state, scope, name, rollout->head->create_index);
        if (value != NULL && value->rollout != 0 && !holds_any(rollout, merge->written))
            return rollout;
    }
    return NULL;
}

/* That release would succeed without a new user, which would keep the replaced value. */
static bool check_not_pending(const struct merge *merge, const Brood__ChildSpec *spec)
{
    const struct workload *old = state_workload(merge->state, spec->name);
    if (spec->restart == BROOD__RESTART_POLICY__TEMPORARY) return true;
    EACH_REPEATED (const Brood__SecretEntry, entry, spec, secrets) {
        const char *name = secret_name(entry);
        if (old != NULL && spec_uses_secret(old->wanted->spec, name)) continue;
        const struct rollout *other =
            find_other_release(merge, secret_scope_of(spec->application, spec->name), name);
        if (other == NULL) continue;
        fault_set(merge->fault, FAULT_CONFLICT, "/secrets",
                  "'%s' cannot begin to use the secret '%.64s' while rollout %s changes it",
                  spec->name, name, other->head->id);
        return fault_advise(merge->fault, ADVICE_END_ROLLOUT, other->head->id, NULL);
    }
    return true;
}

static bool merge_specs(const struct merge *merge, Brood__Command *command)
{
    if (is_like(command) && !inherit_secrets(merge, command->put_child)) return false;
    size_t count;
    Brood__ChildSpec **specs = command_specs(command, &count);
    for (size_t i = 0; i < count; i++) {
        Brood__ChildSpec *spec = specs[i];
        const struct workload *old = state_workload(merge->state, spec->name);
        if (!add_given_values(merge, secret_scope_of(spec->application, spec->name), spec))
            return false;
        if (old != NULL && !add_copied_values(merge, spec, old->name, old->wanted->spec))
            return false;
        secrets_keep_names(spec);
        g_hash_table_add(merge->written, spec->name);
    }
    drop_unchanged_values(merge->values);
    for (size_t i = 0; i < count; i++)
        if (!check_complete_spec(merge, specs[i]) || !check_not_pending(merge, specs[i]))
            return false;
    return true;
}

/* Replaces the request's spec with the workload's whole spec. The handler reports an unknown name.
 */
static bool merge_patch(const struct merge *merge, Brood__WorkloadRequest *request)
{
    const struct workload *workload =
        request->n_names == 1 ? state_workload(merge->state, request->names[0]) : NULL;
    if (workload == NULL) return true;
    message_autofree Brood__ChildSpec *other = request->spec;
    Brood__ChildSpec *spec = request->spec = spec_unpack(workload->wanted->spec);
    secrets_swap(spec, other);
    /* A new value must not silently detach a variable from a shared secret. */
    EACH_REPEATED (const Brood__SecretEntry, entry, spec, secrets) {
        const Brood__Secret *present = secrets_find(other, entry->key);
        if (present == NULL || present->name == NULL || entry->value->name != NULL) continue;
        if (!entry->value->set) continue;
        return fault_set(
            merge->fault, FAULT_CONFLICT, "/secrets",
            "the variable '%.64s' refers to the secret '%.64s'; set that secret instead",
            entry->key, present->name);
    }
    secrets_add_unmentioned(spec, other);
    if (!add_given_values(merge, secret_scope_of(spec->application, spec->name), spec))
        return false;
    secrets_keep_names(spec);
    g_hash_table_add(merge->written, spec->name);
    return check_complete_spec(merge, spec);
}

static bool merge_command(const struct merge *merge, Brood__Command *command)
{
    if (command->kind_case == KIND(WORKLOAD_REQUEST))
        return merge_patch(merge, command->workload_request);
    if (command->kind_case != KIND(PUT_SECRETS)) return merge_specs(merge, command);
    struct secret_scope scope;
    if (!state_secret_scope(merge->state, command->put_secrets->name, &scope)) return true;
    /* The permissions were checked for the keys. */
    EACH_REPEATED (const Brood__SecretEntry, entry, command->put_secrets->spec, secrets)
        if (entry->value->name != NULL)
            return fault_set(merge->fault, FAULT_INVALID, "/secrets",
                             "'name' is only allowed in a spec; here, each key is a secret's name");
    return add_given_values(merge, scope, command->put_secrets->spec);
}

bool command_merge_secrets(const struct state *state, const Brood__Command *command,
                           Brood__Command **merged, struct apply_result *result)
{
    struct fault *fault = &result->fault;
    size_t count;
    Brood__ChildSpec **specs = command_specs(command, &count);
    bool has_secrets = is_like(command);
    for (size_t i = 0; i < count; i++)
        if (specs[i]->n_secrets > 0) has_secrets = true;
    if (!has_secrets) return true;
    if (!state_check_sealed(state, specs, count, fault)) return false;

    *merged = message_copy(&command->base);
    result->secrets = secret_set_new();
    g_autoptr(GHashTable) written = g_hash_table_new(g_str_hash, g_str_equal);
    struct merge merge = {.state = state,
                          .kind = command->kind_case,
                          .token = command->caller != NULL ? command->caller->token : NULL,
                          .is_blind = access_is_preview(state, command),
                          .values = result->secrets,
                          .written = written,
                          .fault = fault};
    bool is_valid = merge_command(&merge, *merged);
    if (is_valid) is_valid = check_no_takeover(&merge);
    if (is_valid && check_counts(&merge)) each_user(state, merge.values, check_user, &merge);
    if (fault->code == FAULT_NONE) return true;
    /* The entry's position in the document is no longer known. */
    if (command->kind_case == KIND(APPLY_MANIFEST))
        g_strlcpy(fault->field, "/children", sizeof fault->field);
    return false;
}

/* -------------------------------------------------------------------- plans */

bool secrets_have_changes(GTree *values)
{
    if (values == NULL) return false;
    EACH_TREE_VALUE (const Brood__SecretRecord, value, values)
        if (is_change(value)) return true;
    return false;
}

bool secrets_match_rollout(const struct state *state, GTree *values, uint64_t rollout)
{
    if (!secrets_have_changes(values)) return secrets_pending(state, rollout) == 0;
    EACH_TREE_VALUE (const Brood__SecretRecord, value, values) {
        const Brood__SecretRecord *its =
            state_secret_for(state, secret_record_scope(value), value->name, rollout);
        if (its == NULL || !secret_has_same_value(its->value, value->value)) return false;
    }
    return true;
}

/* Only a secret that the stored spec names counts. A plan would otherwise confirm a guess of an
 * unused value, which the caller may not be allowed to read. */
static bool replaces_used_value(const struct state *state, GTree *values,
                                const Brood__ChildSpec *spec, const char *name)
{
    const struct workload *workload = state_workload(state, spec->name);
    if (workload == NULL) return false;
    const struct spec *stored = workload->wanted->spec;
    if (strcmp(stored->application, spec->application) != 0) return false;
    if (!spec_uses_secret(stored, name)) return false;
    return is_change(secret_set_find(values, secret_scope_of(spec->application, spec->name), name));
}

bool secrets_change_spec(const struct state *state, GTree *values, const Brood__ChildSpec *spec)
{
    if (values == NULL) return false;
    EACH_REPEATED (const Brood__SecretEntry, entry, spec, secrets)
        if (replaces_used_value(state, values, spec, secret_name(entry))) return true;
    return false;
}

static void describe_new_values(const struct state *state, Brood__PlanStep *step)
{
    const struct workload *workload = state_workload(state, step->name);
    if (workload == NULL) return;
    string_set(&step->action, "update");
    if (!strings_contain(step->changes, step->n_changes, "secrets"))
        MESSAGE_APPEND(step, changes, g_strdup("secrets"));
    if (!workload->stopped && !spec_is_job(workload->wanted->spec)) step->restarts = true;
}

static void warn_about_other_users(GTree *users, Brood__PlanStep *step)
{
    GString *text = g_string_new("the new values of secrets also apply to");
    int shown = 0;
    EACH_TREE_KEY (const char, name, users) {
        if (shown == USERS_SHOWN) break;
        g_string_append_printf(text, "%s '%s'", shown > 0 ? "," : "", name);
        shown += 1;
    }
    if (shown < g_tree_nnodes(users))
        g_string_append_printf(text, " and %d more", g_tree_nnodes(users) - shown);
    MESSAGE_APPEND(step, warnings, g_string_free(text, FALSE));
}

/* The difference of the specs cannot show a new value. `named` is the set of those with a warning.
 */
static void name_new_values(const struct state *state, GTree *values, const Brood__ChildSpec *spec,
                            GHashTable *named, Brood__PlanStep *step)
{
    struct secret_scope scope = secret_scope_of(spec->application, spec->name);
    EACH_REPEATED (const Brood__SecretEntry, entry, spec, secrets) {
        const char *name = secret_name(entry);
        if (!replaces_used_value(state, values, spec, name)) continue;
        if (!g_hash_table_add(named, (void *)secret_set_find(values, scope, name))) continue;
        char *warning = g_strdup_printf("the secret '%.64s' gets a new value", name);
        MESSAGE_APPEND(step, warnings, warning);
    }
}

void secrets_describe(const struct state *state, Brood__ChildSpec *const *specs, size_t count,
                      struct apply_result *result)
{
    if (result->secrets == NULL) return;
    g_autoptr(GTree) others = users_of(state, result->secrets);
    g_autoptr(GHashTable) named = g_hash_table_new(NULL, NULL);
    Brood__PlanStep *first = NULL;
    for (size_t i = 0; i < count; i++) {
        const Brood__ChildSpec *spec = specs[i];
        g_tree_remove(others, spec->name);
        bool is_unfinished = spec->restart != BROOD__RESTART_POLICY__TEMPORARY &&
                             workload_has_old_secrets(state, spec->name);
        if (!is_unfinished && !secrets_change_spec(state, result->secrets, spec)) continue;
        describe_new_values(state, result->plan->pdata[i]);
        name_new_values(state, result->secrets, spec, named, result->plan->pdata[i]);
        if (first == NULL) first = result->plan->pdata[i];
    }
    if (first != NULL && g_tree_nnodes(others) > 0) warn_about_other_users(others, first);
}

/* ------------------------------------------------------------------ storing */

static void announce(struct state *state, const Brood__SecretRecord *record, const char *type)
{
    state->specs_index = state->index;
    const struct child_record *child = state_child(state, record->workload);
    bool is_shared = record->workload[0] == '\0';
    if (child != NULL) {
        state_record_child(state, child, type, NULL);
        return;
    }
    struct event event = {.topic = is_shared ? BROOD__EVENT__TOPIC__APPLICATION
                                             : BROOD__EVENT__TOPIC__SERVICE,
                          .type = type,
                          .name = secret_scope_name(secret_record_scope(record)),
                          .application = is_shared ? NULL : record->application,
                          .state = -1,
                          .previous_state = -1};
    state_emit(state, &event);
}

void secrets_claim(struct state *state, const Brood__ChildSpec *spec)
{
    struct secret_scope scope = secret_scope_of(spec->application, spec->name);
    EACH_REPEATED (const Brood__SecretEntry, entry, spec, secrets) {
        const Brood__SecretRecord *stored = state_secret(state, scope, secret_name(entry));
        if (stored == NULL || !stored->unclaimed) continue;
        Brood__SecretRecord claimed = *stored;
        claimed.unclaimed = false;
        secret_set_put(state->secrets, &claimed);
    }
}

/* Any other write overrules a pending value. The same value keeps its index, so that the processes
 * that already have it are not restarted. */
static uint64_t meet_pending(struct state *state, const Brood__SecretRecord *value, bool is_release)
{
    uint64_t index = state->index;
    EACH_ACTIVE_ROLLOUT (rollout, state) {
        const Brood__SecretRecord *other = state_secret_for(
            state, secret_record_scope(value), value->name, rollout->head->create_index);
        if (other == NULL || other->rollout == 0) continue;
        if (is_change(value) && secret_has_same_value(other->value, value->value))
            index = other->index;
        if (!is_release) g_tree_remove(state->secrets, other);
    }
    return index;
}

void secrets_store(struct state *state, GTree *values, Brood__ChildSpec *const *specs, size_t count,
                   bool is_release)
{
    for (size_t i = 0; i < count && g_tree_nnodes(state->secrets) > 0; i++)
        if (state_workload(state, specs[i]->name) == NULL)
            secrets_erase(state, secret_scope_of(NO_APPLICATION, specs[i]->name));
    if (values == NULL) return;
    EACH_TREE_VALUE (const Brood__SecretRecord, value, values) {
        Brood__SecretRecord record = *value;
        record.index = meet_pending(state, value, is_release);
        if (!is_change(value)) continue;
        /* No process depends on the absence of a value, so a first one is not pending. */
        bool replaces = state_secret(state, secret_record_scope(value), value->name) != NULL;
        if (replaces) record.rollout = state->index;
        /* A new secret of a spec is announced with that spec. */
        if (count == 0 || replaces) announce(state, value, "secret_set");
        secret_set_put(state->secrets, &record);
        state_record_secrets_key(state, record.value->sealed_with);
    }
    if (!is_release) secrets_end_pending(state, state->index, true);
    for (size_t i = 0; i < count; i++)
        secrets_claim(state, specs[i]);
}

/* ----------------------------------------------------------------- releases */

/* A value that is stored already needs a release only to replace another: one that is pending, or
 * that a process still has. */
static bool needs_release(const struct state *state, const char *name, bool has_changes)
{
    if (!runs_continuously(state, name)) return false;
    const struct change *change = state_change_in(state, LAYER_RELEASE, name);
    if (change != NULL && change->tries_secrets &&
        secrets_pending(state, change->rollout->head->create_index) != 0)
        return true;
    return has_changes || workload_has_old_secrets(state, name);
}

GTree *secrets_users_to_release(const struct state *state, GTree *values)
{
    g_autoptr(GTree) users = users_of(state, values);
    GTree *names = g_tree_new_full(compare_keys, NULL, g_free, NULL);
    bool has_changes = secrets_have_changes(values);
    EACH_TREE_KEY (const char, name, users)
        if (needs_release(state, name, has_changes)) g_tree_insert(names, g_strdup(name), NULL);
    return names;
}

/* Whether a release of the values to `users` would do all that the active rollout has left to do.
 */
static bool takes_over(const struct state *state, const struct rollout *older, GTree *values,
                       GTree *users)
{
    if (rollout_only_watches(older)) return true;
    EACH_IN (const struct change, change, older->changes, older->change_count) {
        if (change->unchanged) continue;
        if (g_tree_lookup_node(users, change->name) == NULL) return false;
        if (!spec_equal(revision_spec(change->from), revision_spec(change->to))) return false;
    }
    return secret_set_covers_pending(state, values, older->head->create_index);
}

/* Superseding another release would abort it as a side effect, and joining it would make each the
 * hostage of the other's failure. `listed` may be NULL. */
static bool check_holders(const struct state *state, GTree *values, GTree *users,
                          GHashTable *listed, struct fault *fault)
{
    g_autoptr(GHashTable) seen = g_hash_table_new(NULL, NULL);
    EACH_TREE_KEY (const char, name, users) {
        for (enum layer layer = 0; layer < LAYERS; layer++) {
            const struct change *change = state_change_in(state, layer, name);
            if (change == NULL || !g_hash_table_add(seen, change->rollout)) continue;
            const struct rollout *holder = change->rollout;
            if (listed != NULL && holds_any(holder, listed)) continue;
            if (takes_over(state, holder, values, users)) continue;
            fault_set(fault, FAULT_CONFLICT, "",
                      "cannot change the secrets of '%s' during rollout %s", name,
                      holder->head->id);
            return fault_advise(fault, ADVICE_END_ROLLOUT, holder->head->id, NULL);
        }
    }
    return true;
}

bool secrets_check_users(const struct state *state, GTree *values, const GPtrArray *plan,
                         struct fault *fault)
{
    g_autoptr(GTree) users = secrets_users_to_release(state, values);
    if (g_tree_nnodes(users) == 0) return true;
    g_autoptr(GHashTable) listed = g_hash_table_new(g_str_hash, g_str_equal);
    EACH_POINTER (const Brood__PlanStep, step, plan)
        g_hash_table_add(listed, step->name);
    return check_holders(state, values, users, listed, fault);
}

/* Whether the workload's release is of the request's values, and has not failed. */
static bool is_under_way(const struct state *state, const struct secrets_request *request,
                         GTree *values, const struct change *change)
{
    if (change == NULL) return false;
    const Brood__Rollout *head = change->rollout->head;
    if (head->kind != ROLLOUT_KIND(SECRETS) || head->n_failing > 0) return false;
    if (request->force && secrets_pending(state, head->create_index) != 0) return false;
    return secrets_match_rollout(state, values, head->create_index);
}

/* The number of the rollout that a repeated request has to wait for, or 0. */
static uint64_t find_repeated(const struct state *state, const struct secrets_request *request,
                              GTree *values)
{
    if (request->changes_spec) return 0;
    g_autoptr(GTree) names = users_of(state, values);
    if (g_tree_nnodes(values) == 0) g_tree_insert(names, g_strdup(request->name), NULL);
    EACH_TREE_KEY (const char, name, names) {
        const struct change *change = state_change_in(state, LAYER_RELEASE, name);
        if (is_under_way(state, request, values, change))
            return change->rollout->head->create_index;
    }
    return 0;
}

static bool check_not_in_doubt(const struct state *state, const char *name, struct fault *fault)
{
    g_autoptr(GPtrArray) children = workload_children(state, name);
    EACH_POINTER (const struct child_record, child, children)
        if (child_is_in_doubt(child))
            return fault_set(fault, FAULT_CONFLICT, "",
                             "the recovered spec of '%s' may be out of date: apply its current "
                             "manifest, with the new secrets",
                             child->name);
    return true;
}

bool secrets_check_request(const struct state *state, const struct secrets_request *request,
                           GTree *values, struct fault *fault)
{
    if (values == NULL || find_repeated(state, request, values) != 0) return true;
    g_autoptr(GTree) users = secrets_users_to_release(state, values);
    if (request->changes_spec) g_tree_insert(users, g_strdup(request->name), NULL);
    const struct change *replaced = NULL;
    EACH_TREE_KEY (const char, name, users) {
        if (!check_not_in_doubt(state, name, fault)) return false;
        if (replaced == NULL) replaced = state_change(state, name);
    }
    if (!check_holders(state, values, users, NULL, fault)) return false;
    return g_tree_nnodes(users) == 0 || check_rollout_capacity(state, replaced, fault);
}

uint64_t secrets_apply_request(struct state *state, const struct secrets_request *request,
                               GTree *values, struct rollout *draft)
{
    if (values == NULL) return 0;
    uint64_t earlier = find_repeated(state, request, values);
    if (earlier != 0) return earlier;
    g_autoptr(GTree) users = secrets_users_to_release(state, values);
    bool is_release = draft != NULL || g_tree_nnodes(users) > 0;
    secrets_store(state, values, NULL, 0, is_release);
    if (!is_release) return 0;
    if (draft == NULL) {
        const char *application = application_named_by(state, request->name);
        draft = rollout_draft(state, ROLLOUT_KIND(SECRETS), request->pace);
        draft->head->application = g_strdup(application);
        draft->head->message = g_strdup_printf("change secrets of '%s'", application);
        draft->head->by = g_strdup(request->by);
    }
    return rollout_of_secrets(state, draft, users, request->force);
}

/* --------------------------------------------------------------- PutSecrets */

static bool check_unused(const struct state *state, const Brood__SecretRecord *record,
                         struct fault *fault)
{
    g_autoptr(GTree) users = state_secret_users(state, secret_record_scope(record), record->name);
    EACH_TREE_KEY (const char, user, users) {
        const struct child_record *job = state_single_child(state, user);
        bool has_ended = job != NULL && spec_is_job(job->spec) && !job->spec->scheduled &&
                         job->node == NULL && !child_wants_to_run(job);
        if (has_ended && !state_workload(state, user)->deployed) continue;
        return fault_set(fault, FAULT_CONFLICT, "/secrets",
                         "the secret '%.64s' is in use: remove it from the spec of '%s' first, or "
                         "remove that workload",
                         record->name, user);
    }
    return true;
}

static bool refuse_unknown_application(const struct state *state, const char *name,
                                       struct fault *fault)
{
    if (state_child(state, name) != NULL) return state_no_workload(state, name, fault);
    return fault_set(fault, FAULT_NOT_FOUND, "",
                     "application '%s' not found; to set secrets before its first release, apply "
                     "the manifest {application: %s, children: []}",
                     name, name);
}

static struct secrets_request request_of(const Brood__PutSecrets *command)
{
    return (struct secrets_request){
        .name = command->name, .by = command->by, .force = command->force};
}

bool check_put_secrets(const struct state *state, const Brood__PutSecrets *command,
                       struct apply_result *result)
{
    struct fault *fault = &result->fault;
    struct secret_scope scope;
    if (!state_secret_scope(state, command->name, &scope))
        return refuse_unknown_application(state, command->name, fault);
    if (!author_check(command->by, fault)) return false;
    struct secrets_request request = request_of(command);
    if (!secrets_check_request(state, &request, result->secrets, fault)) return false;
    bool has_changes = secrets_have_changes(result->secrets);
    bool deletes = false;
    EACH_REPEATED (const Brood__SecretEntry, entry, command->spec, secrets) {
        const Brood__SecretRecord *stored = state_secret(state, scope, entry->key);
        if (entry->value->set && !entry->value->has_value && stored == NULL)
            return fault_set(fault, FAULT_INVALID, "/secrets", "the secret '%.64s' needs a value",
                             entry->key);
        if (entry->value->set || stored == NULL) continue;
        if (!check_unused(state, stored, fault)) return false;
        deletes = true;
    }
    result->plan = g_ptr_array_new_with_free_func(message_free);
    g_autoptr(GTree) users = users_of(state, result->secrets);
    EACH_TREE_KEY (const char, name, users) {
        if (!has_changes && !needs_release(state, name, false)) continue;
        Brood__PlanStep *step = plan_step_new(name, "update");
        describe_new_values(state, step);
        g_ptr_array_add(result->plan, step);
    }
    result->changed = has_changes || deletes || result->plan->len > 0;
    return true;
}

void apply_put_secrets(struct state *state, const Brood__PutSecrets *command,
                       struct apply_result *result)
{
    struct secret_scope scope;
    if (!check_put_secrets(state, command, result)) return;
    if (!state_secret_scope(state, command->name, &scope)) return;
    EACH_REPEATED (const Brood__SecretEntry, entry, command->spec, secrets) {
        const Brood__SecretRecord *stored = state_secret(state, scope, entry->key);
        if (entry->value->set || stored == NULL) continue;
        announce(state, stored, "secret_removed");
        g_tree_remove(state->secrets, stored);
    }
    struct secrets_request request = request_of(command);
    result->rollout = secrets_apply_request(state, &request, result->secrets, NULL);
}
