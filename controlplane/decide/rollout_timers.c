#include "controlplane/decide/rollout_timers.h"
#include "controlplane/decide/commands.h"
#include "lib/base/message.h"
#include "raft_fsm/store/step_index.h"

/* A longer gap between two ticks does not count: a report of a crash may be waiting unread. */
#define GAP_MAX_MS 500
/* The deadline does not begin while a new process awaits admission. That is checked this often. */
#define ADMISSION_REVIEW_MS 1000u

/* When this leader first saw an index. */
struct mark {
    uint64_t index, seen_ms;
};

struct timer {
    uint64_t number, modify_index; /* of the rollout */
    struct mark progress;
    uint64_t deadline_ms;
    uint64_t examined_ms; /* when its steps were last searched for one that awaits admission */
    uint64_t due_ms, stable_ms; /* when the next step passes (UINT64_MAX: none), and its period */
    GArray *watched; /* struct mark, oldest first: steps became ready up to these indexes */
};

struct rollout_timers {
    GHashTable *timers; /* number → struct timer */
    uint64_t ticked_ms;
    uint64_t counted_ms; /* the time, without the gaps */
};

static void timer_free(void *data)
{
    struct timer *timer = data;
    g_array_unref(timer->watched);
    g_free(timer);
}

struct rollout_timers *rollout_timers_new(void)
{
    struct rollout_timers *timers = g_new0(struct rollout_timers, 1);
    timers->timers = g_hash_table_new_full(g_int64_hash, g_int64_equal, NULL, timer_free);
    return timers;
}

void rollout_timers_free(struct rollout_timers *timers)
{
    g_hash_table_unref(timers->timers);
    g_free(timers);
}

void rollout_timers_clear(struct rollout_timers *timers)
{
    g_hash_table_remove_all(timers->timers);
}

static struct timer *timer_of(struct rollout_timers *timers, uint64_t number)
{
    struct timer *timer = g_hash_table_lookup(timers->timers, &number);
    if (timer != NULL) return timer;
    timer = g_new0(struct timer, 1);
    timer->number = number;
    timer->watched = g_array_new(FALSE, FALSE, sizeof(struct mark));
    g_hash_table_insert(timers->timers, &timer->number, timer);
    return timer;
}

static void record_watched(struct timer *timer, const struct rollout *rollout, uint64_t now_ms)
{
    uint64_t oldest = UINT64_MAX;
    struct mark newest = {.seen_ms = now_ms};
    EACH_STEP (step, rollout, STEPS_WATCHING) {
        oldest = MIN(oldest, step->since_index);
        newest.index = MAX(newest.index, step->since_index);
    }
    while (timer->watched->len > 0 && g_array_index(timer->watched, struct mark, 0).index < oldest)
        g_array_remove_index(timer->watched, 0);
    if (newest.index > timer->modify_index) g_array_append_val(timer->watched, newest);
    timer->modify_index = rollout->head->modify_index;
}

static void find_next_due(struct timer *timer, const struct rollout *rollout)
{
    uint64_t index = UINT64_MAX;
    timer->deadline_ms = (uint64_t)rollout_deadline_ms(rollout);
    timer->due_ms = UINT64_MAX;
    EACH_STEP (step, rollout, STEPS_WATCHING) {
        uint64_t stable_ms = (uint64_t)step->change->update->stable_ms;
        if (step->since_index >= index && stable_ms >= timer->stable_ms) continue;
        for (guint j = 0; j < timer->watched->len; j++) {
            struct mark mark = g_array_index(timer->watched, struct mark, j);
            if (mark.seen_ms + stable_ms >= timer->due_ms) break;
            if (mark.index < step->since_index) continue;
            timer->due_ms = mark.seen_ms + stable_ms;
            timer->stable_ms = stable_ms;
            index = step->since_index;
        }
    }
}

static void tick_rollout(struct rollout_timers *timers, const struct state *state,
                         const struct rollout *rollout, GPtrArray *commands)
{
    const Brood__Rollout *head = rollout->head;
    struct timer *timer = timer_of(timers, head->create_index);
    uint64_t now_ms = timers->counted_ms, stable_index = 0;
    if (timer->modify_index != head->modify_index) {
        record_watched(timer, rollout, now_ms);
        find_next_due(timer, rollout);
    }
    if (timer->progress.index != rollout->progress_index)
        timer->progress = (struct mark){rollout->progress_index, now_ms};
    for (guint i = 0; now_ms >= timer->due_ms && i < timer->watched->len; i++) {
        struct mark mark = g_array_index(timer->watched, struct mark, i);
        if (now_ms - mark.seen_ms < timer->stable_ms) break;
        stable_index = mark.index;
    }
    uint64_t deadline_ms = timer->deadline_ms;
    if (now_ms - timer->examined_ms >= MIN(deadline_ms / 2, ADMISSION_REVIEW_MS)) {
        timer->examined_ms = now_ms;
        if (rollout_awaits_admission(state, rollout)) timer->progress.seen_ms = now_ms;
    }
    uint64_t idle_ms = now_ms - timer->progress.seen_ms;
    bool late = head->state == ROLLOUT(RUNNING) && idle_ms >= deadline_ms &&
                idle_ms - deadline_ms >= rollout_grace_ms(state, rollout);
    if (stable_index == 0 && !late && !rollout->is_deferred) return;
    Brood__RolloutTimeout *timeout =
        commands_add(commands, BROOD__COMMAND__KIND_ROLLOUT_TIMEOUT)->rollout_timeout;
    timeout->rollout = timer->number;
    MESSAGE_SET(timeout, stable_index, stable_index);
    MESSAGE_SET(timeout, stable_ms, (int64_t)timer->stable_ms);
    if (late) MESSAGE_SET(timeout, deadline_index, timer->progress.index);
}

static gboolean has_ended(void *number, void *timer, void *state)
{
    const struct rollout *rollout = state_rollout(state, *(uint64_t *)number);
    (void)timer;
    return rollout == NULL || !rollout_is_active(rollout);
}

void rollout_timers_tick(struct rollout_timers *timers, const struct state *state, uint64_t now_ms,
                         GPtrArray *commands)
{
    timers->counted_ms += MIN(now_ms - timers->ticked_ms, GAP_MAX_MS);
    timers->ticked_ms = now_ms;
    g_hash_table_foreach_remove(timers->timers, has_ended, (void *)state);
    EACH_ACTIVE_ROLLOUT (rollout, state)
        tick_rollout(timers, state, rollout, commands);
}
