/* operations_raft.c — what Raft says: answers to those who wait, and what other threads are shown
 * of it. Loop thread. */
#include "base/clock.h"
#include "controlplane/operations_internal.h"
#include "controlplane/peers/peer_stream.h"
#include <string.h>

static void answer_renewal(struct operations *operations, struct operation *operation)
{
    const struct state *state = operations_state(operations);
    const struct node_record *node = state_node(state, operation->node);
    if (node == NULL || node->session != operation->session ||
        node->state == BROOD__NODE_STATE__NODE_LOST ||
        node->state == BROOD__NODE_STATE__NODE_LEFT) {
        operation_refuse(operation, FAULT_CONFLICT,
                         "this session of the node is over: register again");
        return;
    }
    struct cluster_settings settings = state_settings(state);
    operations_write_lock(operations);
    leases_configure(operations->leases, settings.lease_ms, settings.kill_budget_ms);
    bool renewed = leases_renew(operations->leases, node->name, node->session, clock_boot_ms());
    leases_note_trouble(operations->leases, node->name, node->session, &operation->trouble);
    operations_write_unlock(operations);
    if (!renewed) {
        operation_refuse(
            operation, FAULT_CONFLICT,
            "the node's lease is over, and its children are being moved: register again");
        return;
    }
    memset(&operation->result, 0, sizeof operation->result);
    operation->result.revision = state_revision(state);
    operation->lease_ms = settings.lease_ms;
    operation->kill_budget_ms = settings.kill_budget_ms;
    operation->assignments_index = state_node_wanted_index(state, node->name);
    operation->done(operation);
}

static void answer_reader(struct operations *operations, struct operation *operation)
{
    if (operation->kind == OPERATION_RENEW) {
        answer_renewal(operations, operation);
        return;
    }
    memset(&operation->result, 0, sizeof operation->result);
    operation->result.revision = state_revision(operations_state(operations));
    operation->done(operation);
}

void operations_refuse_all(GQueue *queue, enum fault_code code, const char *detail)
{
    struct operation *operation;
    while ((operation = g_queue_pop_head(queue)) != NULL)
        operation_refuse(operation, code, detail);
}

/* Raft's hooks, all in the loop's thread. */

static void on_lock(void *data)
{
    operations_write_lock(data);
}

static void on_unlock(void *data)
{
    operations_write_unlock(data);
}

static void on_applied(void *data, const struct entry_header *header, struct apply_result *result)
{
    struct operations *operations = data;
    operations->changed = true;
    if (header->proposer != operations->proposer || header->sequence < operations->batch_first ||
        header->sequence >= operations->batch_first + operations->batch_count) {
        return;
    }
    struct operation *operation = operations->batch[header->sequence - operations->batch_first];
    operations->batch[header->sequence - operations->batch_first] = NULL;
    if (operation == NULL) {
        return;
    } /* nobody waits any more */
    operation->result = *result; /* taken over: what is left behind owns nothing */
    memset(result, 0, sizeof *result);
    operation->done(operation);
}

void operations_batch_over(void *data, bool lost)
{
    struct operations *operations = data;
    for (size_t i = 0; i < operations->batch_count; i++) {
        struct operation *operation = operations->batch[i];
        operations->batch[i] = NULL;
        if (operation != NULL) {
            operation_refuse(operation, FAULT_UNKNOWN_OUTCOME,
                             "leadership was lost while this was being replicated; it may or may "
                             "not have happened");
        }
    }
    operations->batch_count = 0;
    if (lost) {
        operations_refuse_all(&operations->batch_readers, FAULT_NO_LEADER, NOT_LEADING);
    } else {
        struct operation *operation;
        while ((operation = g_queue_pop_head(&operations->batch_readers)) != NULL)
            answer_reader(operations, operation);
    }
}

static void on_restored(void *data)
{
    struct operations *operations = data;
    operations->changed = true;
    operations->event_position = 0;
    if (operations->hooks.restored != NULL) operations->hooks.restored(operations->hooks.data);
}

static void find_leader_http(const struct operations *operations, struct server_status *status)
{
    const struct state *state = operations_state(operations);
    for (size_t i = 0; i < state_server_count(state); i++) {
        const Brood__ServerRecord *server = state_server(state, i);
        if (server->id == status->leader_id)
            g_strlcpy(status->leader_http, server->http, sizeof status->leader_http);
    }
}

static bool is_named(const struct operations *operations)
{
    return state_settings(operations_state(operations)).cluster_id[0] != '\0';
}

void operations_publish(struct operations *operations)
{
    struct server_status status = {.id = operations->id,
                                   .queue_length = g_queue_get_length(&operations->proposals),
                                   .snapshot_age_ms = UINT64_MAX};
    struct server_peer peers[G_N_ELEMENTS(operations->peers)];
    size_t count = 0;
    uint64_t contact = 0;
    if (operations->node != NULL) {
        struct raft_node *node = operations->node;
        struct raft_node_peer peer;
        /* A cluster without a name has no settings yet: its first leader writes them before it
         * serves anybody. */
        status.leads = raft_node_is_ready(node) && is_named(operations);
        status.leader_id = raft_node_leader(node, status.leader_raft, sizeof status.leader_raft);
        status.term = raft_node_term(node);
        status.commit_index = raft_node_commit_index(node);
        status.log_entries = raft_node_log_entries(node);
        status.snapshot_age_ms = raft_node_snapshot_age_ms(node);
        for (int i = 0; i < RAFT_GUARD_HAZARD_COUNT; i++)
            status.interventions[i] = raft_node_interventions(node, (enum raft_guard_hazard)i);
        const char *fault;
        status.certificate_good_until = peer_stream_good_until(raft_node_peers(node), &fault);
        g_strlcpy(status.credentials_fault, fault != NULL ? fault : "",
                  sizeof status.credentials_fault);
        find_leader_http(operations, &status);
        uint64_t since = raft_node_last_contact_ms(node);
        if (since != UINT64_MAX) contact = clock_boot_ms() - since;
        while (count < G_N_ELEMENTS(peers) && raft_node_peer(node, count, &peer)) {
            peers[count].id = peer.id;
            g_strlcpy(peers[count].raft, peer.address, sizeof peers[count].raft);
            g_strlcpy(peers[count].role, raft_node_role_name(peer.role), sizeof peers[count].role);
            peers[count].reachable = peer.reachable;
            const char *refusal = peer_stream_refusal(raft_node_peers(node), peer.id);
            g_strlcpy(peers[count].refusal, refusal != NULL ? refusal : "",
                      sizeof peers[count].refusal);
            count++;
        }
    }
    status.disk = operations->disk;
    status.copies = operations->copies;
    uint64_t now = clock_boot_ms();
    if (operations->held_until_ms > now) status.moves_held_ms = operations->held_until_ms - now;
    if (operations->watch != NULL) {
        status.longest_turn_us = loop_watch_longest_us(operations->watch);
        status.longest_turn_processor_us = loop_watch_longest_processor_us(operations->watch);
    }
    pthread_mutex_lock(&operations->queue_mutex);
    status.failed = operations->status.failed;
    g_strlcpy(status.failure, operations->status.failure, sizeof status.failure);
    if (status.failed) status.leads = false;
    operations->status = status;
    operations->contact_at_ms = contact;
    operations->peer_count = count;
    memcpy(operations->peers, peers, count * sizeof *peers);
    pthread_mutex_unlock(&operations->queue_mutex);
}

static void on_changed(void *data)
{
    struct operations *operations = data;
    bool leads = raft_node_is_ready(operations->node);
    uint64_t term = raft_node_term(operations->node);
    operations->changed = true;
    operations_publish(operations);
    if (leads && operations->leads && term != operations->led_term &&
        operations->hooks.led != NULL) {
        /* It lost and won again within one turn: another leader may have granted leases meanwhile.
         */
        operations->hooks.led(operations->hooks.data, false);
        operations->leads = false;
        /* What was decided on the former term's leases must not be proposed in this one. */
        operations_refuse_all(&operations->proposals, FAULT_NO_LEADER, NOT_LEADING);
    }
    operations->led_term = term;
    if (leads == operations->leads) return;
    operations->leads = leads;
    operations->event_position = events_end_position(state_events(operations_state(operations)));
    if (operations->hooks.led != NULL) operations->hooks.led(operations->hooks.data, leads);
}

static void on_failed(void *data, const char *why)
{
    struct operations *operations = data;
    operations_fail(operations, why);
    operations->changed = true;
    operations_batch_over(operations, true);
    if (operations->leads) {
        operations->leads = false;
        if (operations->hooks.led != NULL) operations->hooks.led(operations->hooks.data, false);
    }
}

static void on_recovered(void *data)
{
    struct operations *operations = data;
    if (operations->recovered != NULL) operations->recovered(operations->recovered_data);
}

void operations_on_recovered(struct operations *operations, void (*recovered)(void *data),
                             void *data)
{
    operations->recovered = recovered;
    operations->recovered_data = data;
}

void operations_raft_hooks(struct operations *operations, struct raft_node_hooks *hooks)
{
    hooks->data = operations;
    hooks->lock = on_lock;
    hooks->unlock = on_unlock;
    hooks->applied = on_applied;
    hooks->restored = on_restored;
    hooks->changed = on_changed;
    hooks->batch_over = operations_batch_over;
    hooks->failed = on_failed;
    hooks->recovered = on_recovered;
}
