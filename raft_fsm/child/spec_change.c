#include "raft_fsm/child/spec_change.h"
#include "lib/base/compare.h"
#include "lib/base/message.h"
#include "lib/model/arena.h"
#include "lib/model/spec/parameters.h"
#include "lib/model/spec/spec.h"
#include "lib/model/spec/spec_diff.h"
#include "lib/model/spec/spec_privilege.h"
#include "raft_fsm/child/misplaced.h"
#include "raft_fsm/store/affinity.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/fit.h"
#include "raft_fsm/store/records.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/views/placement_warnings.h"
#include <string.h>

/* The most node checks in one command: a few milliseconds of the loop thread. Children beyond the
 * limit stay where they are, and are shown as misplaced. */
#define COMPARISONS_MAX 50000

/* A child that is being written, and its current or planned node. */
struct put {
    const struct child_record *old; /* NULL: it is new */
    const Brood__ChildSpec *spec;
    const char *node; /* NULL: on none yet */
};

struct puts {
    const struct state *state;
    struct put *items;
    size_t count;
    GHashTable *names; /* of all of them; NULL until it is needed */
    GHashTable *loads; /* with the memory that earlier steps add; NULL until it is needed */
    size_t comparisons;
};

static void puts_clear(struct puts *puts)
{
    g_clear_pointer(&puts->names, g_hash_table_unref);
    g_clear_pointer(&puts->loads, g_hash_table_unref);
}

/* ------------------------------------------------------------------ processes */

/* Whether the child has ended, and would not be restarted under that policy. */
static bool has_done_its_work(const struct child_record *child, Brood__RestartPolicy restart)
{
    return (child->state == BROOD__CHILD_STATE__COMPLETED &&
            restart != BROOD__RESTART_POLICY__PERMANENT) ||
           (child->state == BROOD__CHILD_STATE__FAILED &&
            restart == BROOD__RESTART_POLICY__TEMPORARY);
}

bool spec_is_new_work(const Brood__ChildSpec *before, const Brood__ChildSpec *after)
{
    Brood__ChildSpec from = *before, to = *after;
    if (from.restart == BROOD__RESTART_POLICY__TEMPORARY && to.restart == from.restart)
        from.n_secrets = to.n_secrets = 0;
    return spec_needs_restart(&from, &to);
}

/* A finished job runs again only if the change gives it new work. A failed child is retried after
 * any change that could fix it. */
static bool runs_again(const struct child_record *child, const Brood__ChildSpec *before,
                       const Brood__ChildSpec *after)
{
    if (child->desired != BROOD__DESIRED__DESIRED_RUNNING) return false;
    if (after->schedule != NULL && child->node == NULL) return false;
    if (after->schedule != NULL && child_is_left_to_finish(child)) return false;
    if (child->state == BROOD__CHILD_STATE__SCHEDULED) return true; /* it loses its schedule */
    if (child->node != NULL) return !child->want_down && spec_is_new_work(before, after);
    if (child->rare->ended_at_ms == 0) return false; /* it is about to start anyway */
    if (has_done_its_work(child, before->restart))
        return spec_is_new_work(before, after) || !has_done_its_work(child, after->restart);
    return spec_changes_life(before, after);
}

/* ------------------------------------------------------------------ places */

static bool is_put(struct puts *puts, const char *name)
{
    if (puts->names == NULL) {
        puts->names = g_hash_table_new(g_str_hash, g_str_equal);
        for (size_t i = 0; i < puts->count; i++)
            g_hash_table_add(puts->names, puts->items[i].spec->name);
    }
    return g_hash_table_contains(puts->names, name);
}

/* Whether the entry matches the child under its new spec. */
static bool will_be_named(const char *entry, const struct put *put)
{
    g_assert(entry != NULL);
    const char *group = g_str_has_prefix(entry, "group:") ? entry + strlen("group:") : NULL;
    if (group == NULL) return strcmp(entry, put->spec->name) == 0;
    return strings_contain(put->spec->groups, put->spec->n_groups, group) ||
           (put->old != NULL &&
            strings_contain(put->old->rare->joined, put->old->rare->n_joined, group));
}

/* As state_apart_nodes, but once all of the specs are put. */
static GHashTable *apart_nodes(struct puts *puts, const struct put *put)
{
    GHashTable *nodes = g_hash_table_new(g_str_hash, g_str_equal);
    const Brood__Placement *placement = put->spec->placement;
    for (size_t i = 0; placement != NULL && i < placement->n_apart_from; i++) {
        const char *entry = placement->apart_from[i];
        EACH_CHILD (child, walk_apart(puts->state, entry))
            if (child->node != NULL && !is_put(puts, child->name))
                g_hash_table_insert(nodes, (void *)child->node, (void *)entry);
        EACH_IN (const struct put, other, puts->items, puts->count) {
            if (other != put && other->node != NULL && will_be_named(entry, other))
                g_hash_table_insert(nodes, (void *)other->node, (void *)entry);
        }
        puts->comparisons += puts->count;
    }
    return nodes;
}

static uint64_t memory_needed(const struct put *put)
{
    if (put->old != NULL && put->old->is_worker) return 0;
    return put->spec->limits != NULL ? put->spec->limits->memory_bytes : 0;
}

static struct node_memory *planned_memory(struct puts *puts, const struct node_record *node)
{
    if (puts->loads == NULL) puts->loads = node_loads_new();
    return node_load_memory(puts->state, node_loads_get(puts->loads, puts->state, node));
}

static void plan_growth(struct puts *puts, const struct node_record *node, uint64_t bytes)
{
    if (bytes > 0) planned_memory(puts, node)->assigned += bytes;
}

/* The name of another node that fits, or NULL. */
static const char *find_other_node(struct puts *puts, const struct put *put, GHashTable *apart)
{
    g_autoptr(child_scope) next = child_copy_with_spec(put->old, spec_new(put->spec));
    g_auto(fit_scope) fit = fit_open(puts->state, put->old, next);
    g_clear_pointer(&fit.apart, g_hash_table_unref);
    fit.apart = g_hash_table_ref(apart);
    const struct node_record *node = fit_find(&fit, put->node, puts->loads);
    puts->comparisons += fit.examined;
    return node != NULL ? node->name : NULL;
}

/* Why the child cannot stay on its node with the new spec, for g_free; or NULL. */
static char *find_objection(struct puts *puts, const struct put *put, GHashTable *apart,
                            const char *left_target)
{
    const struct node_record *node = state_node(puts->state, put->old->node);
    if (node_is_too_old(node, spec_level(put->spec)))
        return g_strdup_printf("node '%s': " REFUSAL_OLD_AGENT, node->name);
    const char *unmet = node_unmet_constraint(node, put->spec);
    const char *entry = g_hash_table_lookup(apart, node->name);
    if (unmet != NULL || entry != NULL || left_target != NULL)
        return place_refusal_text(node->name, unmet, entry, left_target);
    uint64_t needed = memory_needed(put);
    if (needed <= put->old->memory_bytes) return NULL;
    struct node_memory memory = *planned_memory(puts, node);
    if (needed <= memory_free_for(memory, put->old, needed)) return NULL;
    g_autofree char *shortage = memory_shortage_text(memory, put->old, needed);
    return g_strconcat(REFUSAL_MEMORY ": ", shortage, NULL);
}

/* If the new spec does not fit the child's node, records in `step` whether it moves, and why. */
static void plan_place(struct puts *puts, struct put *put, Brood__PlanStep *step)
{
    const struct child_record *old = put->old;
    if (puts->comparisons >= COMPARISONS_MAX || old->rare->pinned_node != NULL) return;
    const char *target = put->spec->placement != NULL ? put->spec->placement->same_node_as : NULL;
    const char *target_node = state_target_node(puts->state, target);
    bool left_behind = target_node != NULL && strcmp(target_node, old->node) != 0;
    g_autoptr(GHashTable) apart = apart_nodes(puts, put);
    g_autofree char *why = find_objection(puts, put, apart, left_behind ? target : NULL);
    if (why == NULL) {
        plan_growth(puts, state_node(puts->state, old->node),
                    memory_needed(put) - MIN(memory_needed(put), old->memory_bytes));
        return;
    }
    if (put->spec->restart == BROOD__RESTART_POLICY__TEMPORARY && !step->restarts) {
        step->reason =
            g_strdup_printf("%s; not moved because its restart policy is temporary", why);
        return;
    }
    if (spec_is_bound(put->spec)) {
        step->reason = g_strdup_printf("%s; it is bound to its data, so it %s", why,
                                       step->restarts ? "cannot start again" : "is not moved");
        return;
    }
    const char *other = NULL;
    if (left_behind) other = target_node;
    else if (target == NULL) other = find_other_node(puts, put, apart);
    if (other == NULL) {
        step->reason = g_strdup_printf("%s; no other node fits%s", why,
                                       step->restarts ? "" : ", so it is not moved");
        return;
    }
    step->reason = g_steal_pointer(&why);
    step->moves = step->restarts = true;
    put->node = other; /* or another that fits */
    plan_growth(puts, state_node(puts->state, other), memory_needed(put));
}

/* ------------------------------------------------------------------ plans */

Brood__PlanStep *plan_step_new(const char *name, const char *action)
{
    Brood__PlanStep *step = message_new(&brood__plan_step__descriptor);
    step->name = g_strdup(name);
    step->action = g_strdup(action);
    step->has_restarts = step->has_moves = true;
    return step;
}

static ProtobufCBinaryData copy_bytes(const struct spec *spec)
{
    return (ProtobufCBinaryData){spec->size, g_memdup2(spec->packed, spec->size)};
}

static void warn_of_deletions(Brood__PlanStep *step, const struct spec *from, const struct spec *to,
                              bool is_key)
{
    if (to->rare->keep_ms < from->rare->keep_ms)
        MESSAGE_APPEND(step, warnings,
                       g_strdup("versions that are older than the new saves.keep will be deleted"));
    if (from->saved && to->saved && spec_files_space(to, is_key) < spec_files_space(from, is_key))
        MESSAGE_APPEND(
            step, warnings,
            g_strdup("earlier versions that exceed the new limits.disk will be deleted"));
    if (!from->saved && to->service == NULL) return;
    message_autofree Brood__ChildSpec *before = spec_unpack(from), *after = spec_unpack(to);
    int64_t expired_ms = spec_on_demand(before)->expire_ms,
            expire_ms = spec_on_demand(after)->expire_ms;
    if (expire_ms != 0 && (expired_ms == 0 || expire_ms < expired_ms))
        MESSAGE_APPEND(step, warnings,
                       g_strdup("keys that have slept for longer than the new on_demand.expire "
                                "will be erased, with all their versions"));
    const Brood__Saves *saves = spec_saves(before);
    EACH_REPEATED (const char, pattern, spec_saves(after), exclude)
        if (from->saved && !strings_contain(saves->exclude, saves->n_exclude, pattern))
            MESSAGE_APPEND(
                step, warnings,
                g_strdup_printf(
                    "files that match '%s' are no longer saved, and may be gone at any start",
                    pattern));
}

void plan_step_set_specs(Brood__PlanStep *step, const struct spec *before, const struct spec *after,
                         bool is_key)
{
    warn_of_deletions(step, before, after, is_key);
    MESSAGE_SET(step, before, copy_bytes(before));
    MESSAGE_SET(step, after, copy_bytes(after));
}

static bool changes_placement(const Brood__ChildSpec *a, const Brood__ChildSpec *b)
{
    const char *field;
    for (unsigned at = 0; (field = spec_next_change(a, b, &at)) != NULL;)
        if (strcmp(field, "placement") == 0) return true;
    return false;
}

/* Whether the child restarts, moves or reloads, when the new spec differs from the `stored` one. */
static void plan_effects(struct puts *puts, struct put *put, const Brood__ChildSpec *stored,
                         Brood__PlanStep *step)
{
    const struct child_record *old = put->old;
    message_autofree Brood__ChildSpec *outgoing =
        old->prefetch != NULL ? child_unpack_spec(old, old->prefetch->outgoing, NULL) : NULL;
    const Brood__ChildSpec *running = outgoing != NULL ? outgoing : stored;
    step->restarts = runs_again(old, running, put->spec);
    if (old->node == NULL || old->want_down) return;
    bool leaves = step->restarts || changes_placement(stored, put->spec);
    if (leaves && old->desired == BROOD__DESIRED__DESIRED_RUNNING) plan_place(puts, put, step);
    if (!step->restarts && spec_needs_reload(running, put->spec)) MESSAGE_SET(step, reloads, true);
}

void plan_update(const struct state *state, const struct child_record *old,
                 const Brood__ChildSpec *stored, const Brood__ChildSpec *spec,
                 Brood__PlanStep *step)
{
    struct put put = {old, spec, old->node};
    struct puts puts = {.state = state, .items = &put, .count = 1};
    if (spec_next_change(stored, spec, &(unsigned){0}) != NULL)
        plan_effects(&puts, &put, stored, step);
    puts_clear(&puts);
}

static Brood__PlanStep *plan_put(struct puts *puts, struct put *put)
{
    const struct child_record *old = put->old;
    if (put->spec->service != NULL) {
        Brood__PlanStep *step = plan_step_new(put->spec->name, "none");
        MESSAGE_SET(step, service, true);
        return step;
    }
    if (old == NULL || old->removing) return plan_step_new(put->spec->name, "create");
    size_t size;
    g_autofree uint8_t *packed = message_pack(&put->spec->base, &size);
    if (size == old->spec->size && memcmp(packed, old->spec->packed, size) == 0)
        return plan_step_new(put->spec->name, "none");
    ARENA_SCOPE(arena);
    const Brood__ChildSpec *before = spec_unpack_in(old->spec, &arena.allocator);
    char **changes = spec_changes(before, put->spec);
    Brood__PlanStep *step = plan_step_new(put->spec->name, changes[0] != NULL ? "update" : "none");
    step->n_changes = g_strv_length(changes);
    step->changes = changes; /* freed with the step, string by string */
    if (step->n_changes > 0) {
        MESSAGE_SET(step, before, copy_bytes(old->spec));
        MESSAGE_SET(step, after, ((ProtobufCBinaryData){size, g_steal_pointer(&packed)}));
        plan_effects(puts, put, before, step);
    }
    return step;
}

/* After a recovery, the effect depends on the spec that runs, not on the one that is stored. */
static void plan_confirmation(const struct put *put, Brood__PlanStep *step)
{
    if (put->old == NULL || put->old->removing || !child_is_in_doubt(put->old)) return;
    string_set(&step->action, "update");
    if (!child_runs_lost_spec(put->old)) return;
    g_autoptr(spec_scope) spec = spec_new(put->spec);
    step->restarts = !child_lost_spec_is(put->old, spec);
}

void plan_puts(const struct state *state, Brood__ChildSpec *const *specs, size_t count,
               GPtrArray *plan)
{
    struct puts puts = {.state = state, .count = count, .items = g_new0(struct put, count + 1)};
    for (size_t i = 0; i < count; i++) {
        const struct child_record *old = state_child(state, specs[i]->name);
        puts.items[i] = (struct put){old, specs[i], old != NULL ? old->node : NULL};
    }
    for (size_t i = 0; i < count; i++) {
        Brood__PlanStep *step = plan_put(&puts, &puts.items[i]);
        plan_confirmation(&puts.items[i], step);
        g_ptr_array_add(plan, step);
    }
    puts_clear(&puts);
    g_free(puts.items);
}

void plan_add_warnings(const struct state *state, Brood__ChildSpec *const *specs, size_t count,
                       const bool *is_on_demand, GHashTable *planned, GPtrArray *plan)
{
    struct node_survey survey = {.state = state, .planned = planned};
    for (size_t i = 0; i < count; i++) {
        Brood__PlanStep *step = plan->pdata[i];
        placement_warnings(&survey, specs[i], is_on_demand != NULL && is_on_demand[i],
                           &step->warnings, &step->n_warnings);
        /* For any other workload, the release fails when it cannot place a child. */
        bool starts_nothing = (step->service && step->count == 0) || specs[i]->schedule != NULL;
        if (starts_nothing && placement_matches_no_node(&survey, specs[i]))
            MESSAGE_APPEND(step, warnings, g_strdup("no node satisfies 'placement.require'"));
        string_set(&step->privileged_field, spec_privileged_field(specs[i]));
    }
    node_survey_clear(&survey);
}
