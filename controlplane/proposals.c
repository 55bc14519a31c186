#include "controlplane/proposals.h"
#include "lib/base/message.h"

#include "controlplane/decide/command_weight.h"
#include "controlplane/decide/wake_placement.h"
#include "controlplane/membership_loop.h"
#include "controlplane/server_status.h"
#include "lib/base/clock.h"
#include "lib/base/error.h"
#include "lib/model/arena.h"
#include "lib/model/limits.h"
#include "lib/model/message_check.h"
#include "raft_fsm/commands/command_table.h"
#include "raft_fsm/store/machines.h"
#include <pthread.h>
#include <sys/random.h>

/* Batch limits, unless a single entry is larger. A batch is sent as one message and applied in one
 * turn, and both delay heartbeats. */
#define BATCH_MAX                                                                                  \
    512 /* entries; also their weight (command_weight.h), unless the queue is behind */
#define BATCH_BYTES_MAX (128 * 1024)
/* Once writes have waited this long (a slow disk), fewer commits matter more than short turns. */
#define BEHIND_MS 250
#define BEHIND_WEIGHT_MAX 4096
#define QUORUM_TIMEOUT_MS 10000
#define PRECHECK_TIMEOUT_MS 2000 /* for the remaining voters to confirm the removal of a server */
/* Renewals alone cost a round of heartbeats at most once in a hundredth of the lease, within these
 * bounds. The wait also delays the end of a lost node's lease. */
#define RENEWAL_GAP_MIN_MS 50
#define RENEWAL_GAP_MAX_MS 100

#define NOT_LEADING "this server is not the leader; nothing was changed"
/* With FAULT_NO_LEADER, so that a follower that has forwarded it tries the next leader. */
#define STOPPING "this server is stopping; nothing was changed"

struct proposals {
    const struct shared_state *state; /* for its clock */
    pthread_mutex_t mutex; /* guards the next four; the rest is for the loop thread only */
    GQueue incoming;
    size_t collected; /* the length of `writes`, for other threads */
    bool woken;       /* for what is in `incoming` */
    bool in_gap;      /* `gap` will wake the loop, which is soon enough for a renewal */

    struct raft_node *node;
    struct status_board *board;
    void (*renew)(void *data, struct operation *renewal);
    void *renew_data;
    uv_async_t wake;
    uv_timer_t gap; /* runs while renewals wait for others to share their barrier */
    uint64_t renewed_at_ms;
    uint64_t proposer, next_sequence; /* mark the entries of this process */
    bool stopped;
    GQueue writes;             /* that wait for the next batch */
    GQueue prechecks;          /* and writes that remove a server: they wait for their entry */
    GQueue barriers, renewals; /* that wait for the next read of Raft */
    GQueue confirming;         /* of both kinds: they wait for the read under way */

    struct operation *batch[BATCH_MAX]; /* in flight, by sequence - batch_first; NULL: completed */
    uint64_t batch_first;
    size_t batch_count;
    GQueue applied; /* of the batch, until finish_applied */
};

/* ---- any thread */

static void enqueue(struct proposals *proposals, struct operation *operation)
{
    g_assert(operation->done != NULL);
    memset(&operation->result, 0, sizeof operation->result);
    operation->link = (GList){.data = operation};
    operation->queued_ms = clock_boot_ms();
    pthread_mutex_lock(&proposals->mutex);
    bool wakes = !proposals->woken && !(proposals->in_gap && operation->kind == OPERATION_RENEWAL);
    if (wakes) proposals->woken = true;
    g_queue_push_tail_link(&proposals->incoming, &operation->link);
    pthread_mutex_unlock(&proposals->mutex);
    if (wakes) uv_async_send(&proposals->wake);
}

static void record_command(struct operation *operation, const Brood__Command *command)
{
    operation->command_kind = command->kind_case;
    operation->may_use_disk_reserve = command_may_use_disk_reserve(command);
    operation->server_id = operation->replaces_id = 0;
    if (command->kind_case == BROOD__COMMAND__KIND_ADD_SERVER) {
        operation->server_id = command->add_server->id;
        operation->replaces_id = command->add_server->replaces;
    } else if (command->kind_case == BROOD__COMMAND__KIND_REMOVE_SERVER &&
               !command->remove_server->gone) { /* `gone` only records a finished removal */
        operation->server_id = command->remove_server->id;
    } else if (command->kind_case == BROOD__COMMAND__KIND_REMOVE_MACHINE) {
        operation->server_id = command->remove_machine->server;
    }
}

void proposals_submit(struct proposals *proposals, struct operation *operation,
                      Brood__Command *command)
{
    MESSAGE_SET(command, at_ms, clock_wall_ms());
    MESSAGE_SET(command, steady_ms, shared_state_steady_ms(proposals->state));
    operation->kind = OPERATION_WRITE;
    record_command(operation, command);
    operation->weight = command_own_weight(command);
    operation->entry_size = entry_size(command);
    operation->entry = NULL;
    if (operation->entry_size <= LIMIT_MANIFEST_BYTES) {
        operation->entry = raft_node_entry_new(operation->entry_size);
        entry_pack(command, 0, 0, operation->entry);
    }
    enqueue(proposals, operation);
}

static void free_detached(struct operation *operation)
{
    apply_result_clear(&operation->result);
    g_free(operation);
}

void proposals_submit_detached(struct proposals *proposals, Brood__Command *command)
{
    struct operation *operation = g_new0(struct operation, 1);
    operation->done = free_detached;
    proposals_submit(proposals, operation, command);
}

void proposals_barrier(struct proposals *proposals, struct operation *operation)
{
    operation->kind = OPERATION_BARRIER;
    operation->entry = NULL;
    enqueue(proposals, operation);
}

void proposals_renew(struct proposals *proposals, struct operation *operation, const char *node,
                     const Brood__LeaseRequest *request)
{
    operation->kind = OPERATION_RENEWAL;
    operation->entry = NULL;
    operation->renewal = lease_renewal_of(node, request);
    if (request->has_clock_ms) operation->renewal.clock_skew_ms = clock_skew_ms(request->clock_ms);
    enqueue(proposals, operation);
}

void proposals_try_membership(struct proposals *proposals, struct operation *operation,
                              const Brood__Command *command)
{
    operation->kind = OPERATION_PRECHECK;
    operation->entry = NULL;
    record_command(operation, command);
    enqueue(proposals, operation);
}

size_t proposals_waiting(struct proposals *proposals)
{
    pthread_mutex_lock(&proposals->mutex);
    size_t count = proposals->incoming.length + proposals->collected;
    pthread_mutex_unlock(&proposals->mutex);
    return count;
}

/* ---- responding */

static struct operation *pop(GQueue *queue)
{
    return g_queue_pop_head_link(queue)->data;
}

static void finish(struct operation *operation)
{
    g_clear_pointer(&operation->entry, raft_node_entry_free);
    operation->done(operation);
}

/* Completes the applied operations together. A thread woken after the first entry would contend for
 * the state's lock with each of the others. */
static void finish_applied(struct proposals *proposals)
{
    while (proposals->applied.length > 0)
        finish(pop(&proposals->applied));
}

static void refuse(struct operation *operation, enum fault_code code, const char *detail)
{
    fault_set(&operation->result.fault, code, "", "%s", detail);
    finish(operation);
}

static void refuse_all(GQueue *queue, enum fault_code code, const char *detail)
{
    while (queue->length > 0)
        refuse(pop(queue), code, detail);
}

static void refuse_batch(struct proposals *proposals, enum fault_code code, const char *detail)
{
    for (size_t i = 0; i < proposals->batch_count; i++)
        if (proposals->batch[i] != NULL)
            refuse(g_steal_pointer(&proposals->batch[i]), code, detail);
    proposals->batch_count = 0;
}

/* ---- into Raft */

static bool is_leader(const struct proposals *proposals)
{
    return proposals->node != NULL && raft_node_role(proposals->node) == RAFT_NODE_LEADER;
}

static bool is_removal(const struct operation *operation)
{
    return operation->command_kind == BROOD__COMMAND__KIND_REMOVE_SERVER ||
           operation->command_kind == BROOD__COMMAND__KIND_REMOVE_MACHINE;
}

/* The server that the operation takes out of the cluster; 0: none. */
static uint64_t removed_server(const struct operation *operation)
{
    return is_removal(operation) ? operation->server_id : operation->replaces_id;
}

static void collect_one(struct proposals *proposals, const struct server_status *status,
                        struct operation *operation)
{
    if (status->failed) {
        refuse(operation, FAULT_UNAVAILABLE, "this server's disk has failed; nothing was changed");
    } else if (proposals->stopped) {
        refuse(operation, FAULT_NO_LEADER, STOPPING);
    } else if (operation->kind == OPERATION_BARRIER && proposals->node != NULL) {
        g_queue_push_tail_link(&proposals->barriers, &operation->link);
    } else if (!is_leader(proposals)) {
        refuse(operation, FAULT_NO_LEADER, NOT_LEADING);
    } else if (operation->kind == OPERATION_RENEWAL) {
        g_queue_push_tail_link(&proposals->renewals, &operation->link);
    } else if (operation->kind == OPERATION_WRITE && operation->entry == NULL) {
        refuse(operation, FAULT_TOO_LARGE, "the request is too large for one log entry");
    } else if (operation->kind == OPERATION_PRECHECK || removed_server(operation) != 0) {
        operation->raft_index = raft_node_last_raft_index(proposals->node) + 1;
        g_queue_push_tail_link(&proposals->prechecks, &operation->link);
    } else if (status->disk.level != DISK_ENOUGH && !operation->may_use_disk_reserve) {
        char why[256];
        server_status_describe_disk(&status->disk, why, sizeof why);
        g_strlcat(why, "; nothing was changed", sizeof why);
        refuse(operation, FAULT_UNAVAILABLE, why);
    } else if (proposals->writes.length >= LIMIT_PROPOSALS) {
        refuse(operation, FAULT_UNAVAILABLE, "too many requests are queued; nothing was changed");
    } else {
        g_queue_push_tail_link(&proposals->writes, &operation->link);
    }
}

void proposals_collect(struct proposals *proposals)
{
    finish_applied(proposals);
    pthread_mutex_lock(&proposals->mutex);
    GQueue incoming = proposals->incoming;
    g_queue_init(&proposals->incoming);
    proposals->woken = false;
    proposals->in_gap = uv_is_active((uv_handle_t *)&proposals->gap);
    proposals->collected = proposals->writes.length;
    pthread_mutex_unlock(&proposals->mutex);
    if (incoming.length == 0) return;
    struct server_status status;
    server_status_get(proposals->board, &status);
    while (incoming.length > 0)
        collect_one(proposals, &status, pop(&incoming));
}

static bool admit_server(const struct proposals *proposals, struct operation *operation)
{
    bool removing = is_removal(operation);
    return membership_loop_admit(proposals->node, operation->server_id, operation->replaces_id,
                                 removing, &operation->result.fault);
}

/* Returns false if the precheck cannot be decided yet. Otherwise its fault holds the result. */
static bool decide_precheck(const struct proposals *proposals, struct operation *precheck)
{
    if (raft_node_commit_raft_index(proposals->node) < precheck->raft_index) return false;
    if (!admit_server(proposals, precheck)) return true;
    uint64_t id = removed_server(precheck);
    const struct state *state = raft_node_state(proposals->node);
    const Brood__ServerRecord *server = state_find_server(state, id);
    if (server == NULL || server->leaving) return true; /* nothing more is removed */
    uint64_t awaited = membership_loop_awaited_voter(proposals->node, id, precheck->raft_index);
    if (awaited == 0) return true;
    if (clock_boot_ms() < precheck->queued_ms + PRECHECK_TIMEOUT_MS) return false;
    fault_set(&precheck->result.fault, FAULT_CONFLICT, "",
              "cannot remove %s yet: the quorum would then require %s, which is down or still "
              "catching up; try again when it is ready",
              state_server_label(state, id).text, state_server_label(state, awaited).text);
    precheck->result.fault.retryable = true;
    return true;
}

static void flush_prechecks(struct proposals *proposals)
{
    while (proposals->prechecks.length > 0 &&
           decide_precheck(proposals, g_queue_peek_head(&proposals->prechecks))) {
        struct operation *precheck = pop(&proposals->prechecks);
        bool passed = precheck->result.fault.code == FAULT_NONE;
        if (passed && precheck->kind == OPERATION_WRITE) {
            g_queue_push_head_link(&proposals->writes, &precheck->link);
            return; /* the next precheck must see its effect */
        }
        if (passed) precheck->result.index = state_index(raft_node_state(proposals->node));
        finish(precheck);
    }
}

/* The command of a write, allocated in `arena`. NULL if it is invalid, and so has no effect. */
static Brood__Command *unpack_command(const struct operation *operation, struct arena *arena)
{
    struct entry_header header;
    entry_read_header(operation->entry, operation->entry_size, &header);
    Brood__Command *command = brood__command__unpack(&arena->allocator, (size_t)header.size,
                                                     operation->entry + ENTRY_HEADER_SIZE);
    struct fault fault;
    return command != NULL && message_check(&command->base, &fault) ? command : NULL;
}

/* Some weights depend on the state, which the submitting thread could not read. */
static size_t weigh(const struct proposals *proposals, const struct operation *operation)
{
    if (operation->weight > 0) return operation->weight;
    if (operation->entry_size > BATCH_BYTES_MAX) return BATCH_MAX; /* it is alone in any case */
    ARENA_SCOPE(arena);
    const Brood__Command *command = unpack_command(operation, &arena);
    return command != NULL ? command_weight(raft_node_state(proposals->node), command) : 1;
}

/* Adds a node to a wake-up. Only here is every earlier choice either applied or part of the same
 * batch: the submitting threads would all choose the node that is emptiest at present. */
static void place_worker(struct wake_placement *placement, struct operation *operation)
{
    if (operation->command_kind != BROOD__COMMAND__KIND_KEY_REQUEST) return;
    ARENA_SCOPE(arena);
    Brood__Command *command = unpack_command(operation, &arena);
    if (command == NULL) return;
    const struct node_record *node = wake_placement_choose(placement, command->key_request);
    if (node == NULL) return;
    command->key_request->node = (char *)node->name;
    MESSAGE_SET(command->key_request, session, node->session);
    raft_node_entry_free(operation->entry);
    operation->entry_size = entry_size(command);
    operation->entry = raft_node_entry_new(operation->entry_size);
    entry_pack(command, 0, 0, operation->entry);
}

static void propose_batch(struct proposals *proposals)
{
    struct wake_placement placement = {.state = raft_node_state(proposals->node)};
    uint8_t *entries[BATCH_MAX];
    size_t sizes[BATCH_MAX], count = 0, weight = 0, bytes = 0;
    proposals->batch_first = proposals->next_sequence;
    const struct operation *oldest = g_queue_peek_head(&proposals->writes);
    size_t weight_max =
        oldest->queued_ms + BEHIND_MS < clock_boot_ms() ? BEHIND_WEIGHT_MAX : BATCH_MAX;
    while (count < BATCH_MAX && proposals->writes.length > 0) {
        struct operation *operation = g_queue_peek_head(&proposals->writes);
        /* A membership change is checked only after all earlier writes have been applied. */
        bool alone = operation->server_id != 0;
        weight += weigh(proposals, operation);
        bytes += operation->entry_size;
        if (count > 0 && (alone || weight > weight_max || bytes > BATCH_BYTES_MAX)) break;
        pop(&proposals->writes);
        if (alone && !admit_server(proposals, operation)) {
            finish(operation);
            continue;
        }
        place_worker(&placement, operation);
        entry_set_proposer(operation->entry, proposals->proposer, proposals->next_sequence++);
        entries[count] = g_steal_pointer(&operation->entry);
        sizes[count] = operation->entry_size;
        proposals->batch[count++] = operation;
        if (alone) break;
    }
    wake_placement_clear(&placement);
    proposals->batch_count = count;
    if (count == 0) return;
    if (!raft_node_propose(proposals->node, entries, sizes, count))
        refuse_batch(proposals, FAULT_NO_LEADER, NOT_LEADING);
}

static void on_gap(uv_timer_t *timer)
{
    (void)timer; /* it only wakes the loop, which flushes before it waits again */
}

/* Renewals wait a little, so that many share one read. Until then the timer runs. */
static bool renewals_are_due(struct proposals *proposals)
{
    if (proposals->renewals.length == 0) return false;
    uint64_t lease_ms = (uint64_t)state_settings(raft_node_state(proposals->node)).lease_ms;
    uint64_t gap_ms = CLAMP(lease_ms / 100, RENEWAL_GAP_MIN_MS, RENEWAL_GAP_MAX_MS);
    uint64_t now_ms = clock_boot_ms(), due_ms = proposals->renewed_at_ms + gap_ms;
    if (now_ms < due_ms && !uv_is_active((uv_handle_t *)&proposals->gap))
        uv_timer_start(&proposals->gap, on_gap, due_ms - now_ms, 0);
    return now_ms >= due_ms;
}

/* A precheck needs any entry proposed after it arrived. If there are no writes, use a barrier. */
static void propose_barrier(struct proposals *proposals)
{
    const struct operation *newest = g_queue_peek_tail(&proposals->prechecks);
    if (newest == NULL || newest->raft_index <= raft_node_last_raft_index(proposals->node)) return;
    if (!raft_node_barrier(proposals->node))
        refuse_all(&proposals->prechecks, FAULT_NO_LEADER, NOT_LEADING);
}

/* False: the read is still under way. */
static bool finish_read(struct proposals *proposals)
{
    if (proposals->confirming.length == 0) return true;
    enum read_outcome outcome = raft_node_read_outcome(proposals->node);
    if (outcome == READ_PENDING) return false;
    if (outcome == READ_FAILED) refuse_all(&proposals->confirming, FAULT_NO_LEADER, NOT_LEADING);
    while (proposals->confirming.length > 0) {
        struct operation *operation = pop(&proposals->confirming);
        operation->result.index = state_index(raft_node_state(proposals->node));
        if (operation->kind == OPERATION_RENEWAL)
            proposals->renew(proposals->renew_data, operation);
        finish(operation);
    }
    return true;
}

/* All waiting operations share one read. None joins a read in progress, whose index may be too old
 * for it. */
static void flush_barriers(struct proposals *proposals)
{
    if (!is_leader(proposals)) refuse_all(&proposals->renewals, FAULT_NO_LEADER, NOT_LEADING);
    if (!finish_read(proposals)) return;
    bool renews = renewals_are_due(proposals);
    if (proposals->barriers.length == 0 && !renews) return;
    if (is_leader(proposals) && !raft_node_is_ready(proposals->node)) return;
    proposals->confirming = proposals->barriers;
    g_queue_init(&proposals->barriers);
    if (renews) proposals->renewed_at_ms = clock_boot_ms();
    while (renews && proposals->renewals.length > 0)
        g_queue_push_tail_link(&proposals->confirming, &pop(&proposals->renewals)->link);
    raft_node_begin_read(proposals->node);
    finish_read(proposals);
}

void proposals_flush(struct proposals *proposals)
{
    proposals_collect(proposals);
    flush_barriers(proposals);
    if (!is_leader(proposals)) {
        proposals_drop_writes(proposals);
        refuse_all(&proposals->prechecks, FAULT_NO_LEADER, NOT_LEADING);
        return;
    }
    if (!raft_node_is_ready(proposals->node) || raft_node_batch_in_flight(proposals->node)) return;
    flush_prechecks(proposals);
    if (proposals->writes.length > 0) propose_batch(proposals);
    else propose_barrier(proposals);
}

void proposals_wake(struct proposals *proposals)
{
    uv_async_send(&proposals->wake);
}

/* ---- back from Raft */

void proposals_applied(struct proposals *proposals, const struct entry_header *header,
                       struct apply_result *result)
{
    if (header->proposer != proposals->proposer || header->sequence < proposals->batch_first)
        return;
    uint64_t i = header->sequence - proposals->batch_first;
    if (i >= proposals->batch_count || proposals->batch[i] == NULL) return;
    proposals->batch[i]->result = *result; /* moves ownership */
    memset(result, 0, sizeof *result);
    g_queue_push_tail_link(&proposals->applied, &proposals->batch[i]->link);
    proposals->batch[i] = NULL;
}

void proposals_batch_over(struct proposals *proposals, bool lost)
{
    finish_applied(proposals);
    refuse_batch(
        proposals, FAULT_UNKNOWN_OUTCOME,
        "leadership was lost during replication; the request may or may not have been applied");
    if (lost) refuse_all(&proposals->prechecks, FAULT_NO_LEADER, NOT_LEADING);
}

static bool is_overdue(const struct operation *operation, uint64_t now_ms)
{
    return operation != NULL && operation->queued_ms + QUORUM_TIMEOUT_MS < now_ms;
}

static void expire_queue(GQueue *queue, uint64_t now_ms)
{
    while (is_overdue(g_queue_peek_head(queue), now_ms))
        refuse(pop(queue), FAULT_UNAVAILABLE,
               "timed out waiting for a quorum of servers; nothing was changed");
}

void proposals_expire(struct proposals *proposals)
{
    uint64_t now_ms = clock_boot_ms();
    expire_queue(&proposals->writes, now_ms);
    expire_queue(&proposals->prechecks, now_ms);
    expire_queue(&proposals->barriers, now_ms);
    expire_queue(&proposals->renewals, now_ms);
    expire_queue(&proposals->confirming, now_ms);
    for (size_t i = 0; i < proposals->batch_count; i++) {
        if (!is_overdue(proposals->batch[i], now_ms)) continue;
        refuse(g_steal_pointer(&proposals->batch[i]), FAULT_UNKNOWN_OUTCOME,
               "timed out waiting for a quorum of servers; the request may or may not have been "
               "applied");
    }
}

void proposals_drop_writes(struct proposals *proposals)
{
    refuse_all(&proposals->writes, FAULT_NO_LEADER, NOT_LEADING);
}

/* ---- opening and closing */

static void on_wake(uv_async_t *async)
{
    (void)async; /* as on_gap */
}

struct proposals *proposals_open(uv_loop_t *loop, const struct shared_state *state,
                                 struct status_board *board,
                                 void (*renew)(void *data, struct operation *renewal), void *data,
                                 GError **error)
{
    g_autofree struct proposals *proposals = g_new0(struct proposals, 1);
    if (getrandom(&proposals->proposer, sizeof(uint64_t), 0) != sizeof(uint64_t)) {
        error_set(error, ERROR_FAILED, "cannot read random bytes");
        return NULL;
    }
    int status = uv_async_init(loop, &proposals->wake, on_wake);
    if (status != 0) {
        error_set(error, ERROR_FAILED, "cannot create the proposal queue: %s", uv_strerror(status));
        return NULL;
    }
    uv_timer_init(loop, &proposals->gap);
    pthread_mutex_init(&proposals->mutex, NULL);
    proposals->board = board;
    proposals->state = state;
    proposals->renew = renew;
    proposals->renew_data = data;
    proposals->next_sequence = 1;
    return g_steal_pointer(&proposals);
}

void proposals_attach(struct proposals *proposals, struct raft_node *node)
{
    proposals->node = node;
}

void proposals_stop(struct proposals *proposals)
{
    proposals->stopped = true;
    refuse_all(&proposals->writes, FAULT_NO_LEADER, STOPPING);
    refuse_all(&proposals->prechecks, FAULT_NO_LEADER, STOPPING);
    refuse_all(&proposals->barriers, FAULT_NO_LEADER, STOPPING);
    refuse_all(&proposals->renewals, FAULT_NO_LEADER, STOPPING);
    refuse_all(&proposals->confirming, FAULT_NO_LEADER, STOPPING);
}

bool proposals_is_idle(const struct proposals *proposals)
{
    return proposals->batch_count == 0 &&
           (proposals->node == NULL || !raft_node_batch_in_flight(proposals->node));
}

void proposals_close(struct proposals *proposals)
{
    proposals_stop(proposals);
    proposals_collect(proposals);
    proposals_batch_over(proposals, true);
    uv_close((uv_handle_t *)&proposals->wake, NULL);
    uv_close((uv_handle_t *)&proposals->gap, NULL);
}

void proposals_free(struct proposals *proposals)
{
    g_assert(proposals->stopped);
    pthread_mutex_destroy(&proposals->mutex);
    g_free(proposals);
}
