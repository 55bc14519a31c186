#include "controlplane/decide/due_times.h"
#include "controlplane/decide/commands.h"
#include "lib/base/message.h"
#include "lib/model/schedule/cron.h"
#include "raft_fsm/store/schedules.h"

/* Every server applies a command in one turn, and renewals wait behind the leader's work. */
#define ITEMS_MAX 250
#define EVALUATIONS_MAX 2000

struct round {
    uint64_t at_ms;
    zone_loader load_zone;
    GHashTable *zones;    /* name → GTimeZone * */
    unsigned evaluations; /* of cron expressions */
};

/* A schedule in the form in which it is evaluated. */
struct calendar {
    uint64_t every_ms; /* 0: it has an expression */
    struct cron cron;
    GTimeZone *zone; /* borrowed from the round */
};

/* On failure returns false, and sets item->error. */
static bool calendar_open(struct round *round, const Brood__Schedule *schedule,
                          struct calendar *calendar, Brood__AdvanceSchedules__Item *item)
{
    struct fault fault;
    g_autoptr(GError) error = NULL;
    if (schedule->cron == NULL) {
        calendar->every_ms = (uint64_t)schedule->every_ms;
        return true;
    }
    if (!cron_parse(schedule->cron, &calendar->cron, "", &fault)) {
        item->error = g_strdup(fault.detail);
        return false;
    }
    calendar->zone = g_hash_table_lookup(round->zones, schedule->time_zone);
    if (calendar->zone != NULL) return true;
    calendar->zone = round->load_zone(schedule->time_zone, &error);
    if (calendar->zone == NULL) item->error = g_strdup(error->message);
    else g_hash_table_insert(round->zones, g_strdup(schedule->time_zone), calendar->zone);
    return calendar->zone != NULL;
}

/* 0: there is none. */
static uint64_t next_after(struct round *round, const struct calendar *calendar, uint64_t at_ms)
{
    if (calendar->every_ms != 0) return interval_next_ms(calendar->every_ms, at_ms);
    round->evaluations += 1;
    return cron_next_ms(&calendar->cron, calendar->zone, at_ms);
}

/* 0 for a schedule that follows real time, in which the same local time may be due twice. */
static int32_t utc_offset_s(const struct calendar *calendar, uint64_t at_ms)
{
    if (calendar->every_ms != 0 || calendar->cron.follows_real_time) return 0;
    int interval =
        g_time_zone_find_interval(calendar->zone, G_TIME_TYPE_UNIVERSAL, (gint64)(at_ms / 1000));
    return g_time_zone_get_offset(calendar->zone, interval);
}

/* The stored due time may come from other time zone data than this server's. If its local time
 * is later by this server's data, then that later moment is the same due time, not the next. */
static uint64_t stored_due_here_ms(const struct calendar *calendar,
                                   const Brood__ScheduleRecord *record)
{
    int32_t shift_s = record->utc_offset_s - utc_offset_s(calendar, record->next_due_at);
    return record->next_due_at + (uint64_t)MAX(shift_s, 0) * 1000;
}

/* Adds `count` due times, from `first_ms` to `last_ms`, to the item's older (superseded) due
 * times. */
static void add_older(Brood__AdvanceSchedules__Item *item, uint64_t first_ms, uint64_t last_ms,
                      uint64_t count)
{
    if (item->older_count == 0) item->older_first_at = first_ms;
    item->older_last_at = last_ms;
    item->older_count += count;
}

/* Puts the due times from `due_ms` up to the present into the item, and returns the next one. That
 * one may have passed too, if the round has reached EVALUATIONS_MAX. */
static uint64_t collect_passed(struct round *round, const struct calendar *calendar,
                               uint64_t due_ms, Brood__AdvanceSchedules__Item *item)
{
    while (due_ms != 0 && due_ms <= round->at_ms) {
        if (item->due_at != 0) add_older(item, item->due_at, item->due_at, 1);
        item->due_at = 0;
        if (round->evaluations >= EVALUATIONS_MAX) break;
        uint64_t count = calendar->every_ms != 0 ? (round->at_ms - due_ms) / calendar->every_ms : 0;
        if (count > 0) add_older(item, due_ms, due_ms + (count - 1) * calendar->every_ms, count);
        item->due_at = due_ms + count * calendar->every_ms;
        due_ms = next_after(round, calendar, item->due_at);
    }
    return due_ms;
}

static void evaluate(struct round *round, const struct child_record *child,
                     Brood__AdvanceSchedules__Item *item)
{
    const Brood__ScheduleRecord *record = child->rare->schedule;
    if (record->next_due_at > round->at_ms) { /* only the start deadline of a run has passed */
        item->next_due_at = record->next_due_at;
        item->utc_offset_s = record->utc_offset_s;
        return;
    }
    message_autofree Brood__ChildSpec *spec = spec_unpack(child->spec);
    struct calendar calendar = {0};
    item->due_at = record->next_due_at; /* handled even if the time zone cannot be loaded */
    if (!calendar_open(round, spec->schedule, &calendar, item)) return;
    uint64_t from_ms =
        record->next_due_at != 0 ? stored_due_here_ms(&calendar, record) : record->handled_until_at;
    uint64_t due_ms = next_after(round, &calendar, from_ms);
    item->next_due_at = collect_passed(round, &calendar, due_ms, item);
    if (item->next_due_at == 0)
        item->error = g_strdup("the schedule matches no future date and time");
    else item->utc_offset_s = utc_offset_s(&calendar, item->next_due_at);
}

void due_times_step(const struct state *state, uint64_t at_ms, zone_loader load_zone,
                    GPtrArray *commands)
{
    g_autoptr(GHashTable) zones =
        g_hash_table_new_full(g_str_hash, g_str_equal, g_free, (GDestroyNotify)g_time_zone_unref);
    g_autoptr(GPtrArray) items = g_ptr_array_new();
    struct round round = {.at_ms = at_ms, .load_zone = load_zone, .zones = zones};
    EACH_CHILD (child, walk_scheduled(state)) {
        if (schedule_wake_at_ms(child) > at_ms) break;
        Brood__AdvanceSchedules__Item *item =
            message_new(&brood__advance_schedules__item__descriptor);
        item->name = g_strdup(child->name);
        item->version = child->rare->schedule->version;
        evaluate(&round, child, item);
        g_ptr_array_add(items, item);
        if (items->len >= ITEMS_MAX || round.evaluations >= EVALUATIONS_MAX) break;
    }
    if (items->len == 0) return;
    Brood__AdvanceSchedules *advance =
        commands_add(commands, BROOD__COMMAND__KIND_ADVANCE_SCHEDULES)->advance_schedules;
    advance->n_items = items->len;
    advance->items = (Brood__AdvanceSchedules__Item **)g_ptr_array_steal(items, NULL);
}
