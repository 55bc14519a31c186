/* manifest.c — checks the manifests of a release as a whole, and applies them: supervisors,
 * services and children, their order. */
#include "lib/model/manifest/manifest.h"
#include "lib/base/little_endian.h"
#include "lib/base/message.h"
#include "lib/model/advice.h"
#include "lib/model/auth/secrets.h"
#include "lib/model/limits.h"
#include "lib/model/manifest/manifest_rollout.h"
#include "lib/model/spec/spec.h"
#include "lib/model/spec/spec_diff.h"
#include "raft_fsm/child/child_admission.h"
#include "raft_fsm/child/sibling_order.h"
#include "raft_fsm/child/spec_change.h"
#include "raft_fsm/commands/handlers.h"
#include "raft_fsm/commands/secrets.h"
#include "raft_fsm/rollout/engines.h"
#include "raft_fsm/rollout/rollout.h"
#include "raft_fsm/rollout/workload_changes.h"
#include "raft_fsm/store/host_claims.h"
#include "raft_fsm/store/removed_data.h"
#include "raft_fsm/store/worker_places.h"
#include "raft_fsm/store/workloads_internal.h"
#include <gnutls/crypto.h>
#include <string.h>

/* The context for checking a manifest. */
struct checking {
    const struct state *state;
    const Brood__ApplyManifest *command;
    struct apply_result *result;
    GHashTable *rules;   /* name → Brood__EntryRule */
    GHashTable *named;   /* its entries, the children that they adopt, and what it prunes */
    GHashTable *joining; /* application → how many children it gains */
    GHashTable *leaving; /* application → how many it loses */
    const Brood__ApplyManifest__Part *part; /* whose omissions are being searched */
    const char *emptied; /* an application that is pruned without the necessary confirmation */
    size_t new_children, new_services;
    size_t pruned_replicas; /* other than workers */
};

static int32_t count_of(const struct checking *checking, const char *name)
{
    return entry_count(checking->state, g_hash_table_lookup(checking->rules, name));
}

/* ------------------------------------------------------------------ entries */

/* Otherwise two manifests with the same name in them would keep taking it over and pruning it. */
static bool may_take(const struct checking *checking, const char *name,
                     const Brood__ChildSpec *spec)
{
    const Brood__EntryRule *rule = g_hash_table_lookup(checking->rules, spec->name);
    return (rule != NULL && rule->adopt) ||
           check_stays_in_application(checking->state, name, spec->application, "/children",
                                      &checking->result->fault);
}

/* Checks the entry's policy together with the options of the release. `old` may be NULL. */
static bool check_policy(const struct checking *checking, const struct workload *old,
                         const Brood__ChildSpec *spec)
{
    const Brood__EntryRule *rule = g_hash_table_lookup(checking->rules, spec->name);
    message_autofree Brood__UpdatePolicy *update =
        update_policy_merge(rule != NULL ? rule->update : NULL, checking->command->update);
    Brood__Release release = BROOD__RELEASE__INIT;
    release.update = update;
    if (checking->command->update != NULL && !release_check(&release, &checking->result->fault))
        return false;
    if (old == NULL || update == NULL || update->canary == 0) return true;
    /* A canary takes the place of one instance, which is impossible if all get new names. */
    if (!count_renames_children(old->wanted->count, count_of(checking, spec->name))) return true;
    g_autoptr(GPtrArray) children = workload_children(checking->state, spec->name);
    EACH_POINTER (const struct child_record, child, children) {
        if (child->desired != BROOD__DESIRED__DESIRED_RUNNING) continue;
        return fault_set(&checking->result->fault, FAULT_CONFLICT, "/children",
                         "this change of 'count' replaces every instance of '%s', so it cannot "
                         "have a canary; change 'count' in a separate release with 'canary: 0'",
                         spec->name);
    }
    return true;
}

static bool check_entry(const struct checking *checking, const Brood__ChildSpec *spec)
{
    const struct state *state = checking->state;
    struct fault *fault = &checking->result->fault;
    const struct workload *old = state_workload(state, spec->name);
    if (!g_hash_table_add(checking->named, spec->name))
        return fault_set(fault, FAULT_INVALID, "/children", "duplicate name");
    if (!check_condition(checking->command->condition, old != NULL ? old->modify_index : 0, fault))
        return false;
    if (!check_not_managed(state_child(state, spec->name), "/children", fault)) return false;
    if (!may_take(checking, spec->name, spec)) return false;
    if (!check_image_can_run(state, spec, "/children", fault)) return false;
    if (!checking->result->is_preview &&
        !check_blobs_exist(state, spec, checking->command, "/children", fault))
        return false;
    int32_t count = count_of(checking, spec->name);
    if (!removed_data_check(state, spec, count, "/children", fault)) return false;
    if (old == NULL && !check_name_free(state, spec->name, "/children", fault)) return false;
    return workload_check_keeps_data(state, spec->name, count, "/children", fault) &&
           check_policy(checking, old, spec);
}

/* Adds to the count of an application in `joining` or `leaving`. */
static void add_count(GHashTable *counts, char *application, size_t count)
{
    count += GPOINTER_TO_SIZE(g_hash_table_lookup(counts, application));
    g_hash_table_insert(counts, application, GSIZE_TO_POINTER(count));
}

/* Replicas share the secrets of their service, so a child's own would be lost. */
static bool check_adoption(struct checking *checking, const struct child_record *child,
                           const Brood__ChildSpec *spec)
{
    g_hash_table_add(checking->named, child->name);
    message_autofree Brood__ChildSpec *own = spec_unpack(child->spec);
    for (size_t i = 0; i < own->n_secrets; i++)
        if (secrets_find(spec, own->secrets[i]->key) == NULL)
            return fault_set(&checking->result->fault, FAULT_CONFLICT, "/children",
                             "the child '%s' would become a replica of '%s' and lose its secret "
                             "'%s': give that secret to the service, or remove it from the "
                             "child",
                             child->name, spec->name, own->secrets[i]->key);
    return may_take(checking, child->name, spec);
}

static void add_change(Brood__PlanStep *step, const char *field)
{
    MESSAGE_APPEND(step, changes, g_strdup(field));
}

static void describe_spec(const struct workload *old, const struct spec *spec,
                          Brood__PlanStep *step)
{
    if (spec_equal(old->wanted->spec, spec)) return;
    message_autofree Brood__ChildSpec *before = spec_unpack(old->wanted->spec);
    message_autofree Brood__ChildSpec *after = spec_unpack(spec);
    const char *field;
    for (unsigned at = 0; (field = spec_next_change(before, after, &at)) != NULL;)
        add_change(step, field);
    plan_step_set_specs(step, old->wanted->spec, spec, old->wanted->count == COUNT_ON_DEMAND);
    if (!step->service) return; /* its child has this spec already */
    step->restarts = !old->stopped && spec_needs_restart(before, after);
    if (!step->restarts && spec_needs_reload(before, after)) MESSAGE_SET(step, reloads, true);
}

/* Adds what differs between a workload and its entry. */
static void describe_update(const struct checking *checking, const struct workload *old,
                            const struct spec *spec, Brood__PlanStep *step)
{
    const Brood__EntryRule *rule = g_hash_table_lookup(checking->rules, old->name);
    int32_t count = entry_count(checking->state, rule);
    bool renames = (count == COUNT_SINGLE) != (old->wanted->count == COUNT_SINGLE);
    if (renames) { /* all of its instances are replaced */
        g_autoptr(GPtrArray) present = workload_children(checking->state, old->name);
        MESSAGE_SET(step, previous_count, present->len);
        step->restarts = present->len > 0;
        string_set(&step->action, "update");
    } else if (spec != NULL) {
        describe_spec(old, spec, step);
    }
    if (old->wanted->count != count) add_change(step, "count");
    if (!revision_has_update(old->wanted, rule != NULL ? rule->update : NULL))
        add_change(step, "update");
    if (!old->wanted->rule->keep_count != !(rule != NULL && rule->keep_count))
        add_change(step, "keep_count");
}

/* Checks the names of a service's replicas, and counts them. */
static bool plan_service(struct checking *checking, const Brood__ChildSpec *message,
                         const struct spec *spec, struct replica_plan *replicas)
{
    int32_t count = count_of(checking, message->name);
    g_autoptr(GPtrArray) adopted = g_ptr_array_new();
    replicas->adopted = count != COUNT_PER_NODE ? adopted : NULL;
    bool fits = plan_replicas(checking->state, spec, count, replicas, &checking->result->fault);
    for (guint i = 0; fits && i < adopted->len; i++)
        fits = check_adoption(checking, adopted->pdata[i], message);
    replicas->adopted = NULL;
    checking->new_services += state_service(checking->state, message->name) == NULL;
    return fits;
}

/* Completes the step of an entry. That of a single workload has the effects on its child already.
 */
static bool plan_entry(struct checking *checking, const Brood__ChildSpec *message,
                       Brood__PlanStep *step)
{
    const struct state *state = checking->state;
    const struct workload *old = state_workload(state, message->name);
    struct replica_plan replicas = {.field = "/children"};
    g_autoptr(spec_scope) spec = NULL;
    if (step->service) {
        spec = spec_new(message);
        if (!plan_service(checking, message, spec, &replicas)) return false;
    } else {
        const struct child_record *child = state_child(state, message->name);
        replicas.missing = child == NULL;
        replicas.joining =
            child == NULL || strcmp(child->spec->application, message->application) != 0;
        if (strcmp(step->action, "none") == 0) spec = spec_ref(child->spec);
    }
    add_count(checking->joining, message->application, replicas.joining);
    checking->new_children += replicas.missing;
    if (old == NULL) string_set(&step->action, "create");
    else describe_update(checking, old, spec, step);
    if (step->service || workload_has_replicas(state, message->name)) {
        g_autoptr(GPtrArray) present = workload_children(state, message->name);
        if (step->service) MESSAGE_SET(step, count, replicas.wanted);
        MESSAGE_SET(step, previous_count, present->len);
        if (old == NULL) return true;
        bool was_service = old->wanted->count != COUNT_SINGLE;
        if (step->service && was_service) {
            add_count(checking->leaving, old->wanted->spec->application,
                      present->len - replicas.kept);
            step->restarts =
                replicas.outdated > 0 && (step->restarts || spec_equal(old->wanted->spec, spec));
        }
        bool is_uneven = replicas.outdated > 0 || replicas.kept != replicas.wanted ||
                         replicas.kept != present->len;
        if (step->n_changes == 0 && is_uneven) add_change(step, "replicas");
    }
    if (step->n_changes > 0 && strcmp(step->action, "none") == 0)
        string_set(&step->action, "update");
    return true;
}

/* One step for each entry, in their order. The children are planned together. */
static bool plan_entries(struct checking *checking)
{
    const Brood__ApplyManifest *command = checking->command;
    EACH_REPEATED (const Brood__ChildSpec, spec, command, children)
        if (!check_entry(checking, spec)) return false;
    if (!check_targets(checking->state, command->children, command->n_children, "/children",
                       &checking->result->fault))
        return false;
    plan_puts(checking->state, command->children, command->n_children, checking->result->plan);
    g_autofree bool *is_on_demand = g_new(bool, command->n_children);
    for (size_t i = 0; i < command->n_children; i++) {
        const Brood__ChildSpec *spec = command->children[i];
        is_on_demand[i] = count_of(checking, spec->name) == COUNT_ON_DEMAND;
        Brood__PlanStep *step = checking->result->plan->pdata[i];
        if (!plan_entry(checking, spec, step)) return false;
        if (strcmp(step->action, "none") != 0)
            plan_step_add_data(checking->state, step, spec->application,
                               count_of(checking, spec->name));
    }
    plan_add_warnings(checking->state, command->children, command->n_children, is_on_demand,
                      checking->named, checking->result->plan);
    return true;
}

static bool is_stopped(const struct state *state, const char *name)
{
    g_autoptr(GPtrArray) children = workload_children(state, name);
    EACH_POINTER (const struct child_record, child, children) {
        if (child->desired == BROOD__DESIRED__DESIRED_RUNNING ||
            child->state == BROOD__CHILD_STATE__COMPLETED)
            return false;
    }
    return children->len > 0;
}

/* Rejects an entry that follows a stopped one: the rollout would wait until its deadline. */
static bool check_predecessors(const struct checking *checking)
{
    for (size_t i = 0; i < checking->command->n_children; i++) {
        const Brood__PlanStep *step = checking->result->plan->pdata[i];
        const Brood__EntryRule *rule = g_hash_table_lookup(checking->rules, step->name);
        for (size_t j = 0; rule != NULL && j < rule->n_after; j++) {
            const char *other = rule->after[j]->name;
            if (strcmp(step->action, "none") != 0 && is_stopped(checking->state, other))
                return fault_set(&checking->result->fault, FAULT_CONFLICT, "/children",
                                 "'%s' must be deployed after '%s', which is stopped: start or "
                                 "remove '%s' first",
                                 step->name, other, other);
        }
    }
    return true;
}

/* ------------------------------------------------------------------ pruning */

/* A job without a schedule is never pruned: its record is what keeps it from running again. */
static bool may_prune(const struct spec *spec)
{
    return spec->restart != BROOD__RESTART_POLICY__TEMPORARY || spec->scheduled;
}

static bool prunes_too_much(const struct checking *checking)
{
    return checking->result->plan->len - checking->command->n_children > LIMIT_RELEASE_ENTRIES ||
           checking->pruned_replicas > LIMIT_RELEASE_CHILDREN;
}

/* An omitted object is deleted with `prune`, and otherwise reported. Returns false at the limit. */
static bool record_omitted(struct checking *checking, const struct workload *service)
{
    const char *name = service->name;
    const struct spec *spec = service->wanted->spec;
    struct apply_result *result = checking->result;
    if (!may_prune(spec)) return true;
    if (!g_hash_table_add(checking->named, (char *)name)) return true;
    if (!checking->part->prune) {
        g_ptr_array_add(result->left_over, g_strdup(name));
        return result->left_over->len < LIMIT_MANIFEST_CHILDREN;
    }
    if (!checking->part->allow_empty &&
        !g_hash_table_contains(checking->joining, spec->application))
        checking->emptied = spec->application;
    Brood__PlanStep *step = plan_step_new(name, "delete");
    size_t leaving = 1;
    if (spec->service != NULL) {
        MESSAGE_SET(step, service, true);
        MESSAGE_SET(step, count, 0);
        MESSAGE_SET(step, previous_count, state_service_counts(checking->state, service).replicas);
        leaving = step->previous_count;
        if (service->wanted->count != COUNT_ON_DEMAND)
            checking->pruned_replicas += step->previous_count;
        else leaving -= MIN(leaving, worker_places_waiting(service_places(checking->state, name)));
    }
    plan_step_add_data(checking->state, step, NULL, 0);
    add_count(checking->leaving, spec->application, leaving);
    g_ptr_array_add(result->plan, step);
    return !prunes_too_much(checking);
}

/* Searches the applications of the manifests that prune, or those of the others. */
static void find_omitted(struct checking *checking, bool prune)
{
    g_autoptr(GHashTable) searched = g_hash_table_new(g_str_hash, g_str_equal);
    EACH_REPEATED (const Brood__ApplyManifest__Part, part, checking->command, parts) {
        char *name = part->application;
        if ((part->prune != 0) != prune || name == NULL) continue;
        if (!application_is_named(name) || !g_hash_table_add(searched, name)) continue;
        checking->part = part;
        EACH_WORKLOAD (workload, walk_workloads_of(checking->state, name, NULL))
            if (!record_omitted(checking, workload)) return;
    }
}

/* An application without any entry suggests a forgotten file or a wrong variable. */
static bool plan_pruning(struct checking *checking)
{
    struct fault *fault = &checking->result->fault;
    find_omitted(checking, true);
    if (prunes_too_much(checking)) {
        fault_set(fault, FAULT_LIMIT, "/prune",
                  "'prune' would exceed the limit of %d workloads or %d replicas",
                  LIMIT_RELEASE_ENTRIES, LIMIT_RELEASE_CHILDREN);
        return fault_advise(fault, ADVICE_REMOVE_SOME, NULL, NULL);
    }
    find_omitted(checking, false);
    if (checking->emptied == NULL) return true;
    fault_set(fault, FAULT_CONFLICT, "/prune",
              "'prune' would empty the application '%s', because the release lists nothing for it",
              checking->emptied);
    return fault_advise(fault, ADVICE_ALLOW_EMPTY, NULL, NULL);
}

/* State directory → the name of the bound child or service that has it and is pruned. */
static GHashTable *pruned_state_directories(const struct checking *checking)
{
    GHashTable *pruned = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    const GPtrArray *plan = checking->result->plan;
    for (size_t i = checking->command->n_children; i < plan->len; i++) {
        const Brood__PlanStep *step = plan->pdata[i];
        const struct workload *old = state_workload(checking->state, step->name);
        if (old == NULL || !old->wanted->spec->bound) continue;
        message_autofree Brood__ChildSpec *spec = spec_unpack(old->wanted->spec);
        for (size_t j = 0; j < spec->n_directories; j++)
            if (directory_is_local_state(spec->directories[j]))
                g_hash_table_insert(pruned, g_strdup(spec->directories[j]->path), step->name);
    }
    return pruned;
}

/* A new daemon with the state directory of a pruned one has been renamed. Pruning comes last, so
 * both would write to that directory. */
static bool check_renames(const struct checking *checking)
{
    g_autoptr(GHashTable) pruned = pruned_state_directories(checking);
    for (size_t i = 0; i < checking->command->n_children; i++) {
        const Brood__ChildSpec *spec = checking->command->children[i];
        const Brood__PlanStep *step = checking->result->plan->pdata[i];
        if (spec->restart == BROOD__RESTART_POLICY__TEMPORARY) continue;
        for (size_t j = 0; j < spec->n_directories && strcmp(step->action, "create") == 0; j++) {
            const Brood__Directory *directory = spec->directories[j];
            const char *old = g_hash_table_lookup(pruned, directory->path);
            if (old == NULL || directory->type != BROOD__DIRECTORY__TYPE__STATE) continue;
            fault_set(&checking->result->fault, FAULT_CONFLICT, "/prune",
                      "'%s' would start while '%s' still uses the state directory '%.64s'",
                      spec->name, old, directory->path);
            return fault_advise(&checking->result->fault, ADVICE_REMOVE_KEEPING_DATA, old, NULL);
        }
    }
    return true;
}

/* --------------------------------------------------------------- supervisor */

/* The first manifest that names the supervisor, or NULL. Any others have the same settings. */
static const Brood__ApplyManifest__Part *part_naming(const Brood__ApplyManifest *command,
                                                     const char *application)
{
    for (size_t i = 0; application != NULL && i < command->n_parts; i++)
        if (g_strcmp0(command->parts[i]->application, application) == 0) return command->parts[i];
    return NULL;
}

/* The release's PutSupervisor for a name; its spec is NULL if there is none. A manifest that names
 * a supervisor without settings creates it, or resets what an earlier manifest set; that spec is
 * built in `plain`. Settings made by a PUT stay. */
static Brood__PutSupervisor supervisor_to_put(const struct state *state,
                                              const Brood__ApplyManifest *command, const char *name,
                                              Brood__ApplicationSettings *plain)
{
    const Brood__ApplyManifest__Part *part = part_naming(command, name);
    Brood__PutSupervisor put = BROOD__PUT_SUPERVISOR__INIT;
    MESSAGE_SET(&put, by_manifest, true);
    put.spec = part != NULL ? part->supervisor_spec : NULL;
    if (put.spec != NULL || part == NULL) return put;
    const struct supervisor_record *there = state_supervisor(state, name);
    if (there != NULL && !there->by_manifest) return put;
    brood__application_settings__init(plain);
    plain->name = part->application;
    put.spec = plain;
    return put;
}

/* Checks against the settings that the supervisor will have once the release is applied. */
static bool check_free_capacity(const struct checking *checking, const char *application)
{
    Brood__ApplicationSettings plain;
    struct capacity_request room = {
        .application = application,
        .spec = supervisor_to_put(checking->state, checking->command, application, &plain).spec,
        .joining = GPOINTER_TO_SIZE(g_hash_table_lookup(checking->joining, application)),
        .leaving = GPOINTER_TO_SIZE(g_hash_table_lookup(checking->leaving, application)),
        .field = "/children"};
    return check_supervisor_capacity(checking->state, &room, &checking->result->fault);
}

static bool plan_supervisors(const struct state *state, const Brood__ApplyManifest *command,
                             struct apply_result *result)
{
    size_t count = (size_t)g_tree_nnodes(state->supervisors);
    result->supervisors = g_ptr_array_new_with_free_func(message_free);
    for (size_t i = 0; i < command->n_parts; i++) {
        const char *name = command->parts[i]->application;
        if (part_naming(command, name) != command->parts[i]) continue;
        Brood__ApplicationSettings plain;
        Brood__PutSupervisor put = supervisor_to_put(state, command, name, &plain);
        if (put.spec != NULL && g_strcmp0(put.spec->name, name) != 0)
            return fault_set(&result->fault, FAULT_INVALID, "/application",
                             "the settings are those of another application");
        struct apply_result inner = {0};
        bool fits = true;
        if (put.spec != NULL) fits = check_put_supervisor(state, &put, &inner);
        if (inner.created) count += 1;
        if (fits && inner.created && count > LIMIT_SUPERVISORS)
            fits = fault_set(&inner.fault, FAULT_LIMIT, "",
                             "the cluster would exceed the limit of %d applications",
                             LIMIT_SUPERVISORS);
        Brood__ApplicationStep *step = message_new(&brood__application_step__descriptor);
        step->name = g_strdup(name);
        if (inner.created) step->action = g_strdup("create");
        else step->action = g_strdup(inner.changed ? "update" : "none");
        g_ptr_array_add(result->supervisors, step);
        if (!fits)
            fault_set(&result->fault, inner.fault.code, "/application", "%s", inner.fault.detail);
        apply_result_clear(&inner);
        if (!fits) return false;
    }
    return true;
}

static bool check_application_names(const struct state *state, const Brood__ApplyManifest *command,
                                    struct fault *fault)
{
    g_autoptr(GHashTable) created = g_hash_table_new(g_str_hash, g_str_equal);
    EACH_REPEATED (const Brood__ApplyManifest__Part, part, command, parts)
        if (part->application != NULL && state_supervisor(state, part->application) == NULL)
            g_hash_table_add(created, part->application);
    /* A workload that has the name of a new application is either moved into it, or refused. */
    EACH_REPEATED (const Brood__ChildSpec, spec, command, children) {
        bool is_created = g_hash_table_remove(created, spec->name);
        if (!check_workload_name(state, spec->name, spec->application, is_created, "/children",
                                 fault))
            return false;
    }
    EACH_REPEATED (const Brood__ApplyManifest__Part, part, command, parts) {
        if (part->application != NULL && g_hash_table_contains(created, part->application) &&
            !check_application_name(state, part->application, "/application", fault))
            return false;
    }
    return true;
}

/* Most entries have the supervisor of the one before them, which need not be checked again. */
static bool repeats_supervisor(const Brood__ApplyManifest *command, size_t i)
{
    return i > 0 &&
           strcmp(command->children[i]->application, command->children[i - 1]->application) == 0;
}

/* In the order of the entries, not of the hash, so that every server finds the same fault first. */
static bool check_capacities(const struct checking *checking)
{
    const struct state *state = checking->state;
    const Brood__ApplyManifest *command = checking->command;
    struct fault *fault = &checking->result->fault;
    const struct change *replaced = NULL;
    for (size_t i = 0; i < command->n_children; i++) {
        if (replaced == NULL) replaced = state_change(state, command->children[i]->name);
        if (!repeats_supervisor(command, i) &&
            !check_free_capacity(checking, command->children[i]->application))
            return false;
    }
    if (checking->new_services > 0 &&
        state_service_count(state) + checking->new_services > LIMIT_SERVICES)
        return fault_set(fault, FAULT_LIMIT, "/children",
                         "the cluster would exceed the limit of %d services", LIMIT_SERVICES);
    return check_cluster_capacity(state, checking->new_children, "/children", fault) &&
           check_rollout_capacity(state, replaced, fault);
}

/* -------------------------------------------------------------------- order */

/* The names of the manifest's children whose supervisor has an order, for g_strfreev; or NULL if
 * there are none. Adds each to `siblings`, unless that is NULL. */
static char **ordered_children(const struct state *state, const Brood__ApplyManifest *command,
                               GArray *siblings)
{
    g_autoptr(GHashTable) rules = manifest_rules_by_name(command->rules, command->n_rules);
    GPtrArray *names = g_ptr_array_new();
    bool is_ordered = false;
    for (size_t i = 0; i < command->n_children; i++) {
        const Brood__ChildSpec *spec = command->children[i];
        if (!repeats_supervisor(command, i)) {
            const struct supervisor_record *supervisor = state_supervisor(state, spec->application);
            is_ordered = supervisor != NULL && supervisor_is_ordered(supervisor);
        }
        const Brood__EntryRule *rule = g_hash_table_lookup(rules, spec->name);
        if (!is_ordered) continue;
        int32_t count = spec->service == NULL ? 1 : entry_count(state, rule);
        for (int32_t j = 0; j < count; j++) {
            char *name = spec->service != NULL ? replica_name(spec->name, (uint32_t)j)
                                               : g_strdup(spec->name);
            struct sibling sibling = {state_child(state, name), spec->application, names->len};
            if (siblings != NULL) g_array_append_val(siblings, sibling);
            g_ptr_array_add(names, name);
        }
    }
    if (names->len > 0) g_ptr_array_add(names, NULL);
    return (char **)g_ptr_array_free(names, names->len == 0);
}

/* Whether the supervisor has an order once the manifest is applied. */
static bool will_be_ordered(const struct checking *checking, const char *name)
{
    Brood__ApplicationSettings plain;
    const Brood__ApplicationSettings *put =
        supervisor_to_put(checking->state, checking->command, name, &plain).spec;
    if (put != NULL) return put->strategy != BROOD__APPLICATION_SETTINGS__STRATEGY__ONE_FOR_ONE;
    const struct supervisor_record *supervisor = state_supervisor(checking->state, name);
    return supervisor != NULL && supervisor_is_ordered(supervisor);
}

/* A bound sidecar that starts before its target would wait for it in vain: see sidecar_is_tied.
 */
static bool check_bound_sidecars(const struct checking *checking)
{
    const Brood__ApplyManifest *command = checking->command;
    for (size_t i = 0; i < command->n_children; i++) {
        const Brood__ChildSpec *spec = command->children[i];
        const char *target = spec->placement != NULL ? spec->placement->same_node_as : NULL;
        if (target == NULL || !spec_is_bound(spec) || !will_be_ordered(checking, spec->application))
            continue;
        for (size_t j = i + 1; j < command->n_children; j++) {
            const Brood__ChildSpec *later = command->children[j];
            bool is_target = later->service != NULL ? replica_index(later->name, target) >= 0
                                                    : strcmp(later->name, target) == 0;
            if (is_target && strcmp(later->application, spec->application) == 0)
                return fault_set(&checking->result->fault, FAULT_CONFLICT, "/children",
                                 "'%s' is bound to its data and must run on the same node as '%s', "
                                 "so it cannot start before that child: list it after '%s'",
                                 spec->name, target, later->name);
        }
    }
    return true;
}

/* A new order of its children counts as an update of a supervisor. Sets `changed` if there is one.
 */
static void plan_order(const struct state *state, const Brood__ApplyManifest *command,
                       struct apply_result *result)
{
    g_autoptr(GArray) all = g_array_new(FALSE, FALSE, sizeof(struct sibling));
    g_strfreev(ordered_children(state, command, all));
    result->changed = !siblings_are_in_order(all);
    for (guint i = 0; result->changed && i < result->supervisors->len; i++) {
        Brood__ApplicationStep *step = result->supervisors->pdata[i];
        g_autoptr(GArray) own = g_array_new(FALSE, FALSE, sizeof(struct sibling));
        for (guint j = 0; j < all->len; j++)
            if (strcmp(g_array_index(all, struct sibling, j).application, step->name) == 0)
                g_array_append_val(own, g_array_index(all, struct sibling, j));
        if (!siblings_are_in_order(own)) string_set(&step->action, "update");
    }
}

/* ------------------------------------------------------------------ plan id */

static void sum_text(gnutls_hash_hd_t sum, const char *text)
{
    gnutls_hash(sum, text, strlen(text) + 1);
}

static void sum_number(gnutls_hash_hd_t sum, uint64_t number)
{
    uint8_t bytes[8];
    little_endian_put(bytes, number, sizeof bytes);
    gnutls_hash(sum, bytes, sizeof bytes);
}

static void sum_message(gnutls_hash_hd_t sum, const ProtobufCMessage *message)
{
    size_t size;
    g_autofree uint8_t *packed = message_pack(message, &size);
    sum_number(sum, size);
    gnutls_hash(sum, packed, size);
}

/* Adds the existing object that the step would change. */
static void sum_step(gnutls_hash_hd_t sum, const struct state *state, const Brood__PlanStep *step)
{
    const struct workload *old = state_workload(state, step->name);
    const struct step *pending = state_step(state, step->name);
    bool waits = pending != NULL && pending->state == STEP(WAITING);
    sum_text(sum, step->name);
    sum_text(sum, step->action);
    for (size_t i = 0; i < step->n_changes; i++)
        sum_text(sum, step->changes[i]);
    sum_number(sum, waits ? pending->change->rollout->head->create_index : 0);
    if (old == NULL) return;
    sum_number(sum, old->create_index);
    sum_number(sum, old->spec_index);
    sum_number(sum, (uint64_t)old->wanted->count);
}

/* The id covers what the manifest requests and what it would replace. It covers nothing else, so
 * another team's release does not invalidate it. */
static uint64_t plan_id_of(const struct state *state, const Brood__ApplyManifest *command,
                           const struct apply_result *result)
{
    gnutls_hash_hd_t sum; /* several times faster than GChecksum */
    if (gnutls_hash_init(&sum, GNUTLS_DIG_SHA256) < 0) g_error("cannot compute a SHA-256 digest");
    if (command->update != NULL) sum_message(sum, &command->update->base);
    sum_number(sum, command->has_stable_ms ? (uint64_t)command->stable_ms : UINT64_MAX);
    sum_number(sum, command->force != 0);
    for (size_t i = 0; i < command->n_rules; i++)
        sum_message(sum, &command->rules[i]->base);
    for (size_t i = 0; i < command->n_parts; i++)
        if (command->parts[i]->supervisor_spec != NULL)
            sum_message(sum, &command->parts[i]->supervisor_spec->base);
    for (guint i = 0; i < result->supervisors->len; i++)
        sum_message(sum, result->supervisors->pdata[i]);
    for (guint i = 0; i < result->plan->len; i++) {
        const Brood__PlanStep *step = result->plan->pdata[i];
        sum_step(sum, state, step);
        if (i < command->n_children && strcmp(step->action, "none") != 0)
            sum_message(sum, &command->children[i]->base);
    }
    uint8_t digest[32];
    gnutls_hash_deinit(sum, digest);
    return little_endian_get(digest, 8);
}

/* ---------------------------------------------------------------- all of it */

/* A program that connects lazily starts with any password, so only the job that it awaits can
 * reject a wrong one. Other jobs keep their result: their work may not be safe to repeat. */
static void plan_repeated_jobs(const struct state *state, const Brood__ApplyManifest *command,
                               const struct apply_result *result)
{
    g_autoptr(GHashTable) users = g_hash_table_new(g_str_hash, g_str_equal);
    for (size_t i = 0; i < command->n_children; i++)
        if (secrets_change_spec(state, result->secrets, command->children[i]))
            g_hash_table_insert(users, command->children[i]->name, result->plan->pdata[i]);
    EACH_REPEATED (const Brood__EntryRule, rule, command, rules) {
        EACH_REPEATED (const Brood__EntryRule__After, after, rule, after) {
            Brood__PlanStep *job = g_hash_table_lookup(users, after->name);
            if (job != NULL && after->completed && g_hash_table_contains(users, rule->name))
                job->restarts = true;
        }
    }
}

/* Sets `changed` and `plan_id`. */
static bool check_plan(const struct state *state, const Brood__ApplyManifest *command,
                       struct apply_result *result)
{
    uint64_t id = plan_id_of(state, command, result);
    if (command->has_if_plan && command->if_plan != id)
        return fault_set(&result->fault, FAULT_PRECONDITION, "/if_plan",
                         "the plan has changed since it was reviewed: the manifest, the options "
                         "or the current specs are different");
    result->plan_id = id;
    /* The id does not cover values: a reviewer cannot see them, and it could be used to test
     * guesses. */
    secrets_describe(state, command->children, command->n_children, result);
    plan_repeated_jobs(state, command, result);
    EACH_POINTER (const Brood__ApplicationStep, step, result->supervisors)
        result->changed |= strcmp(step->action, "none") != 0;
    EACH_POINTER (const Brood__PlanStep, step, result->plan)
        result->changed |= strcmp(step->action, "none") != 0;
    return true;
}

/* A log entry need not come from manifest_from_json. */
static bool check_form(const struct checking *checking)
{
    EACH_REPEATED (const Brood__ChildSpec, spec, checking->command, children) {
        const Brood__EntryRule *rule = g_hash_table_lookup(checking->rules, spec->name);
        bool is_counted = rule != NULL && rule->has_count;
        if (g_strcmp0(spec->service, is_counted ? spec->name : NULL) != 0)
            return fault_set(&checking->result->fault, FAULT_INVALID, "/children",
                             "'%s' must be a service if, and only if, it has a count", spec->name);
        if (is_counted && !count_is_valid(rule->count))
            return fault_set(&checking->result->fault, FAULT_INVALID, "/children",
                             "the count of '%s' is invalid", spec->name);
    }
    return true;
}

/* The caller of a preview cannot push files, so those of the manifest need not exist then. */
static bool check_cluster(const struct state *state, const Brood__Release *release,
                          struct fault *fault)
{
    const char *name = state_settings(state).name;
    if (release == NULL || release->cluster == NULL || g_strcmp0(release->cluster, name) == 0)
        return true;
    if (name == NULL)
        return fault_set(fault, FAULT_CONFLICT, "/cluster",
                         "the manifest is for the cluster '%s', but this cluster has no name",
                         release->cluster);
    return fault_set(fault, FAULT_CONFLICT, "/cluster",
                     "the manifest is for the cluster '%s', but this is '%s'", release->cluster,
                     name);
}

bool check_release_size(const struct state *state, const Brood__ApplyManifest *command,
                        struct fault *fault)
{
    size_t bytes = 0;
    EACH_REPEATED (const Brood__ChildSpec, spec, command, children)
        bytes += brood__child_spec__get_packed_size(spec);
    if (bytes > LIMIT_RELEASE_MIB << 20)
        return fault_set(
            fault, FAULT_LIMIT, "/children",
            "the specs together exceed the limit of %u MiB; apply them in several releases",
            LIMIT_RELEASE_MIB);
    size_t nodes = state_node_count(state), children = command->n_children;
    EACH_REPEATED (const Brood__EntryRule, rule, command, rules) {
        int32_t count = entry_count(state, rule);
        size_t replicas = count == COUNT_PER_NODE ? nodes : (size_t)MAX(count, 0);
        if (replicas > 1) children += replicas - 1;
    }
    if (children <= LIMIT_RELEASE_CHILDREN) return true;
    return fault_set(
        fault, FAULT_LIMIT, "/children",
        "the release exceeds the limit of %d children, because a per-node service counts "
        "once for each node of the cluster; apply these services separately",
        LIMIT_RELEASE_CHILDREN);
}

bool check_apply_manifest(const struct state *state, const Brood__ApplyManifest *command,
                          struct apply_result *result)
{
    if (!check_cluster(state, command->release, &result->fault)) return false;
    if (command->has_if_index && command->if_index < state->specs_index) {
        return fault_set(&result->fault, FAULT_PRECONDITION, "",
                         "specs have changed since the requested index %" G_GUINT64_FORMAT
                         ": the last change was at index %" G_GUINT64_FORMAT,
                         command->if_index, state->specs_index);
    }
    if (!plan_supervisors(state, command, result)) return false;
    if (!check_application_names(state, command, &result->fault)) return false;
    if (!host_claims_check(state, command->children, command->n_children, "/children",
                           &result->fault))
        return false;
    result->plan = g_ptr_array_new_with_free_func(message_free);
    result->left_over = g_ptr_array_new_with_free_func(g_free);
    g_autoptr(GHashTable) rules = manifest_rules_by_name(command->rules, command->n_rules);
    g_autoptr(GHashTable) named = g_hash_table_new(g_str_hash, g_str_equal);
    g_autoptr(GHashTable) joining = g_hash_table_new(g_str_hash, g_str_equal);
    g_autoptr(GHashTable) leaving = g_hash_table_new(g_str_hash, g_str_equal);
    struct checking checking = {state, command, result, rules, named, joining, .leaving = leaving};
    if (!check_form(&checking)) return false;
    if (!check_release_size(state, command, &result->fault)) return false;
    if (!plan_entries(&checking)) return false;
    if (!check_predecessors(&checking)) return false;
    if (!plan_pruning(&checking)) return false;
    if (!check_renames(&checking)) return false;
    if (!check_capacities(&checking)) return false;
    if (!secrets_check_users(state, result->secrets, result->plan, &result->fault)) return false;
    if (!check_bound_sidecars(&checking)) return false;
    plan_order(state, command, result);
    if (!check_plan(state, command, result)) return false;
    plan_warn_of_superseded(state, command, result);
    return true;
}

static void put_supervisor(struct state *state, const Brood__ApplyManifest *command,
                           const Brood__ApplicationStep *step)
{
    Brood__ApplicationSettings plain;
    Brood__PutSupervisor put = supervisor_to_put(state, command, step->name, &plain);
    struct apply_result inner = {0};
    if (put.spec == NULL) return;
    apply_put_supervisor(state, &put, &inner);
    apply_result_clear(&inner);
}

void apply_apply_manifest(struct state *state, const Brood__ApplyManifest *command,
                          struct apply_result *result)
{
    if (command->n_pending_blobs > 0) {
        fault_set(&result->fault, FAULT_INVALID, "/pending_blobs",
                  "'pending_blobs' is only for a dry run");
        return;
    }
    if (!check_apply_manifest(state, command, result)) return;
    g_autoptr(GTree) users = secrets_users_to_release(state, result->secrets);
    secrets_store(state, result->secrets, command->children, command->n_children, true);
    struct manifest_plan plan = {.secret_users = users,
                                 .steps = result->plan,
                                 .has_changes = result->changed,
                                 .supervisors = result->supervisors};
    result->rollout = rollout_of_manifest(state, command, &plan);
    for (guint i = 0; i < result->supervisors->len; i++)
        put_supervisor(state, command, result->supervisors->pdata[i]);
    char **order = ordered_children(state, command, NULL);
    if (order != NULL) siblings_set_order(state, order);
    /* The rollout needs it for the children that it creates later. */
    if (result->rollout == state->index)
        rollout_edit(state, state_rollout(state, result->rollout))->order = order;
    else g_strfreev(order);
    engines_run_rollouts(state);
}
