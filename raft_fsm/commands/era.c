/* era.c — begins and settles an era, and compares what nodes run with a recovered state. See
 * era.h. */
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "lib/model/manifest/replica.h"
#include "raft_fsm/child/adoption.h"
#include "raft_fsm/child/assignment.h"
#include "raft_fsm/child/child_specs.h"
#include "raft_fsm/child/due_runs.h"
#include "raft_fsm/child/file_adoption.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/commands/handlers.h"
#include "raft_fsm/rollout/wake.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/dynamic_users.h"
#include "raft_fsm/store/keys_internal.h"
#include "raft_fsm/store/machines.h"
#include "raft_fsm/store/object_settings.h"

static void record_era(struct state *state, const char *type, const char *reason)
{
    g_autofree char *name = g_strdup_printf("era-%" G_GUINT64_FORMAT, state->era.number);
    state->cluster_index = state->index;
    state_add_event(state, BROOD__EVENT__TOPIC__CLUSTER, type, name, -1, -1, reason);
}

/* Ends the node's session, whatever its state in the copy, so that its agent must register
 * again. */
static void await_node(struct state *state, const struct node_record *node)
{
    bool was_alive = node->state == BROOD__NODE_STATE__NODE_READY ||
                     node->state == BROOD__NODE_STATE__NODE_SILENT;
    struct node_record *next = node_copy(node);
    next->session = state->index;
    next->files_report = FILES_REPORT(AWAITED);
    string_set(&next->registration->instance, NULL); /* the agent may have restarted since */
    if (was_alive) {
        next->state = BROOD__NODE_STATE__NODE_SILENT;
        node_set_reason(next, "its agent has not registered since the cluster was recovered");
    }
    state_store_node(state, next, was_alive ? "state" : NULL);
    if (was_alive) node_settle_children(state, node->name, false);
}

static void remember_servers(struct state *state)
{
    GPtrArray *former = state->former_servers;
    for (size_t i = 0; i < state_server_count(state); i++) {
        const char *address = state_server(state, i)->http;
        if (address == NULL) continue;
        if (!g_ptr_array_find_with_equal_func(former, address, g_str_equal, NULL))
            g_ptr_array_insert(former, 0, g_strdup(address));
    }
    if (former->len > ERA_FORMER_SERVERS_MAX) g_ptr_array_set_size(former, ERA_FORMER_SERVERS_MAX);
}

/* The other servers are lost, or belong to the cluster that the copy came from. */
static void keep_only_server(struct state *state, const Brood__ServerRecord *server)
{
    for (size_t i = state_server_count(state); i > 0; i--) {
        uint64_t id = state_server(state, i - 1)->id;
        /* A restored server may have the id of one on another machine. It reports its own name. */
        if (id != server->id) state_remove_server(state, id);
        else state_record_former_server(state, state_server(state, i - 1));
    }
    for (guint i = state->removed_servers->len; i > 0; i--)
        if (g_array_index(state->removed_servers, uint64_t, i - 1) == server->id)
            g_array_remove_index(state->removed_servers, i - 1);
    Brood__ServerRecord unnamed = *server;
    unnamed.machine = NULL;
    state_put_server(state, &unnamed, "recovered");
}

void apply_begin_era(struct state *state, const Brood__BeginEra *command,
                     struct apply_result *result)
{
    const struct era former = state->era;
    state->era.copied_index = state->index - 1;
    state->index = MAX(state->index, MIN(command->index, LIMIT_INDEX));
    state->era.number += 1;
    state->era.id = MAX(state->era.id, command->id);
    state->era.taken_over = false;
    state->era.index = result->index = state->index;
    state->era.settling = true;
    state->era.settled_index = 0;
    state->era.tokens_confirmed = state->era.nodes_confirmed = false;
    /* Idempotency keys used after the copy are unknown. */
    state->forgotten_index = state->index;
    lease_parameters_forget_deaths(state);
    record_era(state, "era_begun", "the state was recovered from an older copy");
    remember_servers(state);
    if (command->server != NULL) keep_only_server(state, command->server);
    g_autoptr(GPtrArray) nodes = g_ptr_array_new_with_free_func((GDestroyNotify)node_unref);
    for (struct node_cursor at = {0}; state_next_node(state, &at);)
        g_ptr_array_add(nodes, node_ref(at.node));
    for (guint i = 0; i < nodes->len; i++)
        await_node(state, g_ptr_array_index(nodes, i));
    rollouts_pause_all(state);
    schedules_begin_era(state);
    dynamic_users_begin_era(state);
    object_settings_begin_era(state);
    adoption_begin_era(state);
    file_adoption_begin_era(state, &former);
    if (command->copy != NULL) era_become_copy(state, command->copy);
    result->changed = true;
}

void apply_settle_era(struct state *state, const Brood__SettleEra *command,
                      struct apply_result *result)
{
    if (!state->era.settling || command->number != state->era.number) return;
    state->era.settling = false;
    state->era.settled_index = state->index;
    lease_parameters_forget_deaths(state);
    /* The lost history may have used any lower version for other parameters. */
    MESSAGE_SET(state->lease_parameters, version, state->index);
    record_era(state, "era_settled",
               "all nodes have reported their processes from before the recovery, or their leases "
               "have expired");
    result->changed = true;
}

/* ----------------------------------------------------- what a node still runs */

static GHashTable *by_name(Brood__LiveChild *const *children, size_t count)
{
    GHashTable *table = g_hash_table_new(g_str_hash, g_str_equal);
    for (size_t i = 0; i < count; i++)
        if (children[i]->name != NULL) g_hash_table_insert(table, children[i]->name, children[i]);
    return table;
}

static bool has(GHashTable *table, const char *name, uint64_t epoch)
{
    const Brood__LiveChild *found = g_hash_table_lookup(table, name);
    return found != NULL && found->epoch == epoch;
}

/* The agent may hold a version of the assignment from after the copy. A new index overrides it. */
static void resend_assignment(struct state *state, const struct child_record *child)
{
    struct child_record *next = child_copy(child);
    next->wanted_index = state->index;
    child_store(state, next, NULL);
}

/* The child is placed again, unless its policy forbids a second start. */
static void unassign_missing(struct state *state, const struct child_record *child)
{
    if (child->spec->restart == BROOD__RESTART_POLICY__TEMPORARY) {
        struct child_record *next = child_copy(child);
        string_set(&next->rare->given_up, "its outcome is unknown after the recovery");
        child_store(state, next, NULL);
    }
    child_unassign(state, state_child(state, child->name), UNASSIGN_NOT_FOUND, NULL);
}

void era_reconcile_children(struct state *state, const char *node,
                            const Brood__AgentRegistration *registration, bool rebooted)
{
    const Brood__AgentPast *past = registration->past;
    g_autoptr(GHashTable) known = by_name(registration->children, registration->n_children);
    g_autoptr(GHashTable) idle =
        by_name(past != NULL ? past->idle : NULL, past != NULL ? past->n_idle : 0);
    g_autoptr(GPtrArray) assigned = state_assigned(state, node, 0);
    EACH_POINTER (const struct child_record, listed, assigned) {
        /* Look it up again: unassigning a child can begin a restart that changes the siblings. */
        const struct child_record *child = state_child(state, listed->name);
        if (child == NULL || child->node == NULL) continue;
        if (rebooted && !child_is_found(child)) {
            child_unassign(state, child, UNASSIGN_NODE_GONE, NULL);
            continue;
        }
        /* Keep a child that runs, or whose end is still to be reported. One in back-off may have
         * been started elsewhere since. */
        if (has(known, child->name, child->epoch) != has(idle, child->name, child->epoch))
            resend_assignment(state, child);
        else unassign_missing(state, child);
    }
}

/* Once the list of nodes is confirmed, a node that the copy lacks gets no child and no binding
 * on its own word. Its processes are kept as strays, about which the operator decides. */
static bool may_claim(const struct state *state, const char *node)
{
    return !state->era.nodes_confirmed || state_node(state, node)->create_index < state->era.index;
}

static void rebind_to_stray(struct state *state, const char *node, const Brood__LiveChild *live)
{
    if (!may_claim(state, node)) return;
    struct child_record *next = data_follow_stray(state, node, live);
    if (next == NULL) return;
    child_store(state, next, NULL);
    g_autofree char *reason =
        g_strdup_printf("its data is on '%s', where it last ran before the recovery", node);
    state_record_child(state, next, "rebound", reason);
}

/* Forgets the node's strays that have ended, and offers the others to children that were created
 * while the node was away. */
static void review_strays(struct state *state, const char *node, GHashTable *known,
                          GHashTable *idle)
{
    g_autoptr(GPtrArray) strays = state_strays(state, NULL, node);
    EACH_POINTER (const Brood__Stray, stray, strays) {
        if (!has(known, stray->name, stray->epoch) || has(idle, stray->name, stray->epoch)) {
            g_tree_remove(state->strays, stray);
        } else if (stray->fate == FATE(KEEP) && may_claim(state, node)) {
            bool is_adopted = adoption_claim(state, node, g_hash_table_lookup(known, stray->name));
            if (is_adopted) g_tree_remove(state->strays, stray);
        }
    }
}

/* A worker that sleeps in the copy may have been woken in the lost history. */
static void load_sleepers(struct state *state, Brood__LiveChild *const *reported, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (reported[i]->name != NULL) sleeper_load(state, reported[i]->name);
}

/* No manifest brings back a key that was created in the lost history, and its node has the only
 * copy of its state. */
static void create_lost_key(struct state *state, const Brood__LiveChild *live)
{
    struct fault fault;
    if (live->name == NULL || !child_name_is_valid(live->name)) return;
    if (!state_index_is_lost(state, live->key_index) || state_child(state, live->name) != NULL)
        return;
    g_autofree char *service_name = key_name_service(live->name);
    const struct workload *service =
        service_name != NULL ? state_service(state, service_name) : NULL;
    if (service == NULL || service->wanted->count != COUNT_ON_DEMAND) return;
    if (!key_check_wake(state, service, key_name_key(live->name), &fault)) return;
    message_autofree Brood__ChildSpec *spec = spec_unpack(service->wanted->spec);
    if (!parameters_check_new(spec, PARAMETERS_OF(live), &fault)) return;
    child_create(state, live->name, service->wanted,
                 &(struct child_origin){.parameters = PARAMETERS_OF(live), .stopped = true});
}

void era_adopt_processes(struct state *state, const char *node,
                         const Brood__AgentRegistration *registration, bool is_first)
{
    const Brood__AgentPast *past = registration->past;
    if (state->era.number == 1) return;
    g_autoptr(GHashTable) known = by_name(registration->children, registration->n_children);
    g_autoptr(GHashTable) idle =
        past != NULL ? by_name(past->idle, past->n_idle) : by_name(NULL, 0);
    load_sleepers(state, registration->children, registration->n_children);
    if (past != NULL) load_sleepers(state, past->idle, past->n_idle);
    review_strays(state, node, known, idle);
    if (!is_first || past == NULL) return;
    bool claims = may_claim(state, node);
    for (size_t i = 0; claims && i < past->n_idle; i++) {
        if (past->idle[i]->name == NULL) continue;
        if (past->idle[i]->bound) rebind_to_stray(state, node, past->idle[i]);
        adoption_record_idle(state, past->idle[i]);
    }
    EACH_REPEATED (const Brood__LiveChild, live, registration, children) {
        if (claims) create_lost_key(state, live);
        if (live->name == NULL || !child_name_is_valid(live->name) || !live->has_spec_digest)
            continue;
        if (has(idle, live->name, live->epoch)) continue;
        if (state_stray_fate(state, node, live) == FATE(STOP)) continue;
        if (claims) {
            bool is_adopted = adoption_claim(state, node, live);
            if (is_adopted) continue;
        }
        const struct child_record *child = state_child(state, live->name);
        if (child != NULL && (child->epoch >= live->epoch || child_is_found(child))) continue;
        state_put_stray(state, node, live, FATE(KEEP));
        rebind_to_stray(state, node, live);
    }
}

void era_record_kills(struct state *state, const char *node,
                      const Brood__AgentRegistration *registration,
                      const Brood__AgentRegistered *response)
{
    const Brood__AgentPast *past = registration->past; /* without it, kills are not reported */
    if (state->era.number == 1 || past == NULL) return;
    g_autoptr(GHashTable) idle = by_name(past->idle, past->n_idle);
    EACH_REPEATED (const Brood__LiveChild, live, response, kill) {
        if (live->name == NULL || has(idle, live->name, live->epoch)) continue;
        state_put_stray(state, node, live, FATE(KILL));
        rebind_to_stray(state, node, live);
    }
}

void era_apply_requests(struct state *state, const Brood__PutCluster *command)
{
    if (command->confirm_nodes && state->era.number > 1 && !state->era.nodes_confirmed) {
        state->era.nodes_confirmed = true;
        state_add_event(state, BROOD__EVENT__TOPIC__CLUSTER, "settings", "confirm_nodes", -1, -1,
                        NULL);
    }
    if (command->stop_stray == NULL) return;
    g_autoptr(GPtrArray) strays = state_strays(state, command->stop_stray, NULL);
    EACH_POINTER (const Brood__Stray, stray, strays)
        if (stray->fate == FATE(KEEP)) state_put_stray(state, stray->node, stray->live, FATE(STOP));
}

void era_raise_index(struct state *state, const Brood__AgentRegistration *registration)
{
    uint64_t newest = registration->past != NULL ? registration->past->newest_index : 0;
    /* The lost history continued after this agent's last contact, so the margin is needed again. */
    if (state->era.number > 1 && newest >= state->index && newest < LIMIT_INDEX)
        state->index = MIN(newest + LIMIT_ERA_BURST, LIMIT_INDEX);
}
