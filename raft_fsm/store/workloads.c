#include "raft_fsm/store/workloads.h"
#include "lib/base/compare.h"
#include "lib/base/message.h"
#include "lib/model/advice.h"
#include "raft_fsm/store/applications.h"
#include "raft_fsm/store/blobs.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/downloads.h"
#include "raft_fsm/store/exposed.h"
#include "raft_fsm/store/keys_internal.h"
#include "raft_fsm/store/replica_counts.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/workloads_internal.h"
#include <string.h>

/* ------------------------------------------------------------------ records */

static struct workload *record_of(const char *name)
{
    return name != NULL ? (void *)(name - offsetof(struct workload, name)) : NULL;
}

struct workload *workload_new(const char *name)
{
    size_t size = strlen(name) + 1;
    struct workload *workload =
        g_malloc0(MAX(offsetof(struct workload, name) + size, sizeof *workload));
    g_atomic_ref_count_init(&workload->references);
    memcpy(workload->name, name, size);
    return workload;
}

struct workload *workload_copy(const struct workload *workload)
{
    struct workload *copy = workload_new(workload->name);
    revision_set(&copy->wanted, workload->wanted);
    revision_set(&copy->last_good, workload->last_good);
    record_copy_part(copy, workload, offsetof(struct workload, spec_index),
                     offsetof(struct workload, name));
    return copy;
}

void workload_unref(struct workload *workload)
{
    if (workload == NULL || !g_atomic_int_dec_and_test(&workload->references)) return;
    revision_unref(workload->wanted);
    revision_unref(workload->last_good);
    g_free(workload);
}

void service_set_converged(const struct workload *service, bool converged)
{
    if (service != NULL) g_atomic_int_set((int *)&service->converged, converged);
}

struct revision *workload_revise(const struct workload *workload, const struct spec *spec,
                                 int32_t count, const Brood__EntryRule *rule,
                                 const struct revision *like)
{
    if (workload == NULL) return revision_new(spec, count, rule, like);
    const struct revision *known = workload->wanted;
    if (revision_has_rule(known, rule)) like = known;
    if (!spec_equal(known->spec, spec)) known = workload->last_good;
    if (!spec_equal(revision_spec(known), spec)) return revision_new(spec, count, rule, like);
    if (revision_has_rule(known, rule)) return revision_with_count(known, count);
    struct revision *revision = revision_new(known->spec, count, rule, like);
    revision->release = known->release;
    return revision;
}

/* ---------------------------------------------------------------- the store */

static void ref_record(char *name)
{
    workload_ref(record_of(name));
}

static void unref_record(char *name)
{
    workload_unref(record_of(name));
}

struct workloads *workloads_new(void)
{
    struct workloads *store = g_new0(struct workloads, 1);
    store->all = name_set_new(ref_record, unref_record);
    store->services = name_set_new(NULL, NULL);
    store->per_node = name_set_new(NULL, NULL);
    store->downloaded = name_set_new(NULL, NULL);
    store->by_supervisor =
        g_hash_table_new_full(g_str_hash, g_str_equal, g_free, (GDestroyNotify)name_set_free);
    store->retired = g_ptr_array_new_with_free_func((GDestroyNotify)workload_unref);
    store->touched_nodes = g_tree_new_full(compare_keys, NULL, g_free, NULL);
    store->replica_counts = replica_counts_new();
    return store;
}

void workloads_free(struct workloads *workloads)
{
    g_hash_table_unref(workloads->replica_counts);
    g_tree_unref(workloads->touched_nodes);
    g_ptr_array_unref(workloads->retired);
    g_hash_table_unref(workloads->by_supervisor);
    name_set_free(workloads->downloaded);
    name_set_free(workloads->per_node);
    name_set_free(workloads->services);
    name_set_free(workloads->all);
    g_free(workloads);
}

/* Moves a workload from the set of one key to that of another. A NULL key has no set. */
static void reindex(GHashTable *index, const char *from, const char *to, char *name)
{
    if (from != NULL && g_strcmp0(from, to) != 0) {
        struct name_set *former = g_hash_table_lookup(index, from);
        name_set_remove(former, name);
        if (name_set_count(former) == 0) g_hash_table_remove(index, from);
    }
    if (to == NULL) return;
    struct name_set *set = g_hash_table_lookup(index, to);
    if (set == NULL) {
        set = name_set_new(NULL, NULL);
        g_hash_table_insert(index, g_strdup(to), set);
    }
    name_set_put(set, name);
}

static const struct workload *unless_single(const struct workload *workload)
{
    return workload != NULL && workload->wanted->count != COUNT_SINGLE ? workload : NULL;
}

/* Updates everything but the set of all. Either record may be NULL. */
static void replace_record(struct state *state, const struct workload *old, struct workload *next,
                           char *name)
{
    static const struct spec_rare no_fields;
    static const struct spec none = {.rare = &no_fields};
    struct workloads *store = state->workloads;
    const struct spec *from = old != NULL ? old->wanted->spec : &none;
    const struct spec *to = next != NULL ? next->wanted->spec : &none;
    if (old != NULL) g_ptr_array_add(store->retired, workload_ref(old));
    reindex(store->by_supervisor, from->application, to->application, name);
    blobs_count_spec(state->blobs, to, 1);
    blobs_count_spec(state->blobs, from, -1);
    name_set_remove(store->downloaded, name);
    if (next != NULL && revision_is_downloaded_ahead(next->wanted))
        name_set_put(store->downloaded, name);
    old = unless_single(old);
    const struct workload *service = unless_single(next);
    if (old == NULL && service == NULL) return;
    exposed_record_service(state, old, service);
    name_set_remove(store->services, name);
    name_set_remove(store->per_node, name);
    if (service == NULL) return;
    name_set_put(store->services, name);
    if (service->wanted->count == COUNT_PER_NODE) name_set_put(store->per_node, name);
}

static void announce(struct state *state, const struct workload *workload, const char *type)
{
    struct event event = {.topic = BROOD__EVENT__TOPIC__SERVICE,
                          .type = type,
                          .name = workload->name,
                          .application = application_name(workload->name, workload->wanted->spec),
                          .state = -1,
                          .previous_state = -1};
    state_emit(state, &event);
}

void state_load_workload(struct state *state, struct workload *workload)
{
    replace_record(state, state_workload(state, workload->name), workload, workload->name);
    name_set_put(state->workloads->all, workload->name);
    keys_follow_service(state, workload);
}

/* Either record may be NULL. */
static void record_downloads(struct state *state, const struct workload *old,
                             const struct workload *next)
{
    const struct revision *from = old != NULL ? old->wanted : NULL;
    const struct revision *to = next != NULL ? next->wanted : NULL;
    if (from != to && (revision_is_downloaded_ahead(from) || revision_is_downloaded_ahead(to)))
        state->downloads_index = state->index;
}

void state_store_workload(struct state *state, struct workload *next, const char *type)
{
    next->modify_index = state->index;
    record_downloads(state, state_workload(state, next->name), next);
    removed_data_follow(state, state_workload(state, next->name), next);
    const struct workload *old = state_service(state, next->name);
    struct key_table *keys = old != NULL ? state_key_table(state, next->name) : NULL;
    uint64_t expire_ms = keys != NULL && keys->expire_ms != 0 ? keys->expire_ms : UINT64_MAX;
    if (old != NULL || unless_single(next) != NULL) {
        announce(state, next, type);
        waiting_moves_touch(state->waiting_moves, next->name); /* its budget may have changed */
    }
    state_load_workload(state, next);
    /* A release or a rollback that shortens on_demand.expire_ms must not delete old keys at once.
     */
    if (keys != NULL && (old->stopped || (keys->expire_ms != 0 && keys->expire_ms < expire_ms)))
        keys->head->resumed_ms = state->steady_ms;
}

void state_remove_workload(struct state *state, const char *name)
{
    const struct workload *workload = state_workload(state, name);
    state->specs_index = state->index;
    if (unless_single(workload) != NULL) announce(state, workload, "removed");
    record_downloads(state, workload, NULL);
    replace_record(state, workload, NULL, (char *)workload->name);
    name_set_remove(state->workloads->all, workload->name);
}

/* ------------------------------------------------------------------ reading */

const struct workload *workload_set_get(const struct name_set *set, const char *name)
{
    return record_of(name_set_get(set, name));
}

static const void *next_workload(struct record_walk *walk)
{
    return record_of(name_cursor_next(&walk->names));
}

struct record_walk workload_set_walk(const struct name_set *set, const char *after)
{
    struct record_walk walk = {.next = next_workload};
    if (set != NULL) walk.names = name_set_after(set, after);
    return walk;
}

const struct workload *state_workload(const struct state *state, const char *name)
{
    return workload_set_get(state->workloads->all, name);
}

const struct workload *state_service(const struct state *state, const char *name)
{
    return workload_set_get(state->workloads->services, name);
}

const struct workload *state_service_of(const struct state *state, const struct child_record *child)
{
    return child->spec->service != NULL ? state_workload(state, child->spec->service) : NULL;
}

const struct workload *state_workload_of(const struct state *state,
                                         const struct child_record *child)
{
    return state_workload(state, child->spec->service ?: child->name);
}

bool state_no_workload(const struct state *state, const char *name, struct fault *fault)
{
    g_autoptr(child_scope) child = state_child_or_sleeper(state, name);
    if (child == NULL && strchr(name, '/') != NULL) return state_no_child(state, name, "", fault);
    if (child == NULL || child->removing || child->spec->service == NULL)
        return fault_set(fault, FAULT_NOT_FOUND, "", "service or child '%s' not found", name);
    return fault_set(fault, FAULT_NOT_FOUND, "", "'%s' is a %s; specify its service '%s'", name,
                     child->is_worker ? "key" : "replica", child->spec->service);
}

struct record_walk walk_workloads(const struct state *state, const char *after)
{
    return workload_set_walk(state->workloads->all, after);
}

struct record_walk walk_services(const struct state *state, const char *after)
{
    return workload_set_walk(state->workloads->services, after);
}

struct record_walk walk_workloads_of(const struct state *state, const char *application,
                                     const char *after)
{
    return workload_set_walk(g_hash_table_lookup(state->workloads->by_supervisor, application),
                             after);
}

size_t state_service_count(const struct state *state)
{
    return name_set_count(state->workloads->services);
}

bool count_renames_children(int32_t from, int32_t to)
{
    return MIN(from, 0) != MIN(to, 0);
}

bool workload_check_keeps_data(const struct state *state, const char *name, int32_t count,
                               const char *field, struct fault *fault)
{
    const struct workload *workload = state_workload(state, name);
    if (workload == NULL || !count_renames_children(workload->wanted->count, count)) return true;
    const struct revision *old = workload->wanted;
    if (count == COUNT_ON_DEMAND || old->count == COUNT_ON_DEMAND) {
        fault_set(fault, FAULT_CONFLICT, field, "'count' cannot be changed to or from 'on_demand'");
        return fault_advise(fault, ADVICE_REMOVE_WITH_STATES, name, NULL);
    }
    if (old->spec->saved)
        return fault_set(fault, FAULT_CONFLICT, field,
                         "this change of 'count' would rename '%s' and leave its saved files "
                         "behind; give the new workload another name, and copy the files",
                         name);
    if (!old->spec->bound) return true;
    if (!old->spec->has_state)
        return fault_set(fault, FAULT_CONFLICT, field,
                         "this change of 'count' would rename '%s' and leave its local files "
                         "behind; first apply 'files: saved', then give the new workload another "
                         "name and 'files: saved', and copy the files",
                         name);
    g_autoptr(GPtrArray) children = workload_children(state, name);
    const char *node = children->len == 1 ? child_bound_node(children->pdata[0]) : NULL;
    fault_set(fault, FAULT_CONFLICT, field,
              "'%s' is bound to its data, and this change of 'count' would leave the data behind; "
              "only its state directories can be carried over, and not BROOD_DATA_DIR",
              name);
    return fault_advise(fault, ADVICE_RECREATE_ON_NODE, name, node != NULL ? node : "NODE");
}

/* ----------------------------------------------------------------- children */

bool child_is_single(const struct child_record *child)
{
    return child != NULL && child->spec->service == NULL && !child->rare->surge && !child->removing;
}

const struct child_record *state_single_child(const struct state *state, const char *name)
{
    const struct child_record *child = state_child(state, name);
    return child_is_single(child) ? child : NULL;
}

/* Without a tally, the names that begin like those of replicas need not be searched. */
static bool may_have_replicas(const struct state *state, const char *name)
{
    return g_hash_table_contains(state->workloads->replica_counts, name);
}

GPtrArray *workload_children(const struct state *state, const char *name)
{
    GPtrArray *children = g_ptr_array_new();
    const struct child_record *child = state_single_child(state, name);
    if (child != NULL) g_ptr_array_add(children, (void *)child);
    if (!may_have_replicas(state, name)) return children;
    EACH_CHILD (replica, walk_replicas(state, name, NULL))
        if (!replica->rare->surge && !replica->removing) g_ptr_array_add(children, (void *)replica);
    return children;
}

bool workload_has_replicas(const struct state *state, const char *name)
{
    if (!may_have_replicas(state, name)) return false;
    EACH_CHILD (replica, walk_replicas(state, name, NULL))
        if (!replica->removing) return true;
    return false;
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
bool children_each_wanted(const struct state *state, const char *workload, const struct spec *spec,
                          int32_t count, wanted_visitor visit, void *data)
{
    if (count == COUNT_SINGLE) return visit(workload, state_child(state, workload), data);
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
static bool is_surplus(const struct state *state, const struct workload *service,
                       const Brood__ChildSpec *unpacked, const struct child_record *replica)
{
    if (replica->is_worker) return false;
    const char *pinned = replica->rare->pinned_node;
    if (unpacked != NULL)
        return pinned == NULL || !per_node_wants(state, unpacked, state_node(state, pinned));
    return pinned != NULL || replica_index(service->name, replica->name) >= service->wanted->count;
}

static Brood__ChildSpec *unpack_if_per_node(const struct workload *service)
{
    return service->wanted->count == COUNT_PER_NODE ? spec_unpack(service->wanted->spec) : NULL;
}

bool replica_is_surplus(const struct state *state, const struct workload *service,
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

bool replica_is_outdated(const struct workload *service, const struct child_record *replica)
{
    if (replica->state == BROOD__CHILD_STATE__COMPLETED) return false;
    return !spec_equal(replica->spec, service->wanted->spec) || !replica_has_its_spec(replica);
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

static void count_single_child(struct service_counts *counts, const struct workload *workload,
                               const struct child_record *child)
{
    if (child == NULL) return;
    counts->replicas += 1;
    counts->ready += child->state == BROOD__CHILD_STATE__RUNNING;
    counts->unknown += child->state == BROOD__CHILD_STATE__UNKNOWN;
    if (workload->wanted->count != COUNT_SINGLE) counts->surplus += 1;
    else if (workload->deployed || !spec_equal(child->spec, workload->wanted->spec))
        counts->outdated += replica_is_outdated(workload, child); /* a PUT needs no rollout */
}

struct service_counts state_service_counts(const struct state *state,
                                           const struct workload *service)
{
    message_autofree Brood__ChildSpec *unpacked = unpack_if_per_node(service);
    struct key_totals keys = state_key_totals(state, service->name);
    struct replica_totals totals = state_replica_totals(state, service);
    struct service_counts counts = {.count = (uint32_t)MAX(service->wanted->count, 0),
                                    .replicas = totals.replicas,
                                    .ready = totals.ready,
                                    .outdated = totals.outdated,
                                    .unknown = totals.unknown,
                                    .sleeping = keys.asleep,
                                    .state_bytes = keys.state_bytes,
                                    .file_bytes = keys.file_bytes};
    for (struct node_cursor at = {0}; unpacked != NULL && state_next_node(state, &at);)
        counts.count += per_node_wants(state, unpacked, at.node);
    counts.count += totals.workers - totals.workers_in_transit;
    if (service->wanted->count == COUNT_SINGLE) counts.count = 1;
    count_single_child(&counts, service, state_single_child(state, service->name));
    if (totals.workers == totals.replicas) return counts; /* a worker is never surplus */
    EACH_CHILD (replica, walk_replicas(state, service->name, NULL)) {
        if (replica->rare->surge || replica->removing) continue;
        counts.surplus += is_surplus(state, service, unpacked, replica);
    }
    return counts;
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
