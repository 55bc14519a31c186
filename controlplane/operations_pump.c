/* operations_pump.c — in each turn of the loop: takes what is queued, and gives Raft one batch, or
 * one barrier. Loop thread. */
#include "base/clock.h"
#include "controlplane/operations_internal.h"
#include "model/limits.h"

#define BATCH_BYTES_MAX                                                                            \
    (1024 *                                                                                        \
     1024) /* unless one alone is larger: a batch is one message, and heartbeats wait behind it */
#define OUTCOME_MS 10000 /* after so long without a quorum the outcome is unknown */
#define TICK_MS 100
#define LEASE_BARRIER_GAP_MS 50 /* lease renewals alone cost a log entry at most this often */

static void refuse_for_room(const struct operations *operations, struct operation *operation)
{
    char text[200];
    g_autofree char *detail = NULL;
    operations_describe_disk(&operations->disk, text, sizeof text);
    detail = g_strconcat(text, "; nothing has happened", NULL);
    operation_refuse(operation, FAULT_UNAVAILABLE, detail);
}

void operations_take_queue(struct operations *operations)
{
    pthread_mutex_lock(&operations->queue_mutex);
    struct operation *at = operations->queue_head;
    operations->queue_head = NULL;
    operations->queue_tail = &operations->queue_head;
    operations->queue_length = 0;
    bool failed = operations->status.failed;
    pthread_mutex_unlock(&operations->queue_mutex);
    bool leader = operations->node != NULL && raft_node_role(operations->node) == RAFT_NODE_LEADER;
    while (at != NULL) {
        struct operation *operation = at;
        at = at->next;
        if (failed || operations->stopped) {
            operation_refuse(operation, FAULT_UNAVAILABLE,
                             failed ? "this server's disk has failed; nothing has happened"
                                    : "this server is stopping; nothing has happened");
        } else if (!leader) {
            operation_refuse(operation, FAULT_NO_LEADER, NOT_LEADING);
        } else if (operation->kind != OPERATION_PROPOSE) {
            g_queue_push_tail(&operations->readers, operation);
        } else if (operation->entry == NULL) {
            operation_refuse(operation, FAULT_TOO_LARGE,
                             "the request is too large for one log entry");
        } else if (!disk_level_admits(operations->disk.level, operation->command_kind)) {
            refuse_for_room(operations, operation);
        } else if (g_queue_get_length(&operations->proposals) >= LIMIT_PROPOSALS) {
            operation_refuse(operation, FAULT_UNAVAILABLE,
                             "too many requests wait; nothing has happened");
        } else {
            g_queue_push_tail(&operations->proposals, operation);
        }
    }
}

static void move_readers(struct operations *operations)
{
    struct operation *operation;
    while ((operation = g_queue_pop_head(&operations->readers)) != NULL)
        g_queue_push_tail(&operations->batch_readers, operation);
}

/* Refused ones are answered here. */
static bool admit(struct operations *operations, struct operation *operation)
{
    struct fault fault = {.code = FAULT_NONE};
    if (operations->hooks.admit == NULL ||
        operations->hooks.admit(operations->hooks.data, operation->server_id,
                                operation->replaces_id, operation->removes_server, &fault)) {
        return true;
    }
    operation_refuse_with(operation, &fault);
    return false;
}

static void propose_batch(struct operations *operations)
{
    uint8_t *entries[BATCH_MAX];
    size_t sizes[BATCH_MAX], count = 0, bytes = 0;
    operations->batch_first = operations->next_sequence;
    while (count < BATCH_MAX && !g_queue_is_empty(&operations->proposals)) {
        struct operation *operation = g_queue_peek_head(&operations->proposals);
        bytes += operation->entry_size;
        if (count > 0 && bytes > BATCH_BYTES_MAX) break;
        /* Alone in its batch, so that all that was decided before has been applied. */
        if (operation->server_id != 0 && count > 0) break;
        g_queue_pop_head(&operations->proposals);
        if (operation->server_id != 0 && !admit(operations, operation)) continue;
        entry_set_proposer(operation->entry, operations->proposer, operations->next_sequence++);
        entries[count] = operation->entry;
        sizes[count] = operation->entry_size;
        operation->entry = NULL;
        operations->batch[count++] = operation;
        if (operation->server_id != 0) break;
    }
    operations->batch_count = count;
    if (count == 0) {
        return;
    } /* all were refused */
    move_readers(operations);
    if (!raft_node_propose(operations->node, entries, sizes, count)) {
        /* It does not lead any more, and has kept nothing. */
        for (size_t i = 0; i < count; i++) {
            struct operation *operation = operations->batch[i];
            operations->batch[i] = NULL;
            operation_refuse(operation, FAULT_NO_LEADER, NOT_LEADING);
        }
        operations->batch_count = 0;
        operations_refuse_all(&operations->batch_readers, FAULT_NO_LEADER, NOT_LEADING);
    }
}

/* Renewals may wait a little, so that many share one barrier; reads do not. */
static bool barrier_is_due(struct operations *operations, uint64_t now)
{
    bool due = now >= operations->barrier_at_ms + LEASE_BARRIER_GAP_MS;
    for (const GList *at = operations->readers.head; at != NULL && !due; at = at->next)
        due = ((const struct operation *)at->data)->kind == OPERATION_BARRIER;
    if (due) operations->barrier_at_ms = now;
    return due;
}

static void on_gap(uv_timer_t *timer)
{
    (void)timer; /* the work is done in on_prepare, which follows before the loop waits again */
}

static void barrier(struct operations *operations)
{
    uint64_t now = clock_boot_ms();
    if (!barrier_is_due(operations, now)) {
        if (uv_is_active((uv_handle_t *)&operations->gap)) return;
        uv_timer_start(&operations->gap, on_gap,
                       operations->barrier_at_ms + LEASE_BARRIER_GAP_MS - now, 0);
        return;
    }
    move_readers(operations);
    if (!raft_node_barrier(operations->node))
        operations_refuse_all(&operations->batch_readers, FAULT_NO_LEADER, NOT_LEADING);
}

static void pump(struct operations *operations)
{
    if (operations->node == NULL) return;
    if (raft_node_role(operations->node) != RAFT_NODE_LEADER) {
        operations_refuse_all(&operations->proposals, FAULT_NO_LEADER, NOT_LEADING);
        operations_refuse_all(&operations->readers, FAULT_NO_LEADER, NOT_LEADING);
        return;
    }
    if (!raft_node_is_ready(operations->node) || raft_node_batch_in_flight(operations->node))
        return;
    if (!g_queue_is_empty(&operations->proposals)) propose_batch(operations);
    else if (!g_queue_is_empty(&operations->readers)) barrier(operations);
}

/* Tells the leader's loop what the state's events say. */
static void tell_events(struct operations *operations)
{
    const struct events *events = state_events(operations_state(operations));
    uint64_t end = events_end_position(events);
    uint64_t at = MAX(operations->event_position, events_first_position(events));
    /* More than are kept came at once: what those that are gone said must be read from the state.
     */
    if (at > operations->event_position && operations->leads && operations->hooks.missed != NULL)
        operations->hooks.missed(operations->hooks.data);
    for (; at < end; at++)
        if (operations->leads && operations->hooks.event != NULL)
            operations->hooks.event(operations->hooks.data, events_at(events, at));
    operations->event_position = end;
}

static void tell_subscribers(struct operations *operations)
{
    operations->changed = false;
    /* Has the cluster just been named? */
    if (operations->leads && !operations->status.leads) operations_publish(operations);
    for (size_t i = 0; i < operations->subscriber_count; i++)
        operations->subscribers[i].changed(operations->subscribers[i].data);
}

static void on_prepare(uv_prepare_t *prepare)
{
    struct operations *operations = prepare->data;
    loop_watch_begin(operations->watch, LOOP_PROPOSING);
    operations_take_queue(operations);
    loop_watch_begin(operations->watch, LOOP_DECIDING);
    tell_events(operations);
    if (operations->hooks.turn != NULL) operations->hooks.turn(operations->hooks.data);
    loop_watch_begin(operations->watch, LOOP_PROPOSING);
    /* What the leader's loop has just proposed goes with the rest. */
    operations_take_queue(operations);
    pump(operations);
    loop_watch_begin(operations->watch, LOOP_ANSWERING);
    if (operations->changed) tell_subscribers(operations);
    loop_watch_begin(operations->watch, LOOP_OTHER);
}

static void on_wake(uv_async_t *async)
{
    (void)async; /* the work is done in on_prepare, which follows before the loop waits again */
}

void operations_turn_again(struct operations *operations)
{
    uv_async_send(&operations->wake);
}

static void give_up_old(GQueue *queue, uint64_t now)
{
    for (GList *at = queue->head; at != NULL;) {
        GList *next = at->next;
        struct operation *operation = at->data;
        if (operation->queued_ms + OUTCOME_MS < now) {
            g_queue_delete_link(queue, at);
            operation_refuse(operation, FAULT_UNAVAILABLE,
                             "no quorum of servers answers; nothing has happened");
        }
        at = next;
    }
}

static void on_tick(uv_timer_t *timer)
{
    struct operations *operations = timer->data;
    uint64_t now = clock_boot_ms();
    give_up_old(&operations->proposals, now);
    give_up_old(&operations->readers, now);
    give_up_old(&operations->batch_readers, now);
    for (size_t i = 0; i < operations->batch_count; i++) {
        struct operation *operation = operations->batch[i];
        if (operation != NULL && operation->queued_ms + OUTCOME_MS < now) {
            operations->batch[i] = NULL;
            operation_refuse(operation, FAULT_UNKNOWN_OUTCOME,
                             "no quorum of servers answers; this may or may not have happened");
        }
    }
    operations_publish(operations);
}

int operations_open_pump(struct operations *operations)
{
    int status = uv_async_init(operations->loop, &operations->wake, on_wake);
    if (status != 0) return status;
    uv_prepare_init(operations->loop, &operations->prepare);
    uv_timer_init(operations->loop, &operations->tick);
    uv_timer_init(operations->loop, &operations->gap);
    operations->wake.data = operations->prepare.data = operations->tick.data = operations;
    uv_prepare_start(&operations->prepare, on_prepare);
    uv_timer_start(&operations->tick, on_tick, TICK_MS, TICK_MS);
    return 0;
}

void operations_close_pump(struct operations *operations)
{
    uv_close((uv_handle_t *)&operations->wake, NULL);
    uv_close((uv_handle_t *)&operations->prepare, NULL);
    uv_close((uv_handle_t *)&operations->tick, NULL);
    uv_close((uv_handle_t *)&operations->gap, NULL);
}
