#include "tests/simulation/traders.h"
#include "lib/base/each.h"
#include "lib/base/message.h"
#include "lib/model/inbox.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/inboxes.h"
#include "raft_fsm/store/keys.h"
#include "raft_fsm/store/rollouts.h"
#include "tests/simulation/callers.h"
#include "tests/simulation/coverage.h"
#include "tests/simulation/programs.h"
#include "tests/simulation/rollouts.h"
#include "tests/simulation/workload.h"
#include <inttypes.h>
#include <string.h>

#define HOPS 3 /* how often business is passed on */
#define LARGE_BYTES 60000
#define LARGE_BURSTS 2
#define LONGEST_PAUSE_MS (1000u << LIMIT_MESSAGE_FAILURES)
#define UNTIL_REPAIRED G_MAXUINT

/* What the handler of a letter does. */
enum reaction {
    REACTION_HANDLE,
    REACTION_PASS_ON,
    REACTION_AWAIT,
    REACTION_DELETE_KEY,
    REACTION_REFUSE,
    REACTION_FAIL,
    REACTION_CRASH,
    REACTION_FAIL_HALFWAY,
    REACTION_CRASH_HALFWAY,
};

struct script {
    enum reaction reaction;
    unsigned hops;
    unsigned mishaps; /* how many more times it fails or crashes, before it is simply handled */
    bool is_disowned; /* its sender has no handler for it, should it come back */
};

/* A handler that is waiting for the result of a call. */
struct waiting_handler {
    uint64_t line_id;
    unsigned letter, call;
};

struct trader {
    unsigned number, state;
    enum { TRADER_AWAITS_STATE, TRADER_ACTIVE, TRADER_DELETED } phase;
    GArray *handlers; /* struct waiting_handler */
};

static struct {
    moment until;
    GArray *scripts;      /* struct script, by the number of the letter */
    unsigned max_running; /* 0: there is a place for each key */
    unsigned large_bursts, requests;
    bool saves_files, is_repaired, has_flooded_itself;
} traders;

void traders_open(void)
{
    memset(&traders, 0, sizeof traders);
    traders.scripts = g_array_new(FALSE, FALSE, sizeof(struct script));
}

void traders_close(void)
{
    g_array_unref(traders.scripts);
}

static unsigned draw(uint64_t limit)
{
    return (unsigned)random_below(RANDOM_LETTERS, limit);
}

/* ---- what a program writes */

struct trader *trader_new(const char *name, bool expects_state)
{
    if (trader_named(name) == NOBODY) return NULL;
    struct trader *trader = g_new(struct trader, 1);
    *trader =
        (struct trader){.number = trader_named(name),
                        .phase = expects_state ? TRADER_AWAITS_STATE : TRADER_ACTIVE,
                        .handlers = g_array_new(FALSE, FALSE, sizeof(struct waiting_handler))};
    return trader;
}

void trader_free(struct trader *trader)
{
    if (trader == NULL) return;
    g_array_unref(trader->handlers);
    g_free(trader);
}

static struct script *script_of(unsigned letter)
{
    return &g_array_index(traders.scripts, struct script, letter);
}

static struct script draw_script(unsigned hops)
{
    static const unsigned weights[] = {
        [REACTION_HANDLE] = 70,    [REACTION_PASS_ON] = 50,     [REACTION_AWAIT] = 50,
        [REACTION_DELETE_KEY] = 6, [REACTION_REFUSE] = 12,      [REACTION_FAIL] = 6,
        [REACTION_CRASH] = 2,      [REACTION_FAIL_HALFWAY] = 3, [REACTION_CRASH_HALFWAY] = 1};
    struct script script = {.hops = hops, .is_disowned = draw(8) == 0};
    for (unsigned drawn = draw(200); drawn >= weights[script.reaction]; script.reaction++)
        drawn -= weights[script.reaction];
    /* Enough failures to set it aside take minutes. */
    bool is_lasting = draw(script.reaction == REACTION_CRASH ? 2 : 40) == 0;
    script.mishaps = is_lasting ? UNTIL_REPAIRED : 1 + draw(2);
    return script;
}

static unsigned draw_recipient(void)
{
    return draw(30) == 0 ? NOBODY : draw(TRADERS);
}

static void record_deed(struct trader *trader, enum deed_kind kind, unsigned letter)
{
    trader->state = deed_add(trader->state, kind, letter);
}

/* Appends an object and a comma to a group. Returns the number of the letter. */
static unsigned write_send(struct trader *trader, GString *output, unsigned to, bool is_call,
                           struct script script, int padding)
{
    unsigned letter = letter_add(trader->number, to, is_call);
    g_assert(letter == traders.scripts->len);
    g_array_append_val(traders.scripts, script);
    record_deed(trader, DEED_SEND, letter);
    g_string_append(output, "{\"type\":\"send\",\"calls\":[],");
    if (is_call) g_string_append_printf(output, "\"id\":%u,", letter + 1);
    if (is_call && draw(4) == 0)
        g_string_append_printf(output, "\"timeout_ms\":%u,", 1 + draw(3000));
    if (trader_key(to) == NULL) g_string_append_printf(output, "\"to\":\"%s\",", trader_name(to));
    else
        g_string_append_printf(output, "\"to\":\"" TRADER_SERVICE "\",\"key\":\"%s\",",
                               trader_key(to));
    g_string_append_printf(output, "\"body\":[%u,\"%*s\"]},", letter, padding, "");
    return letter;
}

/* Appends the last object of a group. `line_id`: that of the handler which is not finished, or 0.
 */
static void write_save(const struct trader *trader, GString *output, uint64_t line_id)
{
    g_string_append(output, "{\"type\":\"save\",\"calls\":[");
    if (line_id != 0) g_string_append_printf(output, "%" PRIu64, line_id);
    g_string_append_printf(output, "],\"state\":%u}]\n", trader->state);
}

static void write_reply(const struct trader *trader, GString *output, uint64_t line_id,
                        unsigned letter)
{
    g_string_append_printf(output, "{\"type\":\"reply\",\"id\":%" PRIu64 ",\"body\":%u,%s", line_id,
                           letter, trader->phase == TRADER_DELETED ? "\"delete\":true," : "");
    g_string_append_printf(output, "\"state\":%u}]\n", trader->state);
}

static void write_error(GString *output, uint64_t line_id, const char *code)
{
    g_string_append_printf(output,
                           "{\"type\":\"reply\",\"id\":%" PRIu64 ",\"error\":{\"code\":\"%s\"}}\n",
                           line_id, code);
}

void trader_begin_business(struct trader *trader, GString *output)
{
    if (trader->phase != TRADER_ACTIVE) return;
    bool is_large = traders.large_bursts > 0 && draw(4) == 0;
    traders.large_bursts -= is_large;
    unsigned to = draw_recipient();
    /* Two would exceed what a child may send to itself: docs/reference/state.md#full-inboxes. */
    if (is_large && to == trader->number) {
        is_large = !traders.has_flooded_itself;
        traders.has_flooded_itself = true;
    }
    for (unsigned groups = is_large ? 4 : 1; groups > 0; groups--) {
        g_string_append_c(output, '[');
        for (unsigned count = is_large ? 2 : 1 + draw(3); count > 0; count--)
            write_send(trader, output, to, false, draw_script(HOPS), is_large ? LARGE_BYTES : 0);
        write_save(trader, output, 0);
    }
}

/* ---- what a program reads */

/* Returns what the handler of the letter does this time. */
static enum reaction choose_reaction(const struct trader *trader, struct script *script)
{
    switch (script->reaction) {
    case REACTION_PASS_ON:
    case REACTION_AWAIT: return script->hops > 0 ? script->reaction : REACTION_HANDLE;
    case REACTION_DELETE_KEY:
        return trader_key(trader->number) != NULL ? script->reaction : REACTION_HANDLE;
    /* A refused letter is set aside if its sender is gone for good. */
    case REACTION_REFUSE: return traders.is_repaired ? REACTION_HANDLE : script->reaction;
    case REACTION_FAIL:
    case REACTION_CRASH:
        if (script->mishaps == 0 || traders.is_repaired) return REACTION_HANDLE;
        script->mishaps--;
        return script->reaction;
    default: return script->reaction;
    }
}

static void handle_at_once(struct trader *trader, uint64_t line_id, unsigned letter,
                           enum reaction reaction, GString *output)
{
    g_string_append_c(output, '[');
    record_deed(trader, DEED_HANDLE, letter);
    if (reaction == REACTION_DELETE_KEY) trader->phase = TRADER_DELETED;
    if (reaction != REACTION_HANDLE && script_of(letter)->hops > 0)
        write_send(trader, output, draw_recipient(), false,
                   draw_script(script_of(letter)->hops - 1), 0);
    write_reply(trader, output, line_id, letter);
}

static void begin_handler(struct trader *trader, uint64_t line_id, unsigned letter,
                          enum reaction reaction, GString *output)
{
    g_string_append_c(output, '[');
    record_deed(trader, DEED_BEGIN, letter);
    if (reaction == REACTION_AWAIT) {
        struct waiting_handler handler = {line_id, letter, 0};
        handler.call = write_send(trader, output, draw_recipient(), true,
                                  draw_script(script_of(letter)->hops - 1), 0);
        g_array_append_val(trader->handlers, handler);
    }
    write_save(trader, output, line_id);
}

static bool handle_message(struct trader *trader, const struct channel_line *line, GString *output)
{
    unsigned letter = (unsigned)strtoul(line->body.text + 1, NULL, 10);
    enum reaction reaction = choose_reaction(trader, script_of(letter));
    letter_read(letter, trader->number, reaction <= REACTION_PASS_ON);
    if (reaction == REACTION_HANDLE || reaction == REACTION_PASS_ON ||
        reaction == REACTION_DELETE_KEY)
        handle_at_once(trader, line->id, letter, reaction, output);
    if (reaction == REACTION_AWAIT || reaction == REACTION_FAIL_HALFWAY ||
        reaction == REACTION_CRASH_HALFWAY)
        begin_handler(trader, line->id, letter, reaction, output);
    if (reaction == REACTION_REFUSE) {
        letter_refuse(letter);
        write_error(output, line->id, "unwanted");
    }
    if (reaction == REACTION_FAIL || reaction == REACTION_FAIL_HALFWAY)
        write_error(output, line->id, "exception");
    return reaction != REACTION_CRASH && reaction != REACTION_CRASH_HALFWAY;
}

/* Returns false if no handler is waiting for that call. */
static bool resume_handler(struct trader *trader, unsigned call, GString *output)
{
    for (guint i = 0; i < trader->handlers->len; i++) {
        struct waiting_handler handler = g_array_index(trader->handlers, struct waiting_handler, i);
        if (handler.call != call) continue;
        g_array_remove_index(trader->handlers, i);
        record_deed(trader, DEED_COMPLETE, handler.letter);
        write_reply(trader, g_string_append_c(output, '['), handler.line_id, handler.letter);
        return true;
    }
    return false;
}

static bool has_text(struct json_text object, const char *member, const char *text)
{
    struct json_text value;
    return object.size > 0 && json_text_member(object, member, &value) &&
           value.size == strlen(text) && memcmp(value.text, text, value.size) == 0;
}

static void handle_result(struct trader *trader, const struct channel_line *line, GString *output)
{
    unsigned call = (unsigned)line->id - 1;
    if (!resume_handler(trader, call, output)) return;
    if (has_text(line->error, "delivered", "\"unknown\"")) coverage_count(COVERED_CALL_TIMED_OUT);
    else inbox_checks_told(call, line->error.size == 0);
    if (line->error.size == 0 && strtoul(line->body.text, NULL, 10) != call)
        world_fail("the call %u has got the reply to another", call);
}

static void handle_undelivered(struct trader *trader, const struct channel_line *line,
                               GString *output)
{
    struct json_text body, send_id;
    if (!json_text_member(line->body, "body", &body)) g_error("an undelivered message has no body");
    unsigned letter = (unsigned)strtoul(body.text + 1, NULL, 10);
    bool is_awaited = json_text_member(line->whole, "send_id", &send_id);
    if (script_of(letter)->is_disowned && !is_awaited && !traders.is_repaired) {
        write_error(output, line->id, "not_found");
        return;
    }
    record_deed(trader, DEED_TAKE_BACK, letter);
    write_reply(trader, g_string_append_c(output, '['), line->id, letter);
    if (is_awaited) resume_handler(trader, letter, output);
}

bool trader_handle_line(struct trader *trader, const struct channel_line *line, GString *output)
{
    if (trader->phase == TRADER_DELETED) return true;
    if (strcmp(line->type, "end_handoff") == 0) {
        trader->state = line->state.size > 0 ? (unsigned)strtoul(line->state.text, NULL, 10) : 0;
        trader->phase = TRADER_ACTIVE;
    } else if (trader->phase == TRADER_AWAITS_STATE) {
        return false; /* as docs/reference/channel.md requires */
    } else if (strcmp(line->type, "message") == 0) {
        return handle_message(trader, line, output);
    } else if (strcmp(line->type, "result") == 0) {
        handle_result(trader, line, output);
    } else if (strcmp(line->type, "undelivered") == 0) {
        handle_undelivered(trader, line, output);
    } else if (line->id != 0) {
        g_string_append_printf(output, "{\"type\":\"restart\",\"id\":%" PRIu64 "}\n", line->id);
    }
    return true;
}

/* ---- the operator */

static void submit(Brood__Command *command, const char *verb, const char *name)
{
    command->idempotency_key = g_strdup_printf("%s %s (%u)", verb, name, ++traders.requests);
    workload_submit(command, NULL, NULL);
}

static void release(void)
{
    g_autofree char *on_demand =
        traders.max_running == 0
            ? g_strdup("{'idle_ms':1500}")
            : g_strdup_printf("{'idle_ms':3600000,'max_running':%u}", traders.max_running);
    g_autofree char *common = g_strdup_printf(
        "'channel':true,'shutdown_ms':1000,'backoff':{'max_ms':1000},"
        "'may_call':['" CLERK_SERVICE "','" TRADER_SERVICE "'],"
        "'restart_limit':{'max':100,'within_ms':1000},'command':['/bin/work','%u'],%s",
        traders.requests,
        traders.saves_files ? "'files':'saved','saves':{'interval_ms':3000,'keep_ms':20000}"
                            : "'files':'disposable'");
    g_autofree char *manifest = g_strdup_printf(
        "{'application':'trade','update':{'stable_ms':500},'message':'%u','children':["
        "{'name':'" CLERK_SERVICE "','count':1,%s},"
        "{'name':'" TRADER_SERVICE "','count':'on_demand','on_demand':%s,%s}]}",
        traders.requests, common, on_demand, common);
    submit(rollouts_apply_command(manifest), "release", "the traders");
}

static void request_key(unsigned trader, Brood__KeyRequest__Kind kind, const char *verb)
{
    Brood__Command *command = message_new(&brood__command__descriptor);
    command->kind_case = BROOD__COMMAND__KIND_KEY_REQUEST;
    command->key_request = message_new(&brood__key_request__descriptor);
    command->key_request->service = g_strdup(TRADER_SERVICE);
    command->key_request->key = g_strdup(trader_key(trader));
    command->key_request->kind = kind;
    submit(command, verb, trader_name(trader));
}

static void request_child(Brood__ChildRequest__Kind kind)
{
    workload_submit(workload_child(TRADER_CHILD, kind, NULL), NULL, NULL);
}

/* It applies to all messages that are set aside. */
static void request_inbox(Brood__InboxRequest__Kind kind, const char *verb)
{
    Brood__Command *command = message_new(&brood__command__descriptor);
    command->kind_case = BROOD__COMMAND__KIND_INBOX_REQUEST;
    command->inbox_request = message_new(&brood__inbox_request__descriptor);
    command->inbox_request->name = g_strdup(trader_name(draw(TRADERS)));
    command->inbox_request->kind = kind;
    submit(command, verb, command->inbox_request->name);
}

static void operate(void *data)
{
    if (world_now() >= traders.until) return;
    unsigned key = 1 + draw(TRADERS - 1);
    switch (draw(10)) {
    case 0: release(); break;
    case 1: request_child(BROOD__CHILD_REQUEST__KIND__MOVE); break;
    case 2: request_child(BROOD__CHILD_REQUEST__KIND__RESTART); break;
    case 3: request_key(key, BROOD__KEY_REQUEST__KIND__PURGE, "purge"); break;
    case 4:
    case 5: request_inbox(BROOD__INBOX_REQUEST__KIND__RETRY, "retry the messages of"); break;
    case 6:
    case 7: request_inbox(BROOD__INBOX_REQUEST__KIND__DROP, "drop the messages of"); break;
    default: request_key(key, BROOD__KEY_REQUEST__KIND__REMOVE, "remove");
    }
    world_in(draw(12 * SECOND), NULL, operate, NULL, data);
}

static void prompt(void *data)
{
    if (world_now() >= traders.until) return;
    unsigned trader = draw(TRADERS);
    if (!programs_prompt(trader_name(trader)) && trader_key(trader) != NULL && workload_is_idle())
        request_key(trader, BROOD__KEY_REQUEST__KIND__WAKE, "wake");
    world_in(draw(2 * SECOND), NULL, prompt, NULL, data);
}

void traders_begin(moment until)
{
    traders.until = until;
    traders.max_running = draw(2) == 0 ? 0 : 1 + draw(2);
    traders.saves_files = draw(2) == 0;
    traders.large_bursts = draw(4) == 0 ? LARGE_BURSTS : 0;
    set_all_clocks(earliest_date_ms());
    release();
    world_in(3 * SECOND, NULL, prompt, NULL, NULL);
    world_in(3 * SECOND + draw(20 * SECOND), NULL, operate, NULL, NULL);
}

/* ---- in the end */

struct backlog {
    const Brood__InboxMessage *pending, *set_aside; /* one of each, or NULL */
    unsigned pending_at;                            /* the trader that has the first */
    uint64_t due_ms; /* the date from which the last of them is due */
    bool is_pausing;
    bool is_clogged; /* what is set aside or behind it keeps senders waiting */
};

static void add_backlog(struct backlog *backlog, const struct state *state, unsigned trader)
{
    g_autoptr(GPtrArray) messages = trader_list_messages(state, trader);
    const struct key_record *sleeper = state_sleeper(state, trader_name(trader));
    /* A key whose run has failed is woken after a pause. */
    if (sleeper != NULL && key_failure(sleeper) != NULL && messages->len > 0) {
        backlog->due_ms = MAX(backlog->due_ms, sleeper->wake_at_ms);
        backlog->is_pausing = true;
    }
    bool is_behind[TRADERS] = {false};
    EACH_POINTER (const Brood__InboxMessage, message, messages) {
        bool is_ordered = message->kind == INBOX_KIND(MESSAGE);
        if (message->state == INBOX_STATE(SET_ASIDE)) {
            backlog->set_aside = message;
            backlog->is_clogged |=
                inbox_size(state_inbox(state, trader_name(trader))) >= LIMIT_INBOX_BYTES;
            if (is_ordered) is_behind[trader_named(message->from)] = true;
        } else if (!is_ordered || !is_behind[trader_named(message->from)]) {
            backlog->pending = message;
            backlog->pending_at = trader;
            backlog->due_ms = MAX(backlog->due_ms, MAX(message->arrived_at, message->retry_at));
            backlog->is_pausing |= message->retry_at != 0;
            if (message->failures > 0 && is_postponed_by_clock_skew(trader_name(trader)))
                backlog->due_ms = MAX(backlog->due_ms, sleeper->wake_at_ms);
        }
    }
}

static struct backlog find_backlog(const struct state *state)
{
    struct backlog backlog = {0};
    for (unsigned trader = 0; trader < TRADERS; trader++)
        add_backlog(&backlog, state, trader);
    return backlog;
}

static bool has_rollout(const struct state *state, Brood__Rollout__State wanted)
{
    EACH_ACTIVE_ROLLOUT (rollout, state)
        if (rollout->head->state == wanted && g_str_has_prefix(rollout->head->id, "trade@"))
            return true;
    return false;
}

void traders_assist(const struct state *state)
{
    if (traders.until == 0) return;
    struct backlog backlog = find_backlog(state);
    /* Like an alarm, a message is due at a date, which a clock that was set back has yet to reach.
     */
    if (backlog.due_ms > earliest_date_ms() + LONGEST_PAUSE_MS) advance_clocks(backlog.due_ms);
    if (!workload_is_idle() || has_rollout(state, ROLLOUT(RUNNING))) return;
    if (backlog.set_aside != NULL && (backlog.pending == NULL || backlog.is_clogged)) {
        coverage_count(COVERED_LETTER_SET_ASIDE);
        traders.is_repaired = true;
        release();
    } else if (has_rollout(state, ROLLOUT(PAUSED)) || state_child(state, TRADER_CHILD) == NULL ||
               state_service(state, TRADER_SERVICE) == NULL) {
        release();
    }
}

char *traders_unsettled(const struct state *state, bool *waits)
{
    if (state_era(state).settling) return NULL; /* nothing starts until then, perhaps for hours */
    struct backlog backlog = find_backlog(state);
    *waits = backlog.is_pausing || backlog.set_aside != NULL || traders.is_repaired;
    if (backlog.pending != NULL)
        return g_strdup_printf("%s has not handled letter %lu (kind %d, state %d)",
                               trader_name(backlog.pending_at),
                               strtoul(backlog.pending->body + 1, NULL, 10), backlog.pending->kind,
                               backlog.pending->state);
    return backlog.set_aside != NULL ? g_strdup("a release has not retried a message") : NULL;
}
