/* agent_handoff.c — asks a child for its state, and gives one its state, over its channel. */
#include "agent/agent_internal.h"
#include "agent/log.h"
#include <inttypes.h>
#include <string.h>

#define READ_STEP_MS 20        /* looks so often whether what was given has been read */
#define READ_STEP_LATE_MS 1000 /* once it has taken too long */
#define GIVE_WITHIN_MS 5000    /* of a spec that gives no time of its own */

struct errand {
    struct agent *agent;
    char *name;
    uint64_t epoch;
    uint32_t incarnation;
    uint64_t index; /* of the question, or of the state */
    bool gives;
    bool conflicts;             /* it is asked because another has taken its place */
    bool over;                  /* nothing more comes of it: to be freed */
    struct channel_call *call;  /* NULL: refused, or written */
    enum channel_outcome begun; /* when it was refused: why */
    uint64_t look_ms;           /* when to look at it next */
    uint64_t limit_ms;          /* given: when it should have been read; 0: that was said */
    uint64_t within_ms;
};

static void errand_free(void *data)
{
    struct errand *errand = data;
    if (errand->call != NULL) channel_cancel(errand->call);
    g_free(errand->name);
    g_free(errand);
}

static struct errand *errand_new(struct agent *agent, const struct supervisor_effect *effect,
                                 bool gives, uint64_t index)
{
    struct errand *errand = g_new0(struct errand, 1);
    *errand = (struct errand){.agent = agent,
                              .name = g_strdup(effect->name),
                              .epoch = effect->epoch,
                              .incarnation = effect->incarnation,
                              .index = index,
                              .gives = gives,
                              .look_ms = UINT64_MAX};
    g_ptr_array_add(agent->errands, errand);
    return errand;
}

static void wake_again(struct agent *agent)
{
    uint64_t due_ms = UINT64_MAX;
    for (guint i = 0; i < agent->errands->len; i++)
        due_ms = MIN(due_ms, ((struct errand *)agent->errands->pdata[i])->look_ms);
    deadline_set(&agent->errands_look, due_ms);
}

/* What to do about it is decided in the loop, not while effects are being carried out. */
static void begun(struct errand *errand, struct channel_call *call, enum channel_outcome refusal)
{
    errand->call = call;
    errand->begun = call != NULL ? CHANNEL_DONE : refusal;
    if (call == NULL) errand->look_ms = clock_boot_ms();
    wake_again(errand->agent);
}

static char *outcome_sentence(const struct errand *errand, enum channel_outcome outcome)
{
    const char *does = errand->gives ? "read" : "answer";
    switch (outcome) {
    case CHANNEL_DONE: break;
    case CHANNEL_TIMEOUT: return g_strdup_printf("it did not %s in time", does);
    case CHANNEL_ENDED:
        return g_strdup_printf("it ended, or closed its channel, and did not %s", does);
    case CHANNEL_NONE: return g_strdup("its channel is not open");
    case CHANNEL_BUSY: return g_strdup("too much waits to be read by it");
    case CHANNEL_TOO_LARGE: return g_strdup("its state is too large");
    }
    return g_strdup("its answer makes no sense");
}

/* ---------------------------------------------------------------- asking */

static const char *const answers[] = {"restart", "resume", "ignore", NULL};

static void feed_answer(struct errand *errand, Brood__HandoffAnswer__Kind kind, char *state,
                        char *reason)
{
    Brood__HandoffAnswer answer = BROOD__HANDOFF_ANSWER__INIT;
    answer.index = errand->index;
    answer.kind = kind;
    answer.state = state;
    answer.reason = reason;
    errand->over = true;
    log_info("handoff name=%s epoch=%" PRIu64 " answer=%d bytes=%zu reason=%s", errand->name,
             errand->epoch, (int)kind, state != NULL ? strlen(state) : 0,
             reason != NULL ? reason : "");
    agent_feed(errand->agent,
               &(struct supervisor_event){.kind = errand->conflicts ? EVENT_CONFLICT_ANSWERED
                                                                    : EVENT_HANDOFF_ANSWERED,
                                          .name = errand->name,
                                          .epoch = errand->epoch,
                                          .incarnation = errand->incarnation,
                                          .answer = &answer});
}

static void answer_nothing(struct errand *errand, enum channel_outcome outcome)
{
    g_autofree char *reason = outcome_sentence(errand, outcome);
    feed_answer(errand, BROOD__HANDOFF_ANSWER__KIND__NOTHING, NULL, reason);
}

static void take_answer(struct errand *errand, const struct channel_line *line)
{
    if (strcmp(line->type, "restart") == 0) {
        feed_answer(errand, BROOD__HANDOFF_ANSWER__KIND__RESTART, NULL, NULL);
    } else if (strcmp(line->type, "ignore") == 0) {
        feed_answer(errand, BROOD__HANDOFF_ANSWER__KIND__IGNORE, NULL, NULL);
    } else if (line->state.size > 0) {
        g_autofree char *state = g_strndup(line->state.text, line->state.size);
        feed_answer(errand, BROOD__HANDOFF_ANSWER__KIND__RESUME, state, NULL);
    } else {
        feed_answer(errand, BROOD__HANDOFF_ANSWER__KIND__NOTHING, NULL,
                    (char *)"its answer 'resume' has no state");
    }
}

static void on_answer(enum channel_outcome outcome, const struct channel_line *line, void *data)
{
    struct errand *errand = data;
    errand->call = NULL;
    errand->look_ms = clock_boot_ms(); /* to be freed */
    if (outcome == CHANNEL_DONE) take_answer(errand, line);
    else answer_nothing(errand, outcome);
    wake_again(errand->agent);
}

static void ask(struct agent *agent, const struct supervisor_effect *effect, const char *type,
                uint64_t index, int64_t within_ms)
{
    struct errand *errand = errand_new(agent, effect, false, index);
    enum channel_outcome refusal;
    struct channel_order order = {.name = effect->name,
                                  .epoch = effect->epoch,
                                  .type = type,
                                  .timeout_ms = (uint64_t)MAX(1, within_ms),
                                  .done = on_answer,
                                  .data = errand};
    errand->conflicts = index == 0;
    log_info("%s name=%s epoch=%" PRIu64 " within_ms=%" PRIu64, type, effect->name, effect->epoch,
             order.timeout_ms);
    struct channel_call *call = channel_ask(agent->channels, &order, answers, &refusal);
    begun(errand, call, refusal);
}

void agent_handoff_ask(struct agent *agent, const struct supervisor_effect *effect)
{
    const Brood__Assignment *assignment = supervisor_assignment(agent->supervisor, effect->name);
    ask(agent, effect, "begin_handoff", assignment->handoff, assignment->handoff_within_ms);
}

void agent_conflict_ask(struct agent *agent, const struct supervisor_effect *effect)
{
    const Brood__Assignment *assignment = supervisor_assignment(agent->supervisor, effect->name);
    ask(agent, effect, "resolve_conflict", 0, assignment->spec->handoff_timeout_ms);
}

/* ---------------------------------------------------------------- giving */

static void feed_given(struct errand *errand, const char *trouble)
{
    log_info("end_handoff name=%s epoch=%" PRIu64 " trouble=%s", errand->name, errand->epoch,
             trouble != NULL ? trouble : "");
    agent_feed(errand->agent, &(struct supervisor_event){.kind = EVENT_HANDOFF_GIVEN,
                                                         .name = errand->name,
                                                         .epoch = errand->epoch,
                                                         .incarnation = errand->incarnation,
                                                         .handoff_state_index = errand->index,
                                                         .trouble = trouble});
}

static void on_written(enum channel_outcome outcome, const struct channel_line *line, void *data);

static void send_state(struct errand *errand)
{
    const Brood__Assignment *assignment =
        supervisor_assignment(errand->agent->supervisor, errand->name);
    const Brood__HandoffState *waiting = assignment != NULL ? assignment->handoff_state : NULL;
    if (waiting == NULL || waiting->text == NULL || waiting->index != errand->index) {
        errand->over = true;
        return;
    }
    enum channel_outcome refusal;
    struct channel_order order = {.name = errand->name,
                                  .epoch = errand->epoch,
                                  .type = waiting->conflict ? "resolve_conflict" : "end_handoff",
                                  .key = "state",
                                  .value = {waiting->text, strlen(waiting->text)},
                                  .timeout_ms = errand->within_ms,
                                  .done = on_written,
                                  .data = errand};
    struct channel_call *call = channel_send(errand->agent->channels, &order, &refusal);
    begun(errand, call, refusal);
}

/* Said once; one that reads late is given its state late. */
static void say_trouble(struct errand *errand, enum channel_outcome outcome)
{
    if (errand->limit_ms == 0) return;
    g_autofree char *trouble = outcome_sentence(errand, outcome);
    errand->limit_ms = 0;
    feed_given(errand, trouble);
}

static void not_written(struct errand *errand, enum channel_outcome outcome)
{
    say_trouble(errand, outcome);
    errand->over = outcome != CHANNEL_TIMEOUT && outcome != CHANNEL_BUSY;
    errand->begun = CHANNEL_BUSY; /* to be sent again */
    errand->look_ms = clock_boot_ms() + (errand->over ? 0 : READ_STEP_LATE_MS);
}

static void on_written(enum channel_outcome outcome, const struct channel_line *line, void *data)
{
    struct errand *errand = data;
    (void)line;
    errand->call = NULL;
    errand->look_ms = clock_boot_ms();
    if (outcome != CHANNEL_DONE) not_written(errand, outcome);
    wake_again(errand->agent);
}

/* What is in the socket but was not read dies with the process: so it does not count as given. */
static void look_whether_read(struct errand *errand, uint64_t now_ms)
{
    enum channel_unread unread =
        channel_unread(errand->agent->channels, errand->name, errand->epoch, errand->incarnation);
    if (unread == CHANNEL_UNREAD_NONE) {
        errand->over = true;
        feed_given(errand, NULL);
    } else if (unread == CHANNEL_UNREAD_GONE) {
        errand->over = true; /* its next process is given the state */
    } else if (now_ms < errand->limit_ms) {
        errand->look_ms = now_ms + READ_STEP_MS;
    } else {
        say_trouble(errand, CHANNEL_TIMEOUT);
        errand->look_ms = now_ms + READ_STEP_LATE_MS;
    }
}

/* It could not be sent: said, and tried again while the process lives. */
static void look_whether_sent(struct errand *errand)
{
    bool again = errand->limit_ms == 0;
    if (channel_unread(errand->agent->channels, errand->name, errand->epoch, errand->incarnation) ==
            CHANNEL_UNREAD_GONE &&
        again) {
        errand->over = true;
    } else if (again) {
        send_state(errand);
        if (errand->call == NULL) errand->look_ms = clock_boot_ms() + READ_STEP_LATE_MS;
    } else {
        not_written(errand, errand->begun);
    }
}

void agent_handoff_give(struct agent *agent, const struct supervisor_effect *effect)
{
    const Brood__Assignment *assignment = supervisor_assignment(agent->supervisor, effect->name);
    struct errand *errand = errand_new(agent, effect, true, assignment->handoff_state->index);
    int64_t within_ms = assignment->spec->handoff_timeout_ms;
    errand->within_ms = within_ms > 0 ? (uint64_t)within_ms : GIVE_WITHIN_MS;
    errand->limit_ms = clock_boot_ms() + errand->within_ms;
    send_state(errand);
}

/* ---------------------------------------------------------------- all of them */

static void look_at(struct errand *errand, uint64_t now_ms)
{
    errand->look_ms = UINT64_MAX;
    if (errand->over || errand->call != NULL) return;
    if (errand->begun != CHANNEL_DONE)
        if (errand->gives) look_whether_sent(errand);
        else answer_nothing(errand, errand->begun);
    else if (errand->gives) look_whether_read(errand, now_ms);
}

void agent_handoff_look(void *data)
{
    struct agent *agent = data;
    uint64_t now_ms = clock_boot_ms();
    for (guint i = 0; i < agent->errands->len; i++) { /* it may grow on the way */
        struct errand *errand = agent->errands->pdata[i];
        if (errand->look_ms <= now_ms) look_at(errand, now_ms);
    }
    for (guint i = agent->errands->len; i > 0; i--)
        if (((struct errand *)agent->errands->pdata[i - 1])->over)
            g_ptr_array_remove_index(agent->errands, i - 1);
    wake_again(agent);
}

void agent_handoff_open(struct agent *agent)
{
    agent->errands = g_ptr_array_new_with_free_func(errand_free);
    deadline_open(&agent->errands_look, &agent->loop, agent_handoff_look, agent);
}

void agent_handoff_close(struct agent *agent)
{
    g_clear_pointer(&agent->errands, g_ptr_array_unref);
    deadline_close(&agent->errands_look);
}
