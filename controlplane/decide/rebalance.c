/* rebalance.c — the leader's part in a rebalance: when the next child is moved. */
#include "controlplane/decide/rebalance.h"
#include "controlplane/decide/commands.h"
#include "lib/base/message.h"
#include "raft_fsm/store/planned_stop.h"
#include "raft_fsm/store/waiting_moves.h"
#include <string.h>

#define MOVE_MAX_MS 60000 /* a slower move no longer blocks the others */
#define BEGIN_MAX_MS 5000 /* a move that has not begun by then was refused */
#define BATCH_MAX 100     /* moves chosen at once; later ones use a fresher state */

struct moving {
    char *name, *from;
    uint64_t since_ms; /* when it began, after any wait */
    bool waits;        /* for its availability budget */
};

struct rebalance {
    uint64_t request_index; /* the request being served; 0: none */
    GQueue queue;           /* Brood__Move * */
    GPtrArray *moving;      /* struct moving * */
    char *after;            /* where the next search resumes; NULL: a new pass */
    bool any;               /* this pass has found something to move */
    bool searched;          /* the last search found nothing more to move */
    GHashTable *tried;      /* names; each is moved at most once, whatever the result */
    guint under_way;        /* of `moving`: those that do not wait */
    uint64_t moved_ms;      /* when one was last under way */
};

static void moving_free(void *data)
{
    struct moving *moving = data;
    g_free(moving->name);
    g_free(moving->from);
    g_free(moving);
}

struct rebalance *rebalance_new(void)
{
    struct rebalance *rebalance = g_new0(struct rebalance, 1);
    g_queue_init(&rebalance->queue);
    rebalance->moving = g_ptr_array_new_with_free_func(moving_free);
    rebalance->tried = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    return rebalance;
}

static void reset(struct rebalance *rebalance, uint64_t request_index)
{
    g_queue_clear_full(&rebalance->queue, message_free);
    g_clear_pointer(&rebalance->after, g_free);
    rebalance->request_index = request_index;
    rebalance->any = rebalance->searched = false;
    g_hash_table_remove_all(rebalance->tried);
}

void rebalance_clear(struct rebalance *rebalance)
{
    reset(rebalance, 0);
    g_ptr_array_set_size(rebalance->moving, 0);
}

void rebalance_free(struct rebalance *rebalance)
{
    if (rebalance == NULL) return;
    rebalance_clear(rebalance);
    g_ptr_array_unref(rebalance->moving);
    g_hash_table_unref(rebalance->tried);
    g_free(rebalance);
}

/* Has the move ended, one way or another? */
static bool is_over(const struct state *state, const struct moving *moving, uint64_t now_ms)
{
    const struct child_record *child = state_child(state, moving->name);
    uint64_t took_ms = now_ms - moving->since_ms;
    if (child == NULL || child->desired != BROOD__DESIRED__DESIRED_RUNNING ||
        child->rare->ended_at_ms != 0 || took_ms > MOVE_MAX_MS) {
        return true;
    }
    if (child->node == NULL) return false;
    if (strcmp(child->node, moving->from) == 0) /* still on its old node */
        return !rebalance_is_leaving(child) && took_ms > BEGIN_MAX_MS;
    return child->state != BROOD__CHILD_STATE__STARTING;
}

static void drop_finished(struct rebalance *rebalance, const struct state *state, uint64_t now_ms)
{
    rebalance->under_way = 0;
    for (guint i = 0; i < rebalance->moving->len;) {
        struct moving *moving = g_ptr_array_index(rebalance->moving, i);
        const struct child_record *child = state_child(state, moving->name);
        if (moving->waits) moving->since_ms = now_ms;
        /* A move is under way while its surge replica starts. */
        moving->waits = child != NULL && child_move_waits(child) &&
                        (!child_awaits_surge(child) || child_move_is_unplaced(child));
        if (moving->waits ? now_ms - rebalance->moved_ms > MOVE_MAX_MS
                          : is_over(state, moving, now_ms)) {
            g_ptr_array_remove_index(rebalance->moving, i);
            continue;
        }
        rebalance->under_way += !moving->waits;
        i++;
    }
    if (rebalance->under_way > 0) rebalance->moved_ms = now_ms;
}

static bool is_busy(const struct rebalance *rebalance, const char *from)
{
    EACH_POINTER (const struct moving, moving, rebalance->moving) {
        if (!moving->waits && strcmp(moving->from, from) == 0) return true;
    }
    return false;
}

/* The request is conditional: it is refused if the child has changed since the decision. */
static void begin(struct rebalance *rebalance, const struct child_record *child,
                  const Brood__Move *move, uint64_t now_ms, GPtrArray *commands)
{
    Brood__ChildRequest *request =
        commands_add(commands, BROOD__COMMAND__KIND_CHILD_REQUEST)->child_request;
    request->name = g_strdup(move->name);
    request->kind = BROOD__CHILD_REQUEST__KIND__MOVE;
    request->node = g_strdup(move->to);
    request->condition = message_new(&brood__condition__descriptor);
    MESSAGE_SET(request->condition, modify_index, child->modify_index);
    struct moving *moving = g_new(struct moving, 1);
    *moving = (struct moving){
        .name = g_strdup(move->name), .from = g_strdup(move->from), .since_ms = now_ms};
    g_ptr_array_add(rebalance->moving, moving);
    rebalance->under_way += 1;
    rebalance->moved_ms = now_ms;
}

static void begin_moves(struct rebalance *rebalance, const struct state *state, uint64_t now_ms,
                        GPtrArray *commands)
{
    for (GList *at = rebalance->queue.head, *next = NULL;
         at != NULL && rebalance->under_way < REBALANCE_IN_FLIGHT; at = next) {
        Brood__Move *move = at->data;
        next = at->next;
        if (is_busy(rebalance, move->from)) continue;
        const struct child_record *child = state_child(state, move->name);
        if (child != NULL && rebalance_may_move(child) && strcmp(child->node, move->from) == 0)
            begin(rebalance, child, move, now_ms, commands);
        message_free(move);
        g_queue_delete_link(&rebalance->queue, at);
    }
}

/* False: there is nothing more to move. */
static bool refill_queue(struct rebalance *rebalance, const struct state *state)
{
    struct rebalance_moves *batch =
        rebalance_moves_new(state, rebalance->after, rebalance->tried, BATCH_MAX);
    bool pass_over = batch->after == NULL;
    bool any = batch->moves->len > 0 || rebalance->any;
    while (batch->moves->len > 0) {
        Brood__Move *move = g_ptr_array_steal_index(batch->moves, 0);
        g_hash_table_add(rebalance->tried, g_strdup(move->name));
        g_queue_push_tail(&rebalance->queue, move);
    }
    g_free(rebalance->after);
    rebalance->after = g_steal_pointer(&batch->after);
    rebalance->any = any && !pass_over;
    rebalance_moves_free(batch);
    return any || !pass_over;
}

void rebalance_tick(struct rebalance *rebalance, const struct state *state, uint64_t now_ms,
                    GPtrArray *commands)
{
    uint64_t request_index = state_rebalance_index(state);
    if (request_index != rebalance->request_index) reset(rebalance, request_index);
    if (request_index == 0) return;
    drop_finished(rebalance, state, now_ms);
    if (g_queue_is_empty(&rebalance->queue)) {
        if (rebalance->under_way > 0 || (rebalance->searched && rebalance->moving->len > 0)) return;
        rebalance->searched = !refill_queue(rebalance, state);
        if (rebalance->searched && rebalance->moving->len == 0) {
            Brood__Rebalance *end =
                commands_add(commands, BROOD__COMMAND__KIND_REBALANCE)->rebalance;
            MESSAGE_SET(end, done, true);
            MESSAGE_SET(end, request_index, request_index);
            return;
        }
    }
    begin_moves(rebalance, state, now_ms, commands);
}
