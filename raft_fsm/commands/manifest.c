/* manifest.c — checks a manifest as a whole, and applies it: its supervisor, its children, their
 * order. */
#include "model/manifest/manifest.h"
#include "base/hash.h"
#include "base/little_endian.h"
#include "base/message.h"
#include "model/limits.h"
#include "model/spec/spec.h"
#include "raft_fsm/deployments/rollout.h"
#include <stdlib.h>
#include <string.h>

static bool is_surge_replica(const struct state *state, const char *name)
{
    const struct step *step = state_step(state, name);
    return step != NULL && strcmp(step->name, name) != 0;
}

/* The children that the manifest omits: deleted with `prune`, otherwise reported. */
struct prune {
    const struct state *state;
    const Brood__ApplyManifest *command;
    GHashTable *wanted;
    struct apply_result *result;
    size_t count; /* deleted from the manifest's own supervisor */
};

/* A temporary child is a job: it ends, and then its record expires. */
static bool may_prune(const struct prune *prune, const struct child_record *child)
{
    const Brood__Release *release = prune->command->release;
    if (g_strcmp0(child->spec->owner, release->owner) != 0 ||
        child->spec->restart == BROOD__RESTART_POLICY__TEMPORARY ||
        is_surge_replica(prune->state, child->name))
        return false;
    if (g_strcmp0(child->spec->supervisor, prune->command->supervisor) == 0) return true;
    for (size_t i = 0; i < release->n_keep_supervisors; i++)
        if (strcmp(release->keep_supervisors[i], "*") == 0 ||
            strcmp(release->keep_supervisors[i], child->spec->supervisor) == 0)
            return false;
    return true;
}

static bool visit_prune(const struct child_record *child, void *data)
{
    struct prune *prune = data;
    if (g_hash_table_contains(prune->wanted, child->name) || child->removing ||
        !may_prune(prune, child))
        return true;
    if (prune->command->prune) {
        g_ptr_array_add(prune->result->plan, plan_step_new(child->name, "delete"));
        g_hash_table_add(prune->wanted, child->name); /* once */
        prune->count += g_strcmp0(child->spec->supervisor, prune->command->supervisor) == 0;
        return true;
    }
    g_ptr_array_add(prune->result->left_over, g_strdup(child->name));
    return prune->result->left_over->len < LIMIT_MANIFEST_CHILDREN;
}

/* A manifest without a supervisor owns no other children. But a lower `count` leaves the higher
 * numbers behind, and those are reported. */
static void find_higher_numbers(const struct state *state, const Brood__ApplyManifest *command,
                                struct prune *prune)
{
    for (size_t i = 0; i < command->n_children; i++) {
        uint64_t number = 0;
        g_autofree char *stem = replica_stem(command->children[i]->name, &number);
        while (stem != NULL && prune->result->left_over->len < LIMIT_MANIFEST_CHILDREN) {
            g_autofree char *next = g_strdup_printf("%s%" G_GUINT64_FORMAT, stem, ++number);
            const struct child_record *child = state_child(state, next);
            if (child == NULL || g_hash_table_contains(prune->wanted, next) ||
                strcmp(child->spec->supervisor, command->children[i]->supervisor) != 0) {
                break;
            }
            visit_prune(child, prune);
        }
    }
}

/* Two manifests that name the same child would take it from each other in turn, and prune it. */
static bool check_owner(const struct child_record *old, const Brood__ChildSpec *spec, bool adopt,
                        struct apply_result *result)
{
    const char *owner = old->spec->owner;
    if (adopt || (owner != NULL && g_strcmp0(owner, spec->owner) == 0)) return true;
    if (owner != NULL) {
        return fault_set(
            &result->fault, FAULT_CONFLICT, "/children",
            "the child '%s' has the owner '%s': name that owner, or set adopt to take it over",
            old->name, owner);
    }
    if (strcmp(old->spec->supervisor, spec->supervisor) == 0) return true;
    return fault_set(&result->fault, FAULT_CONFLICT, "/children",
                     "the child '%s' belongs to the supervisor '%s', not to '%s': choose another "
                     "name, or set adopt to take it over",
                     old->name, old->spec->supervisor, spec->supervisor);
}

static bool check_children(const struct state *state, const Brood__ApplyManifest *command,
                           struct apply_result *result, GHashTable *joining)
{
    for (size_t i = 0; i < command->n_children; i++) {
        const Brood__ChildSpec *spec = command->children[i];
        const struct child_record *old = state_child(state, spec->name);
        if (is_surge_replica(state, spec->name))
            return fault_set(&result->fault, FAULT_CONFLICT, "/children",
                             "'%s' is the stand-in of a rollout", spec->name);
        if (old != NULL && !check_not_removing(old, "/children", &result->fault)) return false;
        if (old == NULL && !check_name_free(state, spec->name, "/children", result)) return false;
        if (!check_blobs_exist(state, spec, "/children", &result->fault)) return false;
        if (old != NULL && !check_owner(old, spec, command->adopt, result)) return false;
        if (old == NULL || strcmp(old->spec->supervisor, spec->supervisor) != 0) {
            size_t count = GPOINTER_TO_SIZE(g_hash_table_lookup(joining, spec->supervisor));
            g_hash_table_insert(joining, spec->supervisor, GSIZE_TO_POINTER(count + 1));
        }
    }
    plan_puts(state, command->children, command->n_children, result->plan);
    return true;
}

/* The manifest's PutSupervisor; its spec is NULL if there is none. A manifest that names a
 * supervisor without settings creates it, or resets what an earlier manifest set; that spec is
 * built in `plain`. Settings made by a PUT stay. */
static Brood__PutSupervisor supervisor_to_put(const struct state *state,
                                              const Brood__ApplyManifest *command,
                                              Brood__SupervisorSpec *plain)
{
    Brood__PutSupervisor put = BROOD__PUT_SUPERVISOR__INIT;
    MESSAGE_SET(&put, by_manifest, true);
    put.spec = command->supervisor_spec;
    if (put.spec != NULL || command->supervisor == NULL) return put;
    const struct supervisor_record *there = state_supervisor(state, command->supervisor);
    if (there != NULL && !there->by_manifest) return put;
    brood__supervisor_spec__init(plain);
    plain->name = command->supervisor;
    put.spec = plain;
    return put;
}

/* Against the settings that the supervisor has once the manifest is applied. */
static bool check_room(const struct state *state, const Brood__ApplyManifest *command,
                       const char *supervisor, size_t joining, size_t pruned, struct fault *fault)
{
    bool named = g_strcmp0(command->supervisor, supervisor) == 0;
    struct room_request room = {.supervisor = supervisor,
                                .joining = joining,
                                .leaving = named ? pruned : 0,
                                .field = "/children"};
    Brood__SupervisorSpec plain;
    const Brood__SupervisorSpec *spec = supervisor_to_put(state, command, &plain).spec;
    if (spec != NULL && strcmp(spec->name, supervisor) == 0) room.spec = spec;
    return check_supervisor_room(state, &room, fault);
}

static bool check_its_supervisor(const struct state *state, const Brood__ApplyManifest *command,
                                 struct apply_result *result)
{
    Brood__SupervisorSpec plain;
    Brood__PutSupervisor put = supervisor_to_put(state, command, &plain);
    struct apply_result inner = {0};
    bool fits = put.spec == NULL || check_put_supervisor(state, &put, &inner);
    result->supervisor_action = inner.created ? "create" : inner.changed ? "update" : "none";
    if (!fits) {
        result->fault = inner.fault;
        g_strlcpy(result->fault.field, "/supervisor", sizeof result->fault.field);
    }
    apply_result_clear(&inner);
    return fits;
}

/* ------------------------------------------------------------------ order */

/* A child, and its position in the manifest. */
struct rank {
    const struct child_record *child; /* NULL: not created yet, so it sorts last */
    const char *supervisor;
    size_t position;
};

static int compare_ranks(const void *a, const void *b)
{
    const struct rank *left = a, *right = b;
    int supervisors = strcmp(left->supervisor, right->supervisor);
    if (supervisors != 0) return supervisors;
    if (left->child != NULL && right->child != NULL)
        return child_compare_order(left->child, right->child);
    if ((left->child == NULL) != (right->child == NULL)) return left->child == NULL ? 1 : -1;
    return left->position < right->position ? -1 : 1;
}

static int compare_positions(const void *a, const void *b)
{
    const struct rank *left = a, *right = b;
    int supervisors = strcmp(left->supervisor, right->supervisor);
    return supervisors != 0 ? supervisors : left->position < right->position ? -1 : 1;
}

/* The manifest's children permute their existing places among their siblings: `given[i]` gets the
 * place of `had[i]`. Both are for g_free. */
static void share_places(const struct state *state, const Brood__ApplyManifest *command,
                         struct rank **had, struct rank **given)
{
    size_t count = command->n_children;
    *had = g_new(struct rank, count + 1);
    for (size_t i = 0; i < count; i++) {
        const Brood__ChildSpec *spec = command->children[i];
        (*had)[i] = (struct rank){state_child(state, spec->name), spec->supervisor, i};
    }
    *given = g_memdup2(*had, (count + 1) * sizeof **had);
    qsort(*had, count, sizeof **had, compare_ranks);
    qsort(*given, count, sizeof **given, compare_positions);
}

/* It does not under one_for_one. */
static bool order_matters(const struct state *state, const char *supervisor_name)
{
    const struct supervisor_record *supervisor = state_supervisor(state, supervisor_name);
    return supervisor != NULL && supervisor_is_ordered(supervisor);
}

/* Whether the child's place changes. */
static bool is_out_of_order(const struct state *state, const struct rank *had,
                            const struct rank *given)
{
    return had->position != given->position && order_matters(state, had->supervisor);
}

/* Most children have the supervisor of the one before them, which need not be checked again. */
static bool repeats_supervisor(const Brood__ApplyManifest *command, size_t i)
{
    return i > 0 &&
           strcmp(command->children[i]->supervisor, command->children[i - 1]->supervisor) == 0;
}

static bool has_ordered(const struct state *state, const Brood__ApplyManifest *command)
{
    for (size_t i = 0; i < command->n_children; i++)
        if (!repeats_supervisor(command, i) &&
            order_matters(state, command->children[i]->supervisor))
            return true;
    return false;
}

static bool changes_order(const struct state *state, const Brood__ApplyManifest *command)
{
    if (!has_ordered(state, command)) return false;
    g_autofree struct rank *had = NULL, *given = NULL;
    bool changes = false;
    share_places(state, command, &had, &given);
    for (size_t i = 0; i < command->n_children && !changes; i++)
        changes = is_out_of_order(state, &had[i], &given[i]);
    return changes;
}

/* Of the children that are there: those that a rollout creates later come last. */
static void set_order(struct state *state, const Brood__ApplyManifest *whole)
{
    if (!has_ordered(state, whole)) return;
    g_autoptr(GPtrArray) ordered = g_ptr_array_new();
    for (size_t i = 0; i < whole->n_children; i++) {
        const struct child_record *child = state_child(state, whole->children[i]->name);
        if (child != NULL && child->ordered) g_ptr_array_add(ordered, whole->children[i]);
    }
    const Brood__ApplyManifest *command = &(Brood__ApplyManifest){
        .children = (Brood__ChildSpec **)ordered->pdata, .n_children = ordered->len};
    g_autofree struct rank *had = NULL, *given = NULL;
    g_autoptr(GPtrArray) changed = g_ptr_array_new();
    share_places(state, command, &had, &given);
    for (size_t i = 0; i < command->n_children; i++) {
        if (!is_out_of_order(state, &had[i], &given[i])) continue;
        struct child_record *next = child_copy(given[i].child);
        next->rare->order_index = child_order_index(had[i].child);
        next->place = had[i].child->place;
        g_ptr_array_add(changed, next);
    }
    for (guint i = 0; i < changed->len; i++) /* last, because storing frees the old records */
        state_store_child(state, g_ptr_array_index(changed, i), NULL);
}

/* ------------------------------------------------------------------ all of it */

/* All that it creates must fit the cluster. */
static bool check_count(const struct state *state, struct apply_result *result)
{
    size_t count = state_child_count(state);
    for (guint i = 0; i < result->plan->len; i++) {
        const Brood__PlanStep *step = g_ptr_array_index(result->plan, i);
        if (strcmp(step->action, "create") == 0) count += 1;
    }
    if (count <= LIMIT_CHILDREN || count == state_child_count(state)) return true;
    return fault_set(&result->fault, FAULT_LIMIT, "/children",
                     "the cluster would have %zu children, and %d are allowed", count,
                     LIMIT_CHILDREN);
}

/* Sets `changed` and `plan_id`. The id covers nothing but the plan's own children, so another
 * team's release does not void it. */
static bool check_plan(const struct state *state, const Brood__ApplyManifest *command,
                       struct apply_result *result)
{
    bool changes = strcmp(result->supervisor_action, "none") != 0;
    uint64_t id = hash_string(HASH_INIT, result->supervisor_action);
    for (guint i = 0; i < result->plan->len; i++) {
        const Brood__PlanStep *step = result->plan->pdata[i];
        const struct child_record *child = state_child(state, step->name);
        const struct step *pending = state_step(state, step->name);
        uint8_t version[24] = {0};
        if (child != NULL) little_endian_put(version, child->create_index, 8);
        if (child != NULL) little_endian_put(version + 8, child->generation, 8);
        if (pending != NULL && pending->state == STEP(WAITING))
            little_endian_put(version + 16, pending->deployment->head->create_index, 8);
        id = hash_bytes(hash_string(hash_string(id, step->name), step->action), version,
                        sizeof version);
        changes = changes || strcmp(step->action, "none") != 0;
    }
    if (command->has_if_plan && command->if_plan != id)
        return fault_set(&result->fault, FAULT_PRECONDITION, "/if_plan",
                         "children of this manifest have changed since that plan was made");
    result->plan_id = id;
    result->changed = changes;
    return true;
}

bool check_apply_manifest(const struct state *state, const Brood__ApplyManifest *command,
                          struct apply_result *result)
{
    if (command->has_if_index && command->if_index < state->specs_index) {
        return fault_set(&result->fault, FAULT_PRECONDITION, "",
                         "specs have changed at index %" G_GUINT64_FORMAT
                         ", after the asked %" G_GUINT64_FORMAT,
                         state->specs_index, command->if_index);
    }
    if (!check_its_supervisor(state, command, result)) return false;
    result->plan = g_ptr_array_new_with_free_func(message_free);
    g_autoptr(GHashTable) joining = g_hash_table_new(g_str_hash, g_str_equal);
    g_autoptr(GHashTable) wanted = g_hash_table_new(g_str_hash, g_str_equal);
    if (!check_children(state, command, result, joining) || !check_count(state, result))
        return false;
    struct prune prune = {.state = state, .command = command, .wanted = wanted, .result = result};
    result->left_over = g_ptr_array_new_with_free_func(g_free);
    for (size_t i = 0; i < command->n_children; i++)
        if (!g_hash_table_add(wanted, command->children[i]->name))
            return fault_set(&result->fault, FAULT_INVALID, "/children", "a name comes twice");
    const char *owner = command->release->owner;
    if (owner != NULL) state_each_owned(state, owner, visit_prune, &prune);
    else if (command->supervisor != NULL)
        state_each_supervised(state, command->supervisor, visit_prune, &prune);
    else find_higher_numbers(state, command, &prune);
    /* In the order of the children, not of the hash, so that every server finds the same fault
     * first. */
    for (size_t i = 0; i < command->n_children; i++) {
        if (repeats_supervisor(command, i)) continue;
        const char *supervisor = command->children[i]->supervisor;
        size_t count = GPOINTER_TO_SIZE(g_hash_table_lookup(joining, supervisor));
        if (!check_room(state, command, supervisor, count, prune.count, &result->fault))
            return false;
    }
    if (strcmp(result->supervisor_action, "none") == 0 && changes_order(state, command))
        result->supervisor_action = "update";
    return check_deployment_room(state, command, &result->fault) &&
           check_plan(state, command, result);
}

static void put_its_supervisor(struct state *state, const Brood__ApplyManifest *command)
{
    Brood__SupervisorSpec plain;
    Brood__PutSupervisor put = supervisor_to_put(state, command, &plain);
    struct apply_result inner = {0};
    if (put.spec == NULL) return;
    apply_put_supervisor(state, &put, &inner);
    apply_result_clear(&inner);
}

/* A new reference. A deployment that this command has made has packed the spec already. */
static struct spec *stored_form(const struct state *state, const Brood__ChildSpec *message)
{
    const struct step *step = state_step(state, message->name);
    bool is_packed = step != NULL && step->deployment->head->create_index == state->revision &&
                     strcmp(step->name, message->name) == 0;
    return is_packed ? spec_ref(step->target) : spec_new(message);
}

static void change_all(struct state *state, const Brood__ApplyManifest *command,
                       const struct apply_result *result)
{
    state->deployments->acting = result->deployment;
    for (guint i = 0; i < result->plan->len; i++) {
        const Brood__PlanStep *step = g_ptr_array_index(result->plan, i);
        struct apply_result inner = {0};
        if (i >= command->n_children) child_remove(state, state_child(state, step->name));
        else if (strcmp(step->action, "none") != 0)
            child_put_spec(state, command->children[i], stored_form(state, command->children[i]),
                           step, &inner);
    }
    state->deployments->acting = 0;
}

void apply_apply_manifest(struct state *state, const Brood__ApplyManifest *command,
                          struct apply_result *result)
{
    if (!check_apply_manifest(state, command, result)) return;
    deployment_of_manifest(state, command, result);
    put_its_supervisor(state, command);
    if (manifest_is_gradual(command)) deployments_advance(state);
    else change_all(state, command, result);
    set_order(state, command);
}
