#include "tests/unit/agent/life/scenario.h"
#include "tests/unit/agent/suites.h"
#include <signal.h>
#include <string.h>

/* Random walks over all that can happen to a few names: whatever the order, no impossible pair of
 * state and event is met (that aborts), no name has two processes, and no fence token comes twice.
 */

#define NAMES 4
#define STEPS 4000
#define WALKS 60

enum process_state { PROCESS_NONE, PROCESS_REQUESTED, PROCESS_RUNS, PROCESS_ENDING };

/* What the warden has of one name, and what the walk has seen. */
struct place {
    char name[4];
    enum process_state state;
    uint64_t epoch;
    uint32_t incarnation;
    uint64_t newest_fence;
    uint64_t newest_epoch; /* that was assigned */
    uint64_t ended_epoch;  /* a new session never tells of what was over before it */
    bool stopping;
    bool may_be_ready; /* its process has passed its checks, or has had no health check */
};

struct walk {
    struct scenario *s;
    struct place places[NAMES];
    uint64_t random;
    uint64_t index;
};

static uint32_t pick(struct walk *walk, uint32_t below)
{
    walk->random = walk->random * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
    return (uint32_t)(walk->random >> 33) % below;
}

static struct place *place_of(struct walk *walk, const char *name)
{
    for (int i = 0; i < NAMES; i++)
        if (strcmp(walk->places[i].name, name) == 0) return &walk->places[i];
    ck_abort_msg("an effect for '%s'", name);
}

static void check_start(struct place *place, const struct manager_effect *effect)
{
    uint64_t fence = effect->epoch * 65536 + effect->incarnation;
    ck_assert_msg(place->state == PROCESS_NONE, "%s is started while it lives", effect->name);
    ck_assert_msg(fence > place->newest_fence, "%s: a fence token comes twice", effect->name);
    place->newest_fence = fence;
    place->state = PROCESS_REQUESTED;
    place->epoch = effect->epoch;
    place->incarnation = effect->incarnation;
    place->stopping = false;
    place->may_be_ready = false;
}

static void check_effects(struct walk *walk)
{
    GArray *items = walk->s->effects;
    for (guint i = 0; i < items->len; i++) {
        const struct manager_effect *effect = &g_array_index(items, struct manager_effect, i);
        struct place *place = place_of(walk, effect->name);
        switch (effect->kind) {
        case EFFECT_START: check_start(place, effect); break;
        case EFFECT_STOP:
            ck_assert_msg(place->state != PROCESS_NONE, "%s: nothing to stop", effect->name);
            ck_assert_uint_eq(place->epoch, effect->epoch);
            place->stopping = true;
            break;
        case EFFECT_RUNNER_REQUEST:
        case EFFECT_DELAY:
        case EFFECT_EXTEND: ck_assert(place->state != PROCESS_NONE); break;
        case EFFECT_SIGNAL: ck_assert_int_ge(place->state, PROCESS_RUNS); break;
        case EFFECT_BUSY_CHECK:
        case EFFECT_HANDOFF_REQUEST:
        case EFFECT_CONFLICT_REQUEST:
        case EFFECT_CONFLICT_DELIVER:
            ck_assert_int_ge(place->state, PROCESS_RUNS);
            ck_assert_uint_eq(place->epoch, effect->epoch);
            break;
        case EFFECT_RECORD:
        case EFFECT_REPORT:
            ck_assert_ptr_nonnull(manager_assignment(walk->s->manager, effect->name));
            break;
        case EFFECT_REPORT_DEAD: ck_assert_int_eq(place->state, PROCESS_NONE); break;
        case EFFECT_REPORT_STUCK: ck_assert_int_ne(place->state, PROCESS_NONE); break;
        case EFFECT_FORGET:
        case EFFECT_CHECK: break;
        }
    }
}

static void check_readiness(struct walk *walk, struct place *place)
{
    const Brood__Assignment *assignment = manager_assignment(walk->s->manager, place->name);
    const Brood__ChildStatus *status = manager_status(walk->s->manager, place->name);
    if (assignment == NULL || status == NULL) return;
    if (assignment->spec->health == NULL) place->may_be_ready = true;
    if (status->ready && !place->may_be_ready)
        ck_abort_msg("%s is ready before its health check", place->name);
}

static void apply_event(struct walk *walk, const struct manager_event *event)
{
    step(walk->s, event);
    check_effects(walk);
    if (event->kind == EVENT_READY) place_of(walk, event->name)->may_be_ready = true;
    for (int i = 0; i < NAMES; i++)
        check_readiness(walk, &walk->places[i]);
}

static void wish(struct walk *walk, struct place *place)
{
    static const char *const partitions[] = {"hold", "fence", "overlap"};
    static const char *const policies[] = {"permanent", "transient", "temporary"};
    static const char *const workers[] = {"", " idle=50", " idle=50 busy=web"};
    uint64_t epoch = place->newest_epoch;
    if (epoch == 0 || pick(walk, 4) == 0) epoch = ++walk->index;
    if (epoch > 1 && pick(walk, 10) == 0) epoch -= 1; /* old news */
    if (epoch <= place->ended_epoch) epoch = ++walk->index;
    place->newest_epoch = MAX(place->newest_epoch, epoch);
    g_autofree char *words = g_strdup_printf(
        "%s epoch=%" G_GUINT64_FORMAT " restart=%s initial=%u max=%u within=500 stable=%u "
        "ready=%s health=%s partition=%s signal=SIGHUP signal_index=%u offer=%u state_index=%u "
        "state=1 delay=%u handoff=%u%s",
        place->name, epoch, policies[pick(walk, 3)], pick(walk, 3) * 20, pick(walk, 6),
        pick(walk, 2) * 30, pick(walk, 2) == 0 ? "notify" : "exec",
        pick(walk, 2) == 0 ? "notify" : "none", partitions[pick(walk, 3)],
        (unsigned)walk->index + pick(walk, 3), pick(walk, 3) == 0 ? (unsigned)walk->index : 0,
        pick(walk, 3), pick(walk, 2) * 100, pick(walk, 2) * 200, workers[pick(walk, 3)]);
    Brood__Assignment *assignment = assignment_of(words, ++walk->index);
    assignment->has_stop_cause = assignment->offer_index != 0;
    assignment->stop_cause = (Brood__PlannedStop__Cause)pick(walk, 2);
    assignment->has_reload_index = true;
    assignment->reload_index = walk->index / 8;
    if (pick(walk, 3) == 0) assignment->want = BROOD__ASSIGNMENT__WANT__DOWN;
    apply_event(walk, &(struct manager_event){.kind = EVENT_WANT, .assignment = assignment});
    brood__assignment__free_unpacked(assignment, NULL);
}

static struct manager_event about(const struct place *place, enum manager_event_kind kind)
{
    return (struct manager_event){.kind = kind,
                                  .name = place->name,
                                  .epoch = place->epoch,
                                  .incarnation = place->incarnation,
                                  .pid = 100};
}

/* The warden's next news of a process. */
static void live_on(struct walk *walk, struct place *place)
{
    struct manager_event event = about(place, EVENT_STARTED);
    event.exit = (struct child_exit){.known = true,
                                     .started = true,
                                     .fenced = pick(walk, 8) == 0,
                                     .code = (int)pick(walk, 2),
                                     .signal = pick(walk, 3) == 0 ? SIGKILL : 0};
    switch (place->state) {
    case PROCESS_NONE: return;
    case PROCESS_REQUESTED:
        if (pick(walk, 4) == 0) {
            event.kind = EVENT_NOT_STARTED;
            event.failure = start_failure_of(BROOD__CHILD_STATUS__FAILURE__START_FAILED,
                                             pick(walk, 2) == 0, "no");
            event.failure.postponed = pick(walk, 5) == 0;
            place->state = PROCESS_NONE;
        } else {
            place->state = PROCESS_RUNS;
        }
        break;
    case PROCESS_RUNS:
        if (!place->stopping && pick(walk, 3) != 0) return;
        event.kind = EVENT_EXITED;
        place->state = PROCESS_ENDING;
        break;
    case PROCESS_ENDING:
        event.kind = EVENT_EMPTY;
        place->state = PROCESS_NONE;
        break;
    }
    apply_event(walk, &event);
}

/* What checks find out, at times that they would not choose. */
static void check(struct walk *walk, struct place *place)
{
    static const enum manager_event_kind kinds[] = {
        EVENT_READY,         EVENT_UNHEALTHY, EVENT_STATUS_TEXT,      EVENT_STOP_ANNOUNCED,
        EVENT_AWAITS_HEALTH, EVENT_CHECKED,   EVENT_RELOAD_ANNOUNCED, EVENT_READY_ANNOUNCED};
    struct manager_event event = about(place, kinds[pick(walk, G_N_ELEMENTS(kinds))]);
    event.failure = start_failure_of(BROOD__CHILD_STATUS__FAILURE__HEALTH, true, "ill");
    event.text = pick(walk, 2) == 0 ? "" : "busy";
    apply_event(walk, &event);
    struct manager_watched watched = manager_watched(walk->s->manager, place->name);
    if (watched.watch == WATCH_NOTHING) return;
    ck_assert_uint_eq(watched.epoch, place->epoch);
    ck_assert_uint_eq(watched.incarnation, place->incarnation);
}

/* An answer, or the news that it has its state: in time, late, or never asked for. */
static void hand_over(struct walk *walk, struct place *place)
{
    struct manager_event event = about(place, EVENT_CONFLICT_DELIVERED);
    Brood__HandoffResponse response = BROOD__HANDOFF_RESPONSE__INIT;
    event.error_text = pick(walk, 3) == 0 ? "it does not read" : NULL;
    event.conflict_index = pick(walk, 3);
    event.is_busy = pick(walk, 2) == 0;
    uint32_t choice = pick(walk, 6);
    if (choice == 3) event.kind = EVENT_CONFLICT;
    if (choice == 4) event.kind = EVENT_SLEEP;
    if (choice == 5) event.kind = EVENT_BUSY_RESULT;
    if (choice < 2) {
        event.kind = choice == 0 ? EVENT_HANDOFF_RESPONSE : EVENT_CONFLICT_RESPONSE;
        event.response = &response;
        response.kind = (Brood__HandoffResponse__Kind)pick(walk, 4);
        response.state = (char *)"1";
    }
    apply_event(walk, &event);
}

/* News that make no sense, or come too late. */
static void bother(struct walk *walk, struct place *place)
{
    static const enum manager_event_kind kinds[] = {EVENT_STARTED, EVENT_NOT_STARTED, EVENT_EXITED,
                                                    EVENT_EMPTY, EVENT_ALIVE};
    struct manager_event event = about(place, kinds[pick(walk, 5)]);
    event.incarnation += 1 + pick(walk, 2);
    apply_event(walk, &event);
}

static void restart_agent(struct walk *walk)
{
    agent_restarts(walk->s, pick(walk, 4) != 0);
    for (int i = 0; i < NAMES; i++) {
        struct place *place = &walk->places[i];
        const Brood__ChildStatus *status = manager_status(walk->s->manager, place->name);
        if (status == NULL || status->ended) place->ended_epoch = place->newest_epoch;
        if (place->state == PROCESS_NONE) continue;
        struct manager_event event = about(place, EVENT_ALIVE);
        event.executed = place->state != PROCESS_REQUESTED;
        event.ended = place->state == PROCESS_ENDING;
        event.stopping = place->stopping;
        apply_event(walk, &event);
    }
    apply_event(walk, &(struct manager_event){.kind = EVENT_LISTED});
}

static void walk_step(struct walk *walk)
{
    struct place *place = &walk->places[pick(walk, NAMES)];
    struct manager_event event = about(place, EVENT_TIMER);
    walk->s->now_ms += pick(walk, 20);
    switch (pick(walk, 20)) {
    case 0:
    case 1:
    case 2: wish(walk, place); return;
    case 3: bother(walk, place); return;
    case 10:
    case 11: hand_over(walk, place); return;
    case 4:
        if (pick(walk, 10) == 0) restart_agent(walk);
        return;
    case 5:
        event.kind = EVENT_LEASE;
        event.lease = (struct lease){.end_ms = walk->s->now_ms + pick(walk, 2) * 9000,
                                     .lease_ms = 10000,
                                     .kill_budget_ms = 500};
        break;
    case 6:
        event.kind = pick(walk, 2) == 0 ? EVENT_DISOWN : EVENT_ACKNOWLEDGED;
        event.epoch = pick(walk, 3) == 0 ? place->epoch : place->newest_epoch;
        break;
    case 7:
    case 8:
    case 9: break; /* the timer */
    case 12:
    case 13: check(walk, place); return;
    default: live_on(walk, place); return;
    }
    apply_event(walk, &event);
}

/* Everything is stopped at last, and nothing is left. */
static void finish(struct walk *walk)
{
    apply_event(walk, &(struct manager_event){.kind = EVENT_LEAVE, .limit_ms = 1000});
    for (int i = 0; i < NAMES; i++) {
        struct place *place = &walk->places[i];
        place->stopping = true;
        while (place->state != PROCESS_NONE)
            live_on(walk, place);
    }
    ck_assert(!manager_any_alive(walk->s->manager));
}

START_TEST(invariants_hold_under_random_events)
{
    struct walk walk = {.s = scenario_new(), .random = (uint64_t)_i + 1, .index = 10};
    for (int i = 0; i < NAMES; i++)
        g_snprintf(walk.places[i].name, sizeof walk.places[i].name, "c%d", i);
    for (int i = 0; i < STEPS; i++)
        walk_step(&walk);
    finish(&walk);
    scenario_free(walk.s);
}
END_TEST

Suite *suite_walk(void)
{
    Suite *suite = suite_create("walk");
    TCase *walks = tcase_create("walks");
    tcase_add_loop_test(walks, invariants_hold_under_random_events, 0, WALKS);
    suite_add_tcase(suite, walks);
    return suite;
}
