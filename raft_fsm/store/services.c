#include "raft_fsm/store/services.h"
#include "lib/base/compare.h"
#include "lib/base/message.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/store/changes.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/exposed.h"
#include "raft_fsm/store/keys_internal.h"
#include "raft_fsm/store/release_views.h"
#include "raft_fsm/store/replica_counts.h"
#include "raft_fsm/store/rollouts_internal.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/services_internal.h"
#include "raft_fsm/store/stranded_keys.h"
#include "raft_fsm/store/worker_health.h"
#include "raft_fsm/store/workload.h"
#include <string.h>

/* ------------------------------------------------------------------ records */

struct service_record *service_record_new(struct spec *spec)
{
    struct service_record *service = g_new0(struct service_record, 1);
    g_atomic_ref_count_init(&service->references);
    service->spec = spec;
    service->name = spec->service;
    return service;
}

struct service_record *service_copy(const struct service_record *service)
{
    struct service_record *copy = service_record_new(spec_ref(service->spec));
    copy->revision = service->revision;
    copy->lineage = service->lineage;
    copy->count = service->count;
    if (service->update != NULL) copy->update = message_copy(&service->update->base);
    copy->start_first = service->start_first;
    copy->keep_count = service->keep_count;
    copy->stopped = service->stopped;
    copy->create_index = service->create_index;
    copy->modify_index = service->modify_index;
    return copy;
}

void service_unref(struct service_record *service)
{
    if (service == NULL || !g_atomic_int_dec_and_test(&service->references)) return;
    spec_unref(service->spec);
    message_free(service->update);
    g_free(service);
}

void service_set_converged(const struct service_record *service, bool converged)
{
    if (service != NULL) g_atomic_int_set((int *)&service->converged, converged);
}

/* ---------------------------------------------------------------- the store */

struct services *services_new(void)
{
    struct services *services = g_new0(struct services, 1);
    services->all = g_tree_new_full(compare_keys, NULL, NULL, (GDestroyNotify)service_unref);
    services->per_node = g_tree_new_full(compare_keys, NULL, NULL, NULL);
    services->touched_nodes = g_tree_new_full(compare_keys, NULL, g_free, NULL);
    services->replica_counts = replica_counts_new();
    return services;
}

void services_free(struct services *services)
{
    g_tree_unref(services->touched_nodes);
    g_tree_unref(services->per_node);
    g_tree_unref(services->all);
    g_hash_table_unref(services->replica_counts);
    g_free(services);
}

static void announce(struct state *state, const struct service_record *service, const char *type)
{
    struct event event = {.topic = BROOD__EVENT__TOPIC__SERVICE,
                          .type = type,
                          .name = service->name,
                          .supervisor = service->spec->supervisor,
                          .state = -1,
                          .previous_state = -1};
    state_emit(state, &event);
}

void state_load_service(struct state *state, struct service_record *service)
{
    exposed_record_service(state, state_service(state, service->name), service);
    blobs_count_service(state->blobs, service, 1);
    blobs_count_service(state->blobs, state_service(state, service->name), -1);
    g_tree_remove(state->services->per_node, service->name);
    g_tree_replace(state->services->all, (char *)service->name, service);
    if (service->count == COUNT_PER_NODE)
        g_tree_insert(state->services->per_node, (char *)service->name, service);
    keys_follow_service(state, service);
}

void state_store_service(struct state *state, struct service_record *next, const char *type)
{
    next->modify_index = state->index;
    const struct service_record *old = state_service(state, next->name);
    struct key_table *keys = state_key_table(state, next->name);
    if (keys != NULL && old != NULL && old->stopped) keys->head->resumed_ms = state->steady_ms;
    announce(state, next, type);
    waiting_moves_touch(state->waiting_moves, next->name); /* its budget may have changed */
    state_load_service(state, next);
}

void state_remove_service(struct state *state, const char *name)
{
    const struct service_record *service = state_service(state, name);
    state->specs_index = state->index;
    announce(state, service, "removed");
    rollouts_record_write(state, name);
    exposed_record_service(state, service, NULL);
    blobs_count_service(state->blobs, service, -1);
    g_tree_remove(state->services->per_node, name);
    g_tree_remove(state->services->all, name);
}

/* ------------------------------------------------------------------ reading */

const struct service_record *state_service(const struct state *state, const char *name)
{
    return g_tree_lookup(state->services->all, name);
}

const struct service_record *state_service_of(const struct state *state,
                                              const struct child_record *child)
{
    return child->spec->service != NULL ? state_service(state, child->spec->service) : NULL;
}

struct record_walk walk_services(const struct state *state, const char *after)
{
    return walk_tree(state->services->all, after, walk_next_value);
}

size_t state_service_count(const struct state *state)
{
    return (size_t)g_tree_nnodes(state->services->all);
}

/* The names of a service's children begin with "SERVICE-" or "SERVICE/". Those of other children
 * may begin with the former too, or sort between the two. */
static const void *next_of_service(struct record_walk *walk)
{
    for (const struct child_record *child; (child = child_map_next(walk)) != NULL;) {
        if (g_strcmp0(child->spec->service, walk->key) == 0) return child;
        if (!g_str_has_prefix(child->name, walk->key) || child->name[strlen(walk->key)] > '/')
            break;
    }
    return NULL;
}

struct record_walk walk_service_children(const struct state *state, const char *service,
                                         const char *after)
{
    g_autofree char *prefix = g_strconcat(service, "-", NULL);
    if (after == NULL || strcmp(after, prefix) < 0) after = prefix;
    return (struct record_walk){next_of_service, .names = name_set_after(state->children, after),
                                .key = service};
}

static const void *next_replica(struct record_walk *walk)
{
    for (const struct child_record *child; (child = next_of_service(walk)) != NULL;)
        if (!child_is_asleep(child)) return child;
    return NULL;
}

struct record_walk walk_replicas(const struct state *state, const char *service, const char *after)
{
    struct record_walk walk = walk_service_children(state, service, after);
    walk.next = next_replica;
    return walk;
}

/* Merges the members at `position` with the replicas, the next of which is `ahead`. */
static const void *next_member_or_replica(struct record_walk *walk)
{
    const struct child_record *replica = walk->ahead;
    if (replica == NULL) return walk_next_value(walk);
    int order = walk->position != NULL ? strcmp(g_tree_node_key(walk->position), replica->name) : 1;
    if (order >= 0) walk->ahead = next_replica(walk);
    return order <= 0 ? walk_next_value(walk) : replica;
}

struct record_walk walk_members_and_replicas(const struct state *state, const char *group,
                                             const char *after)
{
    struct record_walk walk = walk_replicas(state, group, after);
    walk.ahead = next_replica(&walk);
    walk.position = walk_members(state, group, after).position;
    walk.next = next_member_or_replica;
    return walk;
}

bool child_is_replica_of(const struct child_record *child, const char *service)
{
    return !child->rare->surge && g_strcmp0(child->spec->service, service) == 0;
}

static bool each_wanted_on_node(const struct state *state, const struct spec *spec,
                                wanted_visitor visit, void *data)
{
    message_autofree Brood__ChildSpec *message = spec_unpack(spec);
    for (struct node_cursor at = {0}; state_next_node(state, &at);) {
        if (!per_node_wants(state, message, at.node)) continue;
        g_autofree char *name = replica_name_on_node(spec->service, at.node->name);
        if (!visit(name, state_child(state, name), data)) return false;
    }
    return true;
}

/* Most replicas exist. Walking them costs much less than making and looking up each name. */
bool replicas_each_wanted(const struct state *state, const struct spec *spec, int32_t count,
                          wanted_visitor visit, void *data)
{
    if (count == COUNT_PER_NODE) return each_wanted_on_node(state, spec, visit, data);
    g_autoptr(GPtrArray) by_index =
        count == COUNT_ON_DEMAND ? workload_children(state, spec->service) : g_ptr_array_new();
    if (count != COUNT_ON_DEMAND) {
        g_ptr_array_set_size(by_index, count);
        EACH_CHILD (replica, walk_replicas(state, spec->service, NULL)) {
            int64_t index = replica_index(replica->spec->service, replica->name);
            if (index >= 0 && index < by_index->len) by_index->pdata[index] = (void *)replica;
        }
    }
    for (guint i = 0; i < by_index->len; i++) {
        const struct child_record *replica = by_index->pdata[i];
        g_autofree char *name = replica == NULL ? replica_name(spec->service, i) : NULL;
        bool goes_on = replica != NULL ? visit(replica->name, replica, data)
                                       : visit(name, state_child(state, name), data);
        if (!goes_on) return false;
    }
    return true;
}

/* `unpacked` is the service's template, if that is per node. */
static bool is_surplus(const struct state *state, const struct service_record *service,
                       const Brood__ChildSpec *unpacked, const struct child_record *replica)
{
    if (replica->is_worker) return false;
    const char *pinned = replica->rare->pinned_node;
    if (unpacked != NULL)
        return pinned == NULL || !per_node_wants(state, unpacked, state_node(state, pinned));
    return pinned != NULL || replica_index(service->name, replica->name) >= service->count;
}

static Brood__ChildSpec *unpack_if_per_node(const struct service_record *service)
{
    return service->count == COUNT_PER_NODE ? spec_unpack(service->spec) : NULL;
}

bool replica_is_surplus(const struct state *state, const struct service_record *service,
                        const struct child_record *replica)
{
    message_autofree Brood__ChildSpec *unpacked = unpack_if_per_node(service);
    return is_surplus(state, service, unpacked, replica);
}

bool replica_has_its_spec(const struct child_record *replica)
{
    return spec_equal(child_assigned_spec(replica), replica->spec) ||
           child_is_left_to_finish(replica);
}

bool replica_is_outdated(const struct service_record *service, const struct child_record *replica)
{
    if (replica->state == BROOD__CHILD_STATE__COMPLETED) return false;
    return !spec_equal(replica->spec, service->spec) || !replica_has_its_spec(replica);
}

bool child_is_member(const struct child_record *child)
{
    return child->spec->bound && child->spec->service != NULL && !child->is_worker &&
           !spec_is_job(child->spec);
}

bool replica_leaves_with_node(const struct child_record *child)
{
    return child->rare->pinned_node != NULL &&
           (!child->spec->bound || child_binding(child) == NULL);
}

bool worker_is_in_transit(const struct child_record *child)
{
    bool has_failed = child->rare->streak > 0 || child->rare->worker_failure != NULL;
    bool restarts = has_failed && child->state != BROOD__CHILD_STATE__STOPPING;
    return child->is_worker && !child_is_unplaced(child) && !restarts &&
           (child->state == BROOD__CHILD_STATE__PENDING ||
            child->state == BROOD__CHILD_STATE__STARTING ||
            child->state == BROOD__CHILD_STATE__STOPPING);
}

struct service_counts state_service_counts(const struct state *state,
                                           const struct service_record *service)
{
    message_autofree Brood__ChildSpec *unpacked = unpack_if_per_node(service);
    struct key_totals keys = state_key_totals(state, service->name);
    struct replica_totals totals = state_replica_totals(state, service);
    struct service_counts counts = {.count = (uint32_t)MAX(service->count, 0),
                                    .replicas = totals.replicas,
                                    .ready = totals.ready,
                                    .outdated = totals.outdated,
                                    .unknown = totals.unknown,
                                    .sleeping = keys.asleep,
                                    .state_bytes = keys.state_bytes};
    for (struct node_cursor at = {0}; unpacked != NULL && state_next_node(state, &at);)
        counts.count += per_node_wants(state, unpacked, at.node);
    counts.count += totals.workers - totals.workers_in_transit;
    if (totals.workers == totals.replicas) return counts; /* a worker is never surplus */
    EACH_CHILD (replica, walk_replicas(state, service->name, NULL)) {
        if (replica->rare->surge || replica->removing) continue;
        counts.surplus += is_surplus(state, service, unpacked, replica);
    }
    return counts;
}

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
                                               const struct service_record *service,
                                               Brood__Service__State of_awake)
{
    if (of_awake != SERVICE_STATE(READY)) return of_awake;
    if (service_total_failure(state, service->name, state->steady_ms) != NULL)
        return SERVICE_STATE(DOWN);
    g_autoptr(GPtrArray) stranded = service_stranded_keys(state, service);
    return stranded->len > 0 ? SERVICE_STATE(DEGRADED) : of_awake;
}

static struct service_counts single_counts(const struct child_record *child)
{
    bool is_behind = child->prefetch != NULL;
    return (struct service_counts){.count = 1,
                                   .replicas = 1,
                                   .ready = child->state == BROOD__CHILD_STATE__RUNNING,
                                   .unknown = child->state == BROOD__CHILD_STATE__UNKNOWN,
                                   .outdated = is_behind && !spec_is_job(child->spec)};
}

Brood__Service *workload_describe(const struct state *state, const struct workload *workload)
{
    struct service_counts counts = workload->service != NULL
                                       ? state_service_counts(state, workload->service)
                                       : single_counts(workload->child);
    const struct change *change = state_change(state, workload->name);
    Brood__Service *shown = message_new(&brood__service__descriptor);
    shown->name = g_strdup(workload->name);
    shown->spec = spec_unpack(workload->newest.spec);
    spec_fill_defaults(shown->spec);
    if (workload->update != NULL) shown->update = message_copy(&workload->update->base);
    shown->desired = g_strdup(workload->stopped ? "stopped" : "running");
    if (change != NULL) shown->rollout = g_strdup(change->rollout->head->id);
    MESSAGE_SET(shown, revision, workload->newest.number);
    MESSAGE_SET(shown, count, counts.count);
    shown->release = label_of_spec(state, workload->name, workload->newest.spec);
    MESSAGE_SET(shown, per_node, workload->count == COUNT_PER_NODE);
    MESSAGE_SET(shown, on_demand, workload->count == COUNT_ON_DEMAND);
    MESSAGE_SET(shown, sleeping, counts.sleeping);
    MESSAGE_SET(shown, state_bytes, counts.state_bytes);
    MESSAGE_SET(shown, single, workload->child != NULL);
    MESSAGE_SET(shown, deployed, workload->deployed);
    MESSAGE_SET(shown, start_first, workload->start_first);
    MESSAGE_SET(shown, replicas, counts.replicas);
    MESSAGE_SET(shown, ready, counts.ready);
    MESSAGE_SET(shown, outdated, counts.outdated);
    MESSAGE_SET(shown, surplus, counts.surplus);
    MESSAGE_SET(shown, mixed, change == NULL && counts.outdated + counts.surplus > 0);
    MESSAGE_SET(shown, ran_well, workload->newest.lineage.ran_well);
    MESSAGE_SET(shown, create_index, workload->create_index);
    MESSAGE_SET(shown, modify_index, workload->modify_index);
    MESSAGE_SET(shown, state,
                summarise(shown, change, workload->stopped, spec_is_job(workload->newest.spec),
                          counts.unknown > 0));
    if (shown->on_demand) shown->state = consider_sleepers(state, workload->service, shown->state);
    return shown;
}

Brood__Service *service_describe(const struct state *state, const struct service_record *service)
{
    struct workload workload = service_workload(service);
    return workload_describe(state, &workload);
}

/* -------------------------------------------------------- per-node services */

/* A replica leaves a draining node last, because the others may rely on it. One that is held on a
 * lost node may still be running there. A member stays for as long as its node exists. */
bool node_keeps_replica(const struct state *state, const char *service,
                        const struct node_record *node)
{
    if (node == NULL) return false;
    if (!node->draining && !node_is_gone(node)) return true;
    g_autofree char *name = replica_name_on_node(service, node->name);
    const struct child_record *replica = state_child(state, name);
    bool exists = replica != NULL && !replica->removing;
    if (exists && child_is_replica_of(replica, service) && replica->spec->bound &&
        child_binding(replica) != NULL)
        return true;
    if (node_is_gone(node)) return exists && child_is_held(state, replica);
    message_autofree Brood__ChildSpec *spec = exists ? spec_unpack(replica->spec) : NULL;
    bool has_member = false, needs_member = false; /* if so, the agent stops the two in order */
    EACH_CHILD (child, walk_assigned(state, node->name, 0)) {
        if (child->rare->pinned_node == NULL) return true;
        if (spec == NULL || replica_leaves_with_node(child)) continue;
        has_member = true;
        needs_member |=
            strings_contain(spec->stop_before, spec->n_stop_before, child->spec->service);
    }
    return has_member && !needs_member;
}

bool per_node_wants(const struct state *state, const Brood__ChildSpec *spec,
                    const struct node_record *node)
{
    return node_keeps_replica(state, spec->service, node) &&
           node_unmet_constraint(node, spec) == NULL;
}

const char *per_node_node_of(const struct state *state, const char *service, const char *replica)
{
    if (strlen(replica) <= strlen(service)) return NULL;
    const struct node_record *named = state_node(state, replica + strlen(service) + 1);
    if (named != NULL) return named->name;
    for (struct node_cursor at = {0}; state_next_node(state, &at);) { /* its name was shortened */
        g_autofree char *name = replica_name_on_node(service, at.node->name);
        if (strcmp(name, replica) == 0) return at.node->name;
    }
    return NULL;
}
