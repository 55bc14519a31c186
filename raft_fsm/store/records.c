#include "raft_fsm/store/records.h"
#include "lib/base/compare.h"
#include "lib/model/lease_parameters.h"
#include "lib/model/limits.h"
#include "lib/model/manifest/replica.h"
#include "lib/model/saved_files.h"
#include "lib/model/spec/constraint.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/defect.h"
#include "raft_fsm/store/planned_stop.h"
#include "raft_fsm/store/reloads.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/waiting_moves.h"
#include "raft_fsm/store/worker_health.h"
#include <string.h>

void strings_set(char ***strings, size_t *string_count, char *const *values, size_t count)
{
    char **copies = g_new(char *, count);
    for (size_t i = 0; i < count; i++)
        copies[i] = g_strdup(values[i]);
    for (size_t i = 0; i < *string_count; i++)
        g_free((*strings)[i]);
    g_free(*strings);
    *strings = copies;
    *string_count = count;
}

char **strings_copy(char *const *strings, size_t count)
{
    char **copy = count > 0 ? g_new0(char *, count + 1) : NULL;
    for (size_t i = 0; i < count; i++)
        copy[i] = g_strdup(strings[i]);
    return copy;
}

void count_in(GHashTable *counts, void *key, bool one_more)
{
    size_t count = GPOINTER_TO_SIZE(g_hash_table_lookup(counts, key));
    assert_rule(one_more || count > 0);
    count = one_more ? count + 1 : count - 1;
    g_hash_table_replace(counts, key, GSIZE_TO_POINTER(count));
    if (count == 0) g_hash_table_remove(counts, key);
}

bool counts_equal(GHashTable *counts, GHashTable *others)
{
    EACH_HASH_KEY (const void, key, counts)
        if (g_hash_table_lookup(counts, key) != g_hash_table_lookup(others, key)) return false;
    return g_hash_table_size(counts) == g_hash_table_size(others);
}

void *record_copy_part(void *copy, const void *record, size_t first, size_t end)
{
    memcpy((char *)copy + first, (const char *)record + first, end - first);
    return copy;
}

/* --------------------------------------------------------------- children */

static const Brood__ChildRare rare_defaults = BROOD__CHILD_RARE__INIT;
static const Brood__ChildAssigned assigned_defaults = BROOD__CHILD_ASSIGNED__INIT;

/* Returns an editable copy of a group of fields. The usual case, the shared defaults, costs one
 * allocation. */
static void *group_copy(const ProtobufCMessage *group, const ProtobufCMessage *defaults)
{
    if (group != defaults) return message_copy(group);
    return g_memdup2(defaults, defaults->descriptor->sizeof_message);
}

/* If `group` equals the shared defaults, frees it and returns these. Otherwise returns `group`. */
static void *group_share(ProtobufCMessage *group, const ProtobufCMessage *defaults)
{
    if (memcmp(group, defaults, defaults->descriptor->sizeof_message) != 0) return group;
    g_free(group);
    return (void *)defaults;
}

void child_set_assigned(struct child_record *child, Brood__ChildAssigned *assigned)
{
    if (child->assigned != &assigned_defaults) message_free(child->assigned);
    child->assigned = assigned;
}

void child_set_rare(struct child_record *child, Brood__ChildRare *rare)
{
    if (child->rare != &rare_defaults) message_free(child->rare);
    child->rare = rare;
}

/* A name like that of a surge replica is followed by the name without its suffix. */
static struct child_record *child_alloc(const char *name)
{
    size_t size = strlen(name) + 1;
    size_t original_size = is_surge_name(name) ? size - strlen(SURGE_SUFFIX) : 0;
    struct child_record *child = g_malloc(sizeof *child + size + original_size);
    *child = (struct child_record){.name = memcpy(child + 1, name, size)};
    g_strlcpy(child->name + size, name, original_size);
    g_atomic_ref_count_init(&child->references);
    return child;
}

const char *child_workload_name(const struct child_record *child)
{
    bool stands_in = child->rare->surge && is_surge_name(child->name);
    return child->spec->service ?: stands_in ? strchr(child->name, '\0') + 1 : child->name;
}

struct child_record *child_record_new(const char *name, struct spec *spec)
{
    struct child_record *child = child_alloc(name);
    child->is_worker = key_name_key(name) != NULL;
    child->spec = spec;
    child->reason = child->reported_reason = "";
    child->rare = group_copy(&rare_defaults.base, &rare_defaults.base);
    child->assigned = group_copy(&assigned_defaults.base, &assigned_defaults.base);
    return child;
}

void child_compact(struct child_record *child, struct string_cache *strings)
{
    string_cache_share(strings, &child->reason);
    string_cache_share(strings, &child->node);
    string_cache_share(strings, &child->previous_node);
    string_cache_share(strings, &child->reported_reason);
    string_cache_share(strings, &child->exit_signal);
    child->rare = group_share(&child->rare->base, &rare_defaults.base);
    child->assigned = group_share(&child->assigned->base, &assigned_defaults.base);
}

struct child_record *child_copy(const struct child_record *child)
{
    struct child_record *copy =
        record_copy_part(child_alloc(child->name), child, offsetof(struct child_record, place),
                         offsetof(struct child_record, rendered_child));
    copy->is_worker = child->is_worker;
    spec_ref(copy->spec);
    shared_string_ref(copy->reason);
    shared_string_ref(copy->node);
    shared_string_ref(copy->previous_node);
    shared_string_ref(copy->reported_reason);
    shared_string_ref(copy->exit_signal);
    copy->rare = group_copy(&child->rare->base, &rare_defaults.base);
    copy->assigned = group_copy(&child->assigned->base, &assigned_defaults.base);
    stored_state_ref(copy->stored);
    inbox_ref(copy->inbox);
    saved_files_ref(copy->files);
    copy->prefetch = NULL;
    child_set_prefetch(copy, child->prefetch);
    copy->ports = g_memdup2(child->ports, child->port_count * sizeof *child->ports);
    for (size_t i = 0; i < child->port_count; i++)
        copy->ports[i].label = g_strdup(child->ports[i].label);
    return copy;
}

bool child_is_temporary_key(const struct child_record *child)
{
    return child->is_worker && key_name_is_temporary(child->name);
}

const char *child_key(const struct child_record *child)
{
    return child->is_worker ? key_name_key(child->name) : NULL;
}

bool child_is_asleep(const struct child_record *child)
{
    return child->is_worker && child->node == NULL &&
           child->desired == BROOD__DESIRED__DESIRED_STOPPED;
}

void child_set_stored(struct child_record *child, struct stored_state *stored)
{
    stored_state_unref(child->stored);
    child->stored = stored;
}

static void child_clear_ports(struct child_record *child)
{
    for (size_t i = 0; i < child->port_count; i++)
        g_free(child->ports[i].label);
    g_clear_pointer(&child->ports, g_free);
    child->port_count = 0;
}

void child_unref(struct child_record *child)
{
    if (child == NULL || !g_atomic_int_dec_and_test(&child->references)) return;
    child_clear_ports(child);
    spec_unref(child->spec);
    shared_string_unref(child->reason);
    shared_string_unref(child->node);
    shared_string_unref(child->previous_node);
    shared_string_unref(child->reported_reason);
    shared_string_unref(child->exit_signal);
    child_set_assigned(child, NULL);
    child_set_rare(child, NULL);
    child_set_prefetch(child, NULL);
    stored_state_unref(child->stored);
    inbox_unref(child->inbox);
    saved_files_unref(child->files);
    g_free(child->rendered_child);
    g_free(child->rendered_name);
    g_free(child);
}

static bool has_joined(const struct child_record *child, const char *group)
{
    return strings_contain(child->rare->joined, child->rare->n_joined, group);
}

bool child_in_group(const struct child_record *child, const char *group)
{
    return spec_in_group(child->spec, group) || has_joined(child, group);
}

GPtrArray *child_groups(const struct child_record *child)
{
    GPtrArray *groups = g_ptr_array_new();
    for (size_t i = 0; i < child->spec->rare->group_count; i++)
        g_ptr_array_add(groups, child->spec->rare->groups[i]);
    for (size_t i = 0; i < child->rare->n_joined; i++)
        g_ptr_array_add(groups, child->rare->joined[i]);
    g_ptr_array_sort(groups, compare_strings);
    for (guint i = 1; i < groups->len;)
        if (strcmp(groups->pdata[i - 1], groups->pdata[i]) == 0)
            g_ptr_array_remove_index(groups, i);
        else i++;
    return groups;
}

void child_join(struct child_record *child, const char *group)
{
    Brood__ChildRare *rare = child->rare;
    if (has_joined(child, group)) return;
    MESSAGE_APPEND(rare, joined, g_strdup(group));
    qsort(rare->joined, rare->n_joined, sizeof *rare->joined, compare_strings);
}

void child_leave(struct child_record *child, const char *group)
{
    Brood__ChildRare *rare = child->rare;
    size_t kept = 0;
    for (size_t i = 0; i < rare->n_joined; i++)
        if (strcmp(rare->joined[i], group) == 0) g_free(rare->joined[i]);
        else rare->joined[kept++] = rare->joined[i];
    rare->n_joined = kept;
    if (kept == 0) STRINGS_CLEAR(rare, joined);
}

uint64_t child_fencing_token(const struct child_record *child)
{
    return child->incarnation == 0 ? 0 : child->epoch * 65536 + child->incarnation;
}

uint32_t child_restarts(const struct child_record *child)
{
    return child->restarts + (child->incarnation > 1 ? child->incarnation - 1 : 0);
}

void child_copy_status(struct child_record *child, const Brood__ChildStatus *status)
{
    child->reported_state = status->state;
    shared_string_set(&child->reported_reason, status->reason != NULL ? status->reason : "");
    child->incarnation = MAX(child->incarnation, status->incarnation);
    child->pid = status->pid;
    child_clear_ports(child);
    child->ports = g_malloc0_n(status->n_ports, sizeof *child->ports);
    child->port_count = (uint32_t)status->n_ports;
    for (size_t i = 0; i < status->n_ports; i++) {
        child->ports[i].label = g_strdup(status->ports[i]->key);
        child->ports[i].number = status->ports[i]->value;
    }
    if (status->last_exit != NULL) {
        child->has_exit = true;
        child->exit_code = status->last_exit->has_code ? status->last_exit->code : -1;
        shared_string_set(&child->exit_signal, status->last_exit->signal);
        child->exit_oom = status->last_exit->oom;
        child->exit_at_ms = status->last_exit->at;
    }
    if (status->has_started_at) child->started_at_ms = status->started_at;
    /* A process that is stopped before its execve has a start time too. */
    bool stops = status->state == BROOD__CHILD_STATE__STOPPING ||
                 status->state == BROOD__CHILD_STATE__STOPPED;
    if (status->started_at != 0 && !stops && child->assigned_generation == child->generation)
        child->has_run = true;
    child->rare->restart_at_ms = status->has_restart_at ? status->restart_at : 0;
    child->ready = status->ready;
    string_set(&child->assigned->status_text, status->status_text);
    string_set(&child->assigned->user, status->user);
    string_set(&child->assigned->last_failure, status->last_failure);
    child->assigned->reloaded_index = status->reloaded_index;
    child->assigned->reloading = status->reloading;
    string_set(&child->assigned->reload_error, status->reload_error);
    child->assigned->checked_index = status->checked_index;
    child->unkillable = status->unkillable;
    child->assigned->awaits_dependents = status->awaits_dependents;
    child->assigned->awaits_admission = status->awaits_admission;
    child->failure = status->failure;
    string_set(&child->assigned->replaced_file, status->replaced_file);
    string_set(&child->assigned->exceeded_limit, status->exceeded_limit);
    STRINGS_SET(child->assigned, limits_in_force, status->limits_in_force,
                status->n_limits_in_force);
    if (status->state == BROOD__CHILD_STATE__RUNNING) STRINGS_CLEAR(child->rare, tried_nodes);
}

void child_clear_assignment(struct child_record *child)
{
    child_set_assigned(child, group_copy(&assigned_defaults.base, &assigned_defaults.base));
    child_set_prefetch(child, NULL);
    shared_string_set(&child->previous_node, child->node);
    shared_string_set(&child->node, NULL);
    /* These are outside the group, so that a plain running child can share its defaults. */
    child->want_down = false;
    child->held = false;
    child->pid = 0;
    child->ready = false;
    child->unkillable = false;
}

void child_set_prefetch(struct child_record *child, const struct prefetch *prefetch)
{
    if (child->prefetch != NULL) {
        spec_unref(child->prefetch->outgoing);
        g_free(child->prefetch->error);
        g_clear_pointer(&child->prefetch, g_free);
    }
    if (prefetch == NULL) return;
    child->prefetch = g_new(struct prefetch, 1);
    *child->prefetch =
        (struct prefetch){spec_ref(prefetch->outgoing), prefetch->index, g_strdup(prefetch->error),
                          prefetch->done, prefetch->release};
}

struct child_record *child_copy_with_spec(const struct child_record *child, struct spec *spec)
{
    struct child_record *copy = child_copy(child);
    spec_unref(copy->spec);
    copy->spec = spec;
    STRINGS_CLEAR(copy->rare, tried_nodes);
    return copy;
}

bool child_is_unplaced(const struct child_record *child)
{
    return child->no_node_fits || child_awaits_data(child);
}

Brood__Child__WaitingFor child_waiting_for(const struct child_record *child)
{
    const Brood__ChildRare *rare = child->rare;
    if (child->state == BROOD__CHILD_STATE__UNKNOWN) return WAITING_FOR(CONTACT);
    if (child->assigned->stop_after != NULL) return WAITING_FOR(DEPENDENTS);
    if (child_owes_handoff(child)) return WAITING_FOR(HANDOFF);
    if (child->state == BROOD__CHILD_STATE__STOPPING) return WAITING_FOR(STOP);
    if (child_awaits_data(child)) return WAITING_FOR(DATA);
    if (child->no_node_fits || child_move_is_unplaced(child)) return WAITING_FOR(NODE);
    if (rare->turn == TURN(WAITS) || rare->suspended) return WAITING_FOR(SIBLING);
    if (child->state == BROOD__CHILD_STATE__BACKOFF) return WAITING_FOR(BACKOFF);
    if (child->state == BROOD__CHILD_STATE__PENDING || child->state == BROOD__CHILD_STATE__LOST)
        return WAITING_FOR(PLACEMENT);
    if (child->node == NULL && rare->schedule != NULL && !rare->schedule->paused &&
        child->desired == BROOD__DESIRED__DESIRED_RUNNING)
        return WAITING_FOR(SCHEDULE);
    if (child_is_left_to_sleep(child)) return WAITING_FOR(SLEEP);
    if (child_awaits_surge(child)) return WAITING_FOR(SURGE);
    if (child_move_waits(child) || child->prefetch != NULL) {
        if (child_is_left_to_finish(child)) return WAITING_FOR(RUN_END);
        if (child->assigned->move_after != NULL) return WAITING_FOR(DEPENDENTS);
        bool fetches = child->prefetch != NULL && !child->prefetch->done;
        return fetches ? WAITING_FOR(ARTIFACTS) : WAITING_FOR(BUDGET);
    }
    return child->state == BROOD__CHILD_STATE__STARTING ? WAITING_FOR(READINESS)
                                                        : WAITING_FOR(NOTHING);
}

bool child_is_held(const struct state *state, const struct child_record *child)
{
    if (child->held) return true;
    if (child->node == NULL ||
        !lease_parameters_is_unfenced(state_lease_parameters(state), child->node))
        return false;
    /* The process may have been started with `auto` before the spec changed or was bound. */
    return child->spec->partition == BROOD__PARTITION_POLICY__AUTO ||
           child->spec->partition == BROOD__PARTITION_POLICY__HOLD ||
           child->assigned_generation != child->generation;
}

bool child_wants_to_run(const struct child_record *child)
{
    return child->desired == BROOD__DESIRED__DESIRED_RUNNING && child->rare->ended_at_ms == 0;
}

bool child_serves(const struct child_record *child)
{
    return child != NULL && child->state == BROOD__CHILD_STATE__RUNNING &&
           child->rare->turn != TURN(WAITS);
}

bool child_is_up(const struct child_record *child)
{
    return child_serves(child) && child->assigned_generation == child->generation &&
           !child_is_reloading(child);
}

bool child_is_unavailable(const struct child_record *child)
{
    return child->desired == BROOD__DESIRED__DESIRED_RUNNING && !child_serves(child) &&
           child->state != BROOD__CHILD_STATE__COMPLETED &&
           child->spec->restart != BROOD__RESTART_POLICY__TEMPORARY;
}

Brood__ChildSpec *child_unpack_spec(const struct child_record *child, const struct spec *spec,
                                    ProtobufCAllocator *arena)
{
    Brood__ChildSpec *message = spec_unpack_in(spec, arena);
    if (arena != NULL) message->name = child->name;
    else if (g_strcmp0(message->name, child->name) != 0) string_set(&message->name, child->name);
    return message;
}

uint32_t child_assigned_release(const struct child_record *child)
{
    return child->prefetch != NULL ? child->prefetch->release : child->release;
}

struct spec *child_assigned_spec(const struct child_record *child)
{
    return child->prefetch != NULL ? child->prefetch->outgoing : child->spec;
}

bool failure_is_of_node(Brood__ChildStatus__Failure failure)
{
    return failure == BROOD__CHILD_STATUS__FAILURE__BAD_COMMAND ||
           failure == BROOD__CHILD_STATUS__FAILURE__BAD_USER ||
           failure == BROOD__CHILD_STATUS__FAILURE__BAD_ARTIFACT ||
           failure == BROOD__CHILD_STATUS__FAILURE__BAD_DIRECTORY ||
           failure == BROOD__CHILD_STATUS__FAILURE__START_FAILED;
}

bool child_has_tried(const struct child_record *child, const char *node)
{
    return strings_contain(child->rare->tried_nodes, child->rare->n_tried_nodes, node);
}

#define OVERLAPS_MAX 16 /* per child; beyond that the oldest is dropped */

static void remove_overlap(Brood__ChildRare *rare, size_t at)
{
    message_free(rare->overlaps[at]);
    rare->n_overlaps -= 1;
    memmove(rare->overlaps + at, rare->overlaps + at + 1,
            (rare->n_overlaps - at) * sizeof *rare->overlaps);
    if (rare->n_overlaps == 0) g_clear_pointer(&rare->overlaps, g_free);
}

void child_end_overlap(struct child_record *child, const char *node)
{
    for (size_t i = 0; i < child->rare->n_overlaps; i++) {
        if (strcmp(child->rare->overlaps[i]->node, node) == 0) {
            remove_overlap(child->rare, i);
            return;
        }
    }
}

void child_add_overlap(struct child_record *child, const char *node, uint64_t epoch)
{
    child_end_overlap(child, node);
    Brood__ChildRare *rare = child->rare;
    if (rare->n_overlaps >= OVERLAPS_MAX) remove_overlap(rare, 0);
    Brood__Overlap *overlap = message_new(&brood__overlap__descriptor);
    overlap->node = g_strdup(node);
    overlap->epoch = epoch;
    MESSAGE_APPEND(rare, overlaps, overlap);
}

uint64_t child_overlap_on(const struct child_record *child, const char *node)
{
    EACH_REPEATED (const Brood__Overlap, overlap, child->rare, overlaps)
        if (strcmp(overlap->node, node) == 0) return overlap->epoch;
    return 0;
}

/* ------------------------------------------------------------ supervisors */

struct supervisor_record *supervisor_record_new(const Brood__ApplicationSettings *spec)
{
    struct supervisor_record *supervisor = g_new0(struct supervisor_record, 1);
    g_atomic_ref_count_init(&supervisor->references);
    supervisor->name = g_strdup(spec->name);
    supervisor->spec = supervisor_canonical_copy(spec);
    supervisor->reason = g_strdup("");
    supervisor->restart_reason = g_strdup("");
    return supervisor;
}

struct supervisor_record *supervisor_copy(const struct supervisor_record *supervisor)
{
    struct supervisor_record *copy =
        record_copy_part(g_new(struct supervisor_record, 1), supervisor,
                         offsetof(struct supervisor_record, name), sizeof *supervisor);
    g_atomic_ref_count_init(&copy->references);
    copy->name = g_strdup(supervisor->name);
    copy->spec = message_copy(&supervisor->spec->base);
    copy->reason = g_strdup(supervisor->reason);
    copy->restart_reason = g_strdup(supervisor->restart_reason);
    if (supervisor->window != NULL) copy->window = message_copy(&supervisor->window->base);
    return copy;
}

bool supervisor_is_ordered(const struct supervisor_record *supervisor)
{
    return supervisor->spec->strategy != BROOD__APPLICATION_SETTINGS__STRATEGY__ONE_FOR_ONE;
}

bool child_is_ordered_by(const struct child_record *child,
                         const struct supervisor_record *supervisor)
{
    return supervisor_is_ordered(supervisor) && !child->rare->surge && !child->spec->scheduled &&
           !child->is_worker;
}

void supervisor_unref(struct supervisor_record *supervisor)
{
    if (supervisor == NULL || !g_atomic_int_dec_and_test(&supervisor->references)) return;
    g_free(supervisor->name);
    message_free(supervisor->spec);
    g_free(supervisor->reason);
    g_free(supervisor->restart_reason);
    message_free(supervisor->window);
    g_free(supervisor);
}

/* ------------------------------------------------------------------- nodes */

struct node_record *node_new(const char *name)
{
    struct node_record *node = g_new0(struct node_record, 1);
    g_atomic_ref_count_init(&node->references);
    node->name = g_strdup(name);
    node->reason = g_strdup("");
    node->eligible = true;
    node->registration = message_new(&brood__agent_registration__descriptor);
    return node;
}

void node_set_reason(struct node_record *node, const char *reason)
{
    string_set(&node->reason, reason);
    node->claims_ignored = false;
}

static void add_label(Brood__AgentRegistration *registration, const char *key, const char *value)
{
    Brood__StringEntry *label = message_new(&brood__string_entry__descriptor);
    label->key = g_strdup(key);
    label->value = g_strdup(value);
    MESSAGE_APPEND(registration, labels, label);
}

void node_set_labels(struct node_record *node, Brood__StringEntry *const *labels, size_t count)
{
    Brood__AgentRegistration *own = node->registration;
    g_assert(count == 0 || labels != own->labels);
    for (size_t i = 0; i < own->n_labels; i++)
        message_free(own->labels[i]);
    g_clear_pointer(&own->labels, g_free);
    own->n_labels = 0;
    for (size_t i = 0; i < count; i++)
        if (!label_is_automatic(labels[i]->key)) add_label(own, labels[i]->key, labels[i]->value);
    if (own->arch != NULL) add_label(own, LABEL_ARCH, own->arch);
    if (own->os != NULL) add_label(own, LABEL_OS, own->os);
    message_sort_entries(own->labels, own->n_labels);
}

bool node_has_server_label(const struct node_record *node)
{
    EACH_REPEATED (const Brood__StringEntry, label, node->registration, labels)
        if (strcmp(label->key, LABEL_SERVER) == 0) return true;
    return false;
}

void node_set_server_label(struct node_record *node, bool is_server)
{
    if (node_has_server_label(node) == is_server) return;
    Brood__AgentRegistration *own = node->registration;
    if (is_server) {
        add_label(own, LABEL_SERVER, "true");
        message_sort_entries(own->labels, own->n_labels);
        return;
    }
    message_autofree Brood__AgentRegistration *former = message_copy(&own->base);
    node_set_labels(node, former->labels, former->n_labels);
}

/* An agent sends its labels at every registration. Unless they changed, keep the current ones,
 * which an operator may have edited. */
static void update_agent_labels(struct node_record *node, Brood__StringEntry *const *labels,
                                size_t count)
{
    g_autoptr(GString) text = g_string_new(NULL);
    for (size_t i = 0; i < count; i++)
        g_string_append_printf(text, "%s=%s\n", labels[i]->key, labels[i]->value);
    if (g_strcmp0(text->str, node->agent_labels) == 0) return;
    string_set(&node->agent_labels, text->str);
    node_set_labels(node, labels, count);
}

struct node_record *node_copy(const struct node_record *node)
{
    struct node_record *copy = record_copy_part(g_new(struct node_record, 1), node,
                                                offsetof(struct node_record, name), sizeof *node);
    g_atomic_ref_count_init(&copy->references);
    copy->name = g_strdup(node->name);
    copy->registration = message_copy(&node->registration->base);
    copy->reason = g_strdup(node->reason);
    copy->agent_labels = g_strdup(node->agent_labels);
    return copy;
}

void node_copy_registration(struct node_record *node, const Brood__AgentRegistration *registration)
{
    message_autofree Brood__AgentRegistration *old = node->registration;
    Brood__AgentRegistration kept = *registration;
    kept.n_children = kept.n_former = kept.base.n_unknown_fields = 0;
    kept.past = NULL;
    kept.has_uptime_ms = kept.has_shutting_down = false;
    kept.has_containment = kept.has_weight = true;
    kept.weight = CLAMP(kept.weight, 1, LIMIT_NODE_WEIGHT);
    kept.n_labels = 0;
    node->registration = message_copy(&kept.base);
    node_set_labels(node, old->labels, old->n_labels);
    update_agent_labels(node, registration->labels, registration->n_labels);
}

bool node_is_gone(const struct node_record *node)
{
    return node->state == BROOD__NODE_STATE__NODE_LOST ||
           node->state == BROOD__NODE_STATE__NODE_LEFT;
}

bool node_is_avoided(const struct node_record *node)
{
    return node->condition != MACHINE(NONE);
}

void node_unref(struct node_record *node)
{
    if (node == NULL || !g_atomic_int_dec_and_test(&node->references)) return;
    g_free(node->name);
    message_free(node->registration);
    g_free(node->agent_labels);
    g_free(node->reason);
    g_free(node);
}

/* -------------------------------------------------------- registered names */

struct name_record *name_record_new(const char *name, Brood__NameSpec *spec)
{
    struct name_record *record = g_new0(struct name_record, 1);
    g_atomic_ref_count_init(&record->references);
    record->name = g_strdup(name);
    record->spec = spec;
    return record;
}

void name_unref(struct name_record *record)
{
    if (record == NULL || !g_atomic_int_dec_and_test(&record->references)) return;
    message_free(record->spec);
    g_free(record->name);
    g_free(record);
}
