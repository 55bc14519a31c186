#include "raft_fsm/store/state.h"
#include "lib/base/compare.h"
#include "lib/base/message.h"
#include "lib/model/lease_parameters.h"
#include "lib/model/limits.h"
#include "lib/model/manifest/replica.h"
#include "lib/model/spec/constraint.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/store/applications_internal.h"
#include "raft_fsm/store/availability.h"
#include "raft_fsm/store/child_files.h"
#include "raft_fsm/store/data_claims.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/dependents.h"
#include "raft_fsm/store/format.h"
#include "raft_fsm/store/inboxes_internal.h"
#include "raft_fsm/store/keys_internal.h"
#include "raft_fsm/store/removed_keys.h"
#include "raft_fsm/store/rollouts_internal.h"
#include "raft_fsm/store/secret_store.h"
#include "raft_fsm/store/state_internal.h"
#include "raft_fsm/store/tokens.h"
#include "raft_fsm/store/workloads_internal.h"
#include <string.h>

static struct child_slot *child_slot_of(const char *name)
{
    return (void *)(name - offsetof(struct child_slot, name));
}

static void child_slot_free(void *name)
{
    g_free(child_slot_of(name));
}

static void node_slot_free(void *data)
{
    struct node_slot *slot = data;
    g_tree_unref(slot->assigned);
    g_ptr_array_unref(slot->penalties);
    node_unref(slot->record);
    g_free(slot);
}

static void supervisor_slot_free(void *data)
{
    struct supervisor_slot *slot = data;
    name_set_free(slot->children);
    g_hash_table_unref(slot->by_node);
    supervisor_unref(slot->record);
    g_free(slot);
}

static void idempotency_free(struct idempotency *record)
{
    g_free(record->key);
    g_free(record->name);
    g_free(record);
}

static int compare_sessions(const void *a, const void *b)
{
    const struct node_record *left = a, *right = b;
    return compare_unsigned(left->session, right->session) ?: strcmp(left->name, right->name);
}

struct state *state_new(void)
{
    struct state *state = g_new0(struct state, 1);
    state->children = child_map_new();
    state->names = g_hash_table_new_full(g_str_hash, g_str_equal, child_slot_free, NULL);
    state->nodes = g_tree_new_full(compare_keys, NULL, NULL, node_slot_free);
    state->node_names = g_hash_table_new(g_str_hash, g_str_equal);
    state->nodes_by_session = g_tree_new(compare_sessions);
    state->supervisors = g_tree_new_full(compare_keys, NULL, NULL, supervisor_slot_free);
    state->events = events_new(LIMIT_EVENTS);
    state->child_events =
        g_tree_new_full(compare_keys, NULL, g_free, (GDestroyNotify)g_ptr_array_unref);
    state->strings = string_cache_new();
    state->cluster_id = g_strdup("");
    state->lease_ms = LIMIT_LEASE_DEFAULT_MS;
    state->kill_budget_ms = 500;
    state->max_outage_ms = LIMIT_OUTAGE_DEFAULT_MS;
    state->retention_ms = LIMIT_RETENTION_DEFAULT_MS;
    state->node_retention_ms = LIMIT_NODE_RETENTION_DEFAULT_MS;
    state->server_settings = message_new(&brood__server_settings__descriptor);
    state->lease_parameters = message_new(&brood__lease_parameters__descriptor);
    state_fill_lease_parameters(state, state->lease_parameters);
    state->format = STATE_FORMAT_OLDEST;
    state->servers = g_ptr_array_new_with_free_func(message_free);
    state->removed_servers = g_array_new(FALSE, FALSE, sizeof(uint64_t));
    state->secrets = secret_set_new();
    state->secrets_keys = g_new0(char *, 1);
    state->idempotency = g_hash_table_new(g_str_hash, g_str_equal);
    g_queue_init(&state->idempotency_order);
    state->restarting = g_tree_new_full(compare_keys, NULL, g_free, NULL);
    state->touched_places = g_tree_new_full(compare_keys, NULL, g_free, NULL);
    state->groups = child_sets_new();
    state->availability = availability_new();
    state->blobs = blobs_new();
    state->claims = claims_new();
    state->keys = keys_new();
    state->inboxes = inboxes_new();
    state->files_journal = files_journal_new();
    state->retained = retained_locations_new(state->claims);
    state->workloads = workloads_new();
    state->waiting_moves = waiting_moves_new();
    state->dependents = dependents_new();
    state->rollouts = rollouts_new();
    state->applications = applications_new();
    state->penalised =
        g_hash_table_new_full(g_str_hash, g_str_equal, g_free, (GDestroyNotify)g_hash_table_unref);
    state->exposed = g_tree_new_full(compare_keys, NULL, g_free, NULL);
    state->sidecars = sidecars_new();
    state->schedules = schedules_new();
    state->unconverged = child_map_new();
    state->impaired = child_map_new();
    state->touched_surges = g_tree_new_full(compare_keys, NULL, g_free, NULL);
    state->touched_watches = g_tree_new_full(compare_keys, NULL, g_free, NULL);
    state->touched_sidecars = g_tree_new_full(compare_keys, NULL, g_free, NULL);
    state->memory = memory_sums_new();
    state->tokens = tokens_new();
    state->external = external_names_new();
    state->era.number = 1;
    state->strays = strays_new();
    state->machines = g_tree_new_full(compare_keys, NULL, NULL, message_free);
    state->former_servers = g_ptr_array_new_with_free_func(g_free);
    Brood__ApplicationSettings spec = BROOD__APPLICATION_SETTINGS__INIT;
    spec.name = (char *)NO_APPLICATION;
    struct supervisor_record *always = supervisor_record_new(&spec);
    always->create_index = always->modify_index = 1; /* in a condition, 0 means absent */
    state_load_supervisor(state, always);
    return state;
}

void state_free(struct state *state)
{
    if (state == NULL) return;
    /* The slots hold borrowed children, so they go first. */
    g_hash_table_unref(state->node_names);
    g_tree_unref(state->nodes_by_session);
    g_tree_unref(state->nodes);
    g_tree_unref(state->supervisors);
    g_tree_unref(state->groups);
    availability_free(state->availability);
    blobs_free(state->blobs);
    keys_free(state->keys);
    inboxes_free(state->inboxes);
    files_journal_free(state->files_journal);
    retained_locations_free(state->retained);
    g_tree_unref(state->claims);
    dependents_free(state->dependents);
    waiting_moves_free(state->waiting_moves);
    applications_free(state->applications);
    rollouts_free(state->rollouts);
    workloads_free(state->workloads);
    g_hash_table_unref(state->penalised);
    g_tree_unref(state->exposed);
    g_tree_unref(state->sidecars);
    g_tree_unref(state->schedules);
    name_set_free(state->unconverged);
    name_set_free(state->impaired);
    g_tree_unref(state->touched_sidecars);
    g_tree_unref(state->touched_surges);
    g_tree_unref(state->touched_watches);
    g_hash_table_unref(state->memory);
    tokens_free(state->tokens);
    external_names_free(state->external);
    g_hash_table_unref(state->names);
    name_set_free(state->children);
    events_free(state->events);
    g_tree_unref(state->child_events);
    string_cache_free(state->strings);
    g_free(state->cluster_id);
    g_free(state->uid_key);
    g_free(state->cluster_name);
    message_free(state->server_settings);
    message_free(state->object_store);
    message_free(state->lease_parameters);
    g_ptr_array_unref(state->servers);
    g_array_unref(state->removed_servers);
    g_tree_unref(state->secrets);
    g_strfreev(state->secrets_keys);
    message_free(state->authority);
    message_free(state->key_rotation);
    g_hash_table_unref(state->idempotency);
    for (GList *link; (link = g_queue_pop_head_link(&state->idempotency_order)) != NULL;)
        idempotency_free(link->data); /* the link is a part of it */
    g_tree_unref(state->restarting);
    g_tree_unref(state->touched_places);
    g_tree_unref(state->strays);
    g_tree_unref(state->machines);
    g_ptr_array_unref(state->former_servers);
    g_free(state);
}

/* ---------------------------------------------------------------- reading */

uint64_t state_index(const struct state *state)
{
    return state->index;
}

uint64_t state_steady_ms(const struct state *state)
{
    return state->steady_ms;
}

uint64_t state_date_of(const struct state *state, uint64_t steady_ms)
{
    return MAX(state->stamp_ms + steady_ms, state->steady_ms) - state->steady_ms;
}

const struct events *state_events(const struct state *state)
{
    return state->events;
}

GPtrArray *state_child_events(const struct state *state, const char *name)
{
    GPtrArray *events = g_ptr_array_new(), *kept = g_tree_lookup(state->child_events, name);
    if (kept != NULL) g_ptr_array_extend(events, kept, NULL, NULL);
    const struct events *ring = state->events;
    for (uint64_t at = events_first_position(ring); at < events_end_position(ring); at++) {
        const struct event *event = events_at(ring, at);
        if (event->topic == BROOD__EVENT__TOPIC__CHILD && strcmp(event->name, name) == 0)
            g_ptr_array_add(events, (void *)event);
    }
    return events;
}

struct child_slot *state_child_slot(const struct state *state, const char *name)
{
    const char *found = g_hash_table_lookup(state->names, name);
    return found != NULL ? child_slot_of(found) : NULL;
}

const struct child_record *state_child(const struct state *state, const char *name)
{
    const struct child_slot *slot = state_child_slot(state, name);
    return slot != NULL ? slot->record : NULL;
}

struct node_slot *state_node_slot(const struct state *state, const char *name)
{
    return g_hash_table_lookup(state->node_names, name);
}

struct supervisor_slot *state_supervisor_slot(const struct state *state, const char *name)
{
    return g_tree_lookup(state->supervisors, name);
}

const struct node_record *state_node(const struct state *state, const char *name)
{
    const struct node_slot *slot = state_node_slot(state, name);
    return slot != NULL ? slot->record : NULL;
}

const struct supervisor_record *state_supervisor(const struct state *state, const char *name)
{
    const struct supervisor_slot *slot = state_supervisor_slot(state, name);
    return slot != NULL ? slot->record : NULL;
}

struct record_walk walk_children(const struct state *state, const char *after)
{
    return child_map_walk(state->children, after);
}

static const void *next_supervised(struct record_walk *walk)
{
    const char *name = name_cursor_next(&walk->names);
    return name != NULL ? child_slot_of(name)->record : NULL;
}

struct record_walk walk_supervised(const struct state *state, const char *application)
{
    const struct supervisor_slot *slot = state_supervisor_slot(state, application);
    struct record_walk walk = {.next = next_supervised};
    if (slot != NULL) walk.names = name_set_after(slot->children, NULL);
    return walk;
}

static const void *next_assigned(struct record_walk *walk)
{
    const struct child_slot *slot = walk_next_key(walk);
    return slot != NULL ? slot->record : NULL;
}

struct record_walk walk_assigned(const struct state *state, const char *node, uint64_t after)
{
    const struct node_slot *slot = state_node_slot(state, node);
    /* No name sorts after this one, so the bound follows all children with the index `after`. */
    struct child_record last = {.wanted_index = after, .name = (char *)"\xff"};
    const struct child_slot bound = {.record = &last};
    return walk_tree(slot != NULL ? slot->assigned : NULL, after == 0 ? NULL : &bound,
                     next_assigned);
}

GPtrArray *children_collect(struct record_walk walk)
{
    GPtrArray *children = g_ptr_array_new_with_free_func((GDestroyNotify)child_unref);
    EACH_CHILD (child, walk)
        g_ptr_array_add(children, child_ref(child));
    return children;
}

GPtrArray *state_assigned(const struct state *state, const char *node, uint64_t after)
{
    return children_collect(walk_assigned(state, node, after));
}

GPtrArray *state_supervised(const struct state *state, const char *application)
{
    return children_collect(walk_supervised(state, application));
}

bool state_next_node(const struct state *state, struct node_cursor *cursor)
{
    cursor->position =
        cursor->node == NULL ? g_tree_node_first(state->nodes) : g_tree_node_next(cursor->position);
    if (cursor->position == NULL) return false;
    const struct node_slot *slot = g_tree_node_value(cursor->position);
    cursor->node = slot->record;
    cursor->children = (size_t)g_tree_nnodes(slot->assigned);
    cursor->has_penalties = slot->penalties->len > 0;
    return true;
}

static const void *next_node(struct record_walk *walk)
{
    const struct node_slot *slot = walk_next_value(walk);
    return slot != NULL ? slot->record : NULL;
}

struct record_walk walk_nodes(const struct state *state, const char *after)
{
    return walk_tree(state->nodes, after, next_node);
}

static const void *next_supervisor(struct record_walk *walk)
{
    const struct supervisor_slot *slot = walk_next_value(walk);
    return slot != NULL ? slot->record : NULL;
}

struct record_walk walk_supervisors(const struct state *state, const char *after)
{
    return walk_tree(state->supervisors, after, next_supervisor);
}

size_t state_child_count(const struct state *state)
{
    return name_set_count(state->children);
}

size_t state_node_count(const struct state *state)
{
    return (size_t)g_tree_nnodes(state->nodes);
}

size_t state_node_child_count(const struct state *state, const char *node)
{
    const struct node_slot *slot = state_node_slot(state, node);
    return slot != NULL ? (size_t)g_tree_nnodes(slot->assigned) : 0;
}

uint64_t state_node_wanted_index(const struct state *state, const char *node)
{
    const struct node_slot *slot = state_node_slot(state, node);
    return slot != NULL ? slot->wanted_index : 0;
}

void state_child_counts(const struct state *state, size_t *counts, size_t size)
{
    memset(counts, 0, size * sizeof *counts);
    EACH_TREE_VALUE (const struct supervisor_slot, slot, state->supervisors) {
        for (size_t i = 0; i < MIN(size, CHILD_STATES); i++)
            counts[i] += slot->by_state[i];
    }
}

uint64_t state_kill_count(const struct state *state)
{
    return state->kills;
}

struct supervisor_counts state_supervisor_counts(const struct state *state, const char *application)
{
    const struct supervisor_slot *slot = state_supervisor_slot(state, application);
    struct supervisor_counts counts = {0};
    if (slot == NULL) return counts;
    counts.specs = (uint32_t)name_set_count(slot->children);
    counts.active =
        slot->by_state[BROOD__CHILD_STATE__STARTING] + slot->by_state[BROOD__CHILD_STATE__RUNNING] +
        slot->by_state[BROOD__CHILD_STATE__STOPPING] + slot->by_state[BROOD__CHILD_STATE__UNKNOWN];
    counts.stopped = slot->by_state[BROOD__CHILD_STATE__STOPPED] +
                     slot->by_state[BROOD__CHILD_STATE__COMPLETED] +
                     slot->by_state[BROOD__CHILD_STATE__SCHEDULED];
    counts.failed = slot->by_state[BROOD__CHILD_STATE__FAILED];
    memcpy(counts.by_state, slot->by_state, sizeof counts.by_state);
    counts.waiting = slot->waiting;
    counts.by_node = slot->by_node;
    return counts;
}

uint64_t state_children_index(const struct state *state)
{
    return state->children_index;
}

uint64_t state_cluster_index(const struct state *state)
{
    return state->cluster_index;
}

struct cluster_settings state_settings(const struct state *state)
{
    return (struct cluster_settings){.cluster_id = state->cluster_id,
                                     .name = state->cluster_name,
                                     .servers = state->server_settings,
                                     .backup_at = state->backup_at,
                                     .backup_steady_ms = state->backup_steady_ms,
                                     .lease_ms = state->lease_ms,
                                     .kill_budget_ms = state->kill_budget_ms,
                                     .max_outage_ms = state->max_outage_ms,
                                     .retention_ms = state->retention_ms,
                                     .node_retention_ms = state->node_retention_ms,
                                     .maintenance_ms = state->maintenance_ms,
                                     .maintenance_until = state->maintenance_until,
                                     .rebalance = state->rebalance,
                                     .format = state->format};
}

const Brood__LeaseParameters *state_lease_parameters(const struct state *state)
{
    return state->lease_parameters;
}

const struct node_record *state_unfenced_node(const struct state *state)
{
    const char *name = state->lease_parameters->unfenced_node;
    return name != NULL ? state_node(state, name) : NULL;
}

void state_fill_lease_parameters(const struct state *state, Brood__LeaseParameters *parameters)
{
    MESSAGE_SET(parameters, lease_ms, state->lease_ms);
    MESSAGE_SET(parameters, kill_budget_ms, state->kill_budget_ms);
    MESSAGE_SET(parameters, renew_ms,
                lease_renew_interval_ms(state->lease_ms, state_node_count(state)));
    MESSAGE_SET(parameters, max_outage_ms, state->max_outage_ms);
    lease_parameters_raise_longest(parameters);
}

bool state_witness_is_gone(const struct state *state, const Brood__Witness *witness)
{
    /* A recovered state does not know what has become of a node since the copy was made. */
    if (state->era.settling) return witness->confirmed_dead;
    const struct node_record *node = state_node(state, witness->name);
    return node == NULL || node_is_gone(node);
}

uint64_t state_rebalance_index(const struct state *state)
{
    return state->rebalance_index;
}

const char *state_node_state_name(const struct state *state, const struct node_record *node)
{
    switch (node->state) {
    case BROOD__NODE_STATE__NODE_SILENT: return "silent";
    case BROOD__NODE_STATE__NODE_LOST: return "lost";
    case BROOD__NODE_STATE__NODE_LEFT: return "left";
    default: break;
    }
    if (node->leaving) return "leaving";
    if (!node->draining) return "ready";
    return state_node_child_count(state, node->name) > 0 ? "draining" : "drained";
}

uint64_t state_node_report_sequence(const struct state *state, const char *node)
{
    return state_node_slot(state, node)->report_sequence;
}

bool node_is_too_old(const struct node_record *node, unsigned level)
{
    return node->registration->spec_level < level;
}

bool node_has_architecture(const struct node_record *node, const Brood__Image *image)
{
    return image->architecture == NULL ||
           g_strcmp0(node->registration->arch, image->architecture) == 0;
}

const char *node_unmet_constraint(const struct node_record *node, const Brood__ChildSpec *spec)
{
    if (spec->image != NULL && !node_has_architecture(node, spec->image))
        return "arch == image.architecture";
    if (spec->image != NULL && node->registration->isolation_obstacle != NULL)
        return "an image needs a node that can isolate";
    struct constraint parsed;
    for (size_t i = 0; spec->placement != NULL && i < spec->placement->n_require; i++) {
        if (!constraint_parse(spec->placement->require[i], &parsed) ||
            !constraint_holds(&parsed, node->name, node->registration->labels,
                              node->registration->n_labels)) {
            return spec->placement->require[i];
        }
    }
    return NULL;
}

/* Why a child can run on no other node. */
enum tie { TIE_NONE, TIE_BOUND, TIE_PINNED };

static const char *find_refusal(const struct node_record *node, enum tie tie,
                                const Brood__ChildSpec *spec, const char **constraint)
{
    if (constraint != NULL) *constraint = NULL;
    switch (node->state) {
    case BROOD__NODE_STATE__NODE_READY: break;
    case BROOD__NODE_STATE__NODE_SILENT: return "silent";
    case BROOD__NODE_STATE__NODE_LEFT: return "left";
    default: return "lost";
    }
    if (node->leaving) return "leaving";
    if (tie != TIE_PINNED && node->draining) return "draining";
    if (tie == TIE_NONE && !node->eligible) return "not eligible";
    if (machine_is_broken(node->condition)) return machine_describe(node->condition);
    if (spec != NULL && node_is_too_old(node, spec_level(spec))) return REFUSAL_OLD_AGENT;
    const char *unmet = spec != NULL ? node_unmet_constraint(node, spec) : NULL;
    if (constraint != NULL) *constraint = unmet;
    return unmet != NULL ? "constraint not met" : NULL;
}

const char *state_node_refuses(const struct node_record *node, const Brood__ChildSpec *spec,
                               const char **constraint)
{
    return find_refusal(node, TIE_NONE, spec, constraint);
}

const char *node_refuses_child(const struct node_record *node, const struct child_record *child,
                               const Brood__ChildSpec *spec, const char **constraint)
{
    const char *pinned = child->rare->pinned_node;
    if (constraint != NULL) *constraint = NULL;
    if (pinned != NULL && strcmp(pinned, node->name) != 0)
        return "this replica may run only on another node";
    const char *refusal = binding_refuses(child, node);
    if (refusal != NULL) return refusal;
    enum tie tie = TIE_NONE;
    if (replica_leaves_with_node(child) || child->spec->rare->follows != NULL) tie = TIE_PINNED;
    /* The deadline of a drain would only send it away again. */
    else if (g_strcmp0(child_returns_to(child), node->name) == 0)
        tie = node->drain_until_ms == 0 ? TIE_PINNED : TIE_BOUND;
    else if (child_bound_node(child) != NULL) tie = TIE_BOUND;
    return find_refusal(node, tie, spec, constraint);
}

void state_remember_key(struct state *state, struct idempotency *record)
{
    if (record->link.data == NULL) {
        record->link.data = record;
        g_hash_table_insert(state->idempotency, record->key, record);
    } else {
        g_queue_unlink(&state->idempotency_order, &record->link);
    }
    g_queue_push_tail_link(&state->idempotency_order, &record->link);
    for (;;) {
        struct idempotency *oldest = g_queue_peek_head(&state->idempotency_order);
        if (record->at_ms - oldest->at_ms < LIMIT_IDEMPOTENCY_MS && /* true for `record` itself */
            g_hash_table_size(state->idempotency) <= LIMIT_IDEMPOTENCY_KEYS) {
            return;
        }
        state->forgotten_index = MAX(state->forgotten_index, oldest->index);
        g_queue_pop_head_link(&state->idempotency_order);
        g_hash_table_remove(state->idempotency, oldest->key);
        idempotency_free(oldest);
    }
}

/* ----------------------------------------------- a child that is not found */

bool state_no_child(const struct state *state, const char *name, const char *field,
                    struct fault *fault)
{
    const char *hint = "";
    if (state_service(state, name) != NULL) hint = ": it is the name of a service";
    else if (state_node(state, name) != NULL) hint = ": it is the name of a node";
    else if (state_name(state, name) != NULL)
        hint = ": it is a registered name, which has no process and cannot join a group";
    else if (state_removed_key(state, name) != NULL)
        hint = ": it was removed, but a rollback of the key brings it back";
    g_autofree char *service = key_name_service(name);
    if (service == NULL)
        return fault_set(fault, FAULT_NOT_FOUND, field, "child '%s' not found%s", name, hint);
    /* Other tools write KIND/NAME, as in "deployment/web". */
    if (*hint == '\0' && state_workload(state, service) == NULL)
        hint = ": a key is named SERVICE/KEY, and there is no such service; a workload is named "
               "without a prefix";
    return fault_set(fault, FAULT_NOT_FOUND, field, "key '%s' not found%s", name, hint);
}
