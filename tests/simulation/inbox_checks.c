#include "tests/simulation/inbox_checks.h"
#include "lib/base/each.h"
#include "lib/model/inbox.h"
#include "raft_fsm/rollout/wake.h"
#include "raft_fsm/store/keys.h"
#include "raft_fsm/store/removed_data.h"
#include "tests/simulation/checks.h"
#include "tests/simulation/coverage.h"
#include "tests/simulation/state_checks.h"
#include "tests/simulation/world.h"
#include <string.h>

#define BIT(trader) (1u << (trader))

struct deed {
    unsigned parent, letter;
    enum deed_kind kind;
    bool is_committed; /* in any era */
};

struct letter {
    unsigned number, from, to;
    bool is_call;
    GArray *deeds; /* their numbers */

    /* What has been committed in any era. */
    enum { LETTER_UNSENT, LETTER_SENT, LETTER_BEGUN, LETTER_HANDLED, LETTER_TAKEN_BACK } progress;
    unsigned era;          /* in which it was first sent */
    uint64_t sent_index;   /* likewise */
    uint64_t last_index;   /* after which it was last in an inbox */
    unsigned returned_era; /* in which it was first in its sender's inbox as undelivered */
    bool is_sent_again;    /* after a recovery, by an agent without a response, or by a retry */
    bool has_come_back;    /* so that it has lost its place in the order */
    bool lets_calls_pass;  /* its handler has waited or failed */
    unsigned left_inboxes; /* a BIT for each that a command or a recovery has removed it from */

    /* A BIT for each trader in whose inbox it is as a message or a call, and as undelivered. */
    struct places {
        unsigned posted, returned;
        bool is_begun;
    } before, now;
};

static struct {
    GPtrArray *letters; /* struct letter, by number */
    GArray *deeds;      /* struct deed, by number */
    struct {
        unsigned state;        /* the last that was committed */
        uint64_t create_index; /* of the child or key that has it */
    } traders[TRADERS];
    /* A BIT for each trader whose state the current command has written again, and for each that an
     * operator has dropped messages of, or has removed, until its worker is gone. */
    unsigned resent, removed;
    unsigned dropped; /* a BIT for the trader whose messages the current command drops */
    unsigned era;     /* in which the current command was proposed */
} checks;

static const char *const names[] = {TRADER_CHILD,        TRADER_SERVICE "/a", TRADER_SERVICE "/b",
                                    TRADER_SERVICE "/c", TRADER_SERVICE "/d", "nobody"};
static_assert(G_N_ELEMENTS(names) == TRADERS + 1);

const char *trader_name(unsigned trader)
{
    return names[trader];
}

const char *trader_key(unsigned trader)
{
    const char *slash = strchr(names[trader], '/');
    return slash != NULL ? slash + 1 : NULL;
}

unsigned trader_named(const char *name)
{
    unsigned trader = 0;
    while (trader < TRADERS && strcmp(names[trader], name) != 0)
        trader++;
    return trader;
}

GPtrArray *trader_list_messages(const struct state *state, unsigned trader)
{
    const struct child_record *child = state_child(state, names[trader]);
    const struct key_record *sleeper = state_sleeper(state, names[trader]);
    /* A removed worker may still be stopping beside the next key of its name. */
    const struct inbox *inboxes[] = {child != NULL ? child->inbox : NULL,
                                     sleeper != NULL ? sleeper->inbox : NULL};
    GPtrArray *messages = g_ptr_array_new();
    for (size_t i = 0; i < G_N_ELEMENTS(inboxes); i++)
        EACH_INBOX_MESSAGE (message, inboxes[i])
            if (message->kind != INBOX_KIND(RESULT)) g_ptr_array_add(messages, (void *)message);
    return messages;
}

static void letter_free(void *data)
{
    struct letter *letter = data;
    g_array_unref(letter->deeds);
    g_free(letter);
}

void inbox_checks_open(void)
{
    memset(&checks, 0, sizeof checks);
    checks.letters = g_ptr_array_new_with_free_func(letter_free);
    checks.deeds = g_array_new(FALSE, TRUE, sizeof(struct deed));
    g_array_set_size(checks.deeds, 1);
}

void inbox_checks_close(void)
{
    g_ptr_array_unref(checks.letters);
    g_array_unref(checks.deeds);
}

/* ---- letters and deeds */

static struct letter *letter_get(unsigned number)
{
    g_assert(number < checks.letters->len);
    return checks.letters->pdata[number];
}

static struct letter *letter_with_body(const char *body)
{
    return letter_get((unsigned)strtoul(body + 1, NULL, 10));
}

static struct deed *deed_get(unsigned number)
{
    g_assert(number < checks.deeds->len);
    return &g_array_index(checks.deeds, struct deed, number);
}

static void fail(const struct letter *letter, const char *what)
{
    world_fail("letter %u from %s to %s %s", letter->number, names[letter->from], names[letter->to],
               what);
}

unsigned letter_add(unsigned from, unsigned to, bool is_call)
{
    struct letter *letter = g_new(struct letter, 1);
    *letter = (struct letter){.number = checks.letters->len,
                              .from = from,
                              .to = to,
                              .is_call = is_call,
                              .returned_era = UINT_MAX,
                              .deeds = g_array_new(FALSE, FALSE, sizeof(unsigned))};
    g_ptr_array_add(checks.letters, letter);
    return letter->number;
}

void letter_read(unsigned number, unsigned trader, bool is_plain)
{
    struct letter *letter = letter_get(number);
    if (letter->progress == LETTER_UNSENT) fail(letter, "has arrived before it was committed");
    if (letter->to != trader) fail(letter, "has reached another child");
    letter->lets_calls_pass |= !is_plain;
}

void letter_refuse(unsigned number)
{
    letter_get(number)->has_come_back = true;
}

unsigned deed_add(unsigned state, enum deed_kind kind, unsigned letter)
{
    struct deed deed = {.parent = state, .letter = letter, .kind = kind};
    unsigned number = checks.deeds->len;
    g_array_append_val(checks.deeds, deed);
    g_array_append_val(letter_get(letter)->deeds, number);
    return number;
}

static bool includes(unsigned state, unsigned deed)
{
    while (state > deed)
        state = deed_get(state)->parent;
    return state == deed;
}

static bool has_done(unsigned state, enum deed_kind kind, const struct letter *letter)
{
    EACH_ELEMENT (const unsigned, deed, letter->deeds)
        if (deed_get(*deed)->kind == kind && includes(state, *deed)) return true;
    return false;
}

static bool has_finished(unsigned state, const struct letter *letter)
{
    return has_done(state, DEED_HANDLE, letter) || has_done(state, DEED_COMPLETE, letter);
}

static bool has_effect(unsigned state, const struct letter *letter)
{
    return has_done(state, DEED_HANDLE, letter) || has_done(state, DEED_BEGIN, letter);
}

/* Whether no recovery has followed its commit. */
static bool is_current(const struct letter *letter)
{
    return letter->era == state_checks_era();
}

/* ---- commits */

static void check_order(const struct letter *letter)
{
    if (letter->has_come_back) return;
    const struct letter *overtaken = NULL;
    EACH_POINTER (const struct letter, earlier, checks.letters) {
        if (earlier == letter) break;
        if (earlier->from != letter->from || earlier->to != letter->to) continue;
        if (earlier->is_call && !earlier->has_come_back) continue; /* a retry sends a message */
        bool has_waited = earlier->lets_calls_pass && earlier->last_index + 1 >= letter->sent_index;
        if (letter->is_call && (has_waited || !is_current(earlier))) return;
        /* One that its agent has returned may leave the inbox with the same command. */
        if (earlier->progress == LETTER_SENT && is_current(earlier) && !earlier->has_come_back &&
            earlier->now.posted != 0)
            overtaken = earlier;
    }
    if (overtaken != NULL)
        world_fail("letter %u has overtaken letter %u", letter->number, overtaken->number);
}

static void commit_effect(const struct deed *deed, struct letter *letter)
{
    if (has_effect(deed->parent, letter) && !letter->is_sent_again)
        fail(letter, "has had two effects on one state");
    if (!is_current(letter)) coverage_count(COVERED_LETTER_AFTER_RECOVERY);
    else if (letter->progress != LETTER_SENT)
        fail(letter, "takes effect, although it is not on its way");
    else check_order(letter);
    coverage_count(letter->is_call ? COVERED_LETTER_CALLED : COVERED_LETTER_HANDLED);
    letter->progress = deed->kind == DEED_BEGIN ? LETTER_BEGUN : LETTER_HANDLED;
}

static void commit_deed(struct deed *deed, uint64_t index)
{
    struct letter *letter = letter_get(deed->letter);
    deed->is_committed = true;
    switch (deed->kind) {
    case DEED_SEND:
        letter->progress = LETTER_SENT;
        letter->era = checks.era;
        letter->sent_index = index;
        break;
    case DEED_HANDLE:
    case DEED_BEGIN: commit_effect(deed, letter); break;
    case DEED_COMPLETE: letter->progress = LETTER_HANDLED; break;
    case DEED_TAKE_BACK:
        if (is_current(letter) && letter->progress != LETTER_SENT)
            fail(letter, "is taken back, although it is not on its way");
        coverage_count(COVERED_LETTER_TAKEN_BACK);
        letter->progress = LETTER_TAKEN_BACK;
    }
}

/* Commits the deeds that have led to the state, the oldest first. */
static void commit_deeds(unsigned state, uint64_t index)
{
    if (state == 0 || deed_get(state)->is_committed) return;
    commit_deeds(deed_get(state)->parent, index);
    commit_deed(deed_get(state), index);
}

static unsigned parse_state(const char *text)
{
    return text != NULL ? (unsigned)strtoul(text, NULL, 10) : 0;
}

/* What the agent has known from before a recovery must not be lost from now on. */
static void follow_resend(unsigned trader, const Brood__StateRequest *request)
{
    checks.resent |= BIT(trader);
    trace("%s is written again, with %zu messages up to index %" G_GUINT64_FORMAT
          ", and %zu operations",
          request->name, request->inbox != NULL ? request->inbox->n_messages : 0,
          request->inbox != NULL ? request->inbox->index : 0, request->n_operations);
    if (request->inbox == NULL) return;
    EACH_REPEATED (const Brood__InboxMessage, message, request->inbox, messages) {
        if (message->kind == INBOX_KIND(RESULT)) continue;
        struct letter *letter = letter_with_body(message->body);
        if (is_current(letter)) continue;
        coverage_count(COVERED_INBOX_RESENT);
        letter->left_inboxes &= ~BIT(trader);
        letter->before.is_begun |= message->state == INBOX_STATE(BEGUN);
        if (message->kind == INBOX_KIND(UNDELIVERED)) letter->before.returned |= BIT(trader);
        else letter->before.posted |= BIT(trader);
    }
}

static void follow_request(const Brood__StateRequest *request, const Brood__StateResponse *response,
                           uint64_t index)
{
    unsigned trader = trader_named(request->name);
    if (trader == NOBODY || request->change == NULL) return;
    if (response->refusal == BROOD__STATE_RESPONSE__REFUSAL__INBOX_FULL)
        coverage_count(COVERED_INBOX_FULL);
    if (response->refusal != BROOD__STATE_RESPONSE__REFUSAL__NONE) return;
    if (request->resend) follow_resend(trader, request);
    EACH_REPEATED (const Brood__InboxOperation, operation, request, operations) {
        if (operation->kind != INBOX_OPERATION(SEND)) continue;
        struct letter *letter = letter_with_body(operation->body);
        letter->is_sent_again |= letter->progress != LETTER_UNSENT && !is_current(letter);
    }
    if (request->change->deletes_key) coverage_count(COVERED_KEY_DELETED_ITSELF);
    if (request->change->text == NULL) return;
    unsigned state = parse_state(request->change->text);
    if (!includes(state, checks.traders[trader].state) && state_checks_era() == 0)
        world_fail("the state %u of %s is replaced by %u, which does not descend from it",
                   checks.traders[trader].state, request->name, state);
    trace("deed %u of %s is committed", state, request->name);
    checks.traders[trader].state = state;
    commit_deeds(state, index);
}

/* ---- inboxes */

static void find_letters(const struct state *state)
{
    EACH_POINTER (struct letter, letter, checks.letters) {
        letter->before = letter->now;
        letter->now = (struct places){0};
    }
    for (unsigned trader = 0; trader < TRADERS; trader++) {
        g_autoptr(GPtrArray) messages = trader_list_messages(state, trader);
        EACH_POINTER (const Brood__InboxMessage, message, messages) {
            struct letter *letter = letter_with_body(message->body);
            bool is_returned = message->kind == INBOX_KIND(UNDELIVERED);
            unsigned *place = is_returned ? &letter->now.returned : &letter->now.posted;
            if (trader != (is_returned ? letter->from : letter->to))
                fail(letter, "is in the inbox of another child");
            if (*place != 0 && is_current(letter)) fail(letter, "is in one inbox twice");
            *place |= BIT(trader);
            letter->now.is_begun |= message->state == INBOX_STATE(BEGUN);
            letter->has_come_back |= is_returned;
            if (is_returned) letter->returned_era = MIN(letter->returned_era, checks.era);
            letter->lets_calls_pass |= message->state == INBOX_STATE(SET_ASIDE);
            letter->last_index = state_index(state);
        }
    }
}

/* The inbox must not offer what its own state has done. */
static void check_inbox(const struct state *state, unsigned trader)
{
    unsigned done = checks.traders[trader].state;
    g_autoptr(GPtrArray) messages = trader_list_messages(state, trader);
    EACH_POINTER (const Brood__InboxMessage, message, messages) {
        const struct letter *letter = letter_with_body(message->body);
        if (message->kind == INBOX_KIND(UNDELIVERED) || letter->is_sent_again) continue;
        if (has_finished(done, letter)) fail(letter, "is in the inbox after it was handled");
        else if (has_effect(done, letter) && message->state != INBOX_STATE(BEGUN))
            fail(letter, "can run again, although its handler has committed a part");
        else if (message->state == INBOX_STATE(BEGUN) && letter->progress == LETTER_SENT)
            fail(letter, "cannot run again, although its handler has committed nothing");
    }
}

/* Besides commits, only a creation, a removal or a recovery may change a state. */
static void follow_record(const struct state *state, unsigned trader, bool is_recovery)
{
    g_autoptr(child_scope) child = state_child_or_sleeper(state, names[trader]);
    uint64_t create_index = child != NULL ? child->create_index : 0;
    unsigned stored = child != NULL ? parse_state(stored_state_text(child->stored)) : 0;
    if (!is_recovery && create_index == checks.traders[trader].create_index &&
        stored != checks.traders[trader].state)
        world_fail("%s has the state %u instead of %u", names[trader], stored,
                   checks.traders[trader].state);
    if (child == NULL || !child->removing) checks.removed &= ~BIT(trader);
    checks.traders[trader].create_index = create_index;
    checks.traders[trader].state = stored;
}

static bool is_in_removed_data(const struct state *state, unsigned trader,
                               const struct letter *letter)
{
    const struct key_table *table = removed_data_table_of(state, names[trader]);
    const struct inbox *inbox = table != NULL ? key_table_get(table, names[trader])->inbox : NULL;
    EACH_INBOX_MESSAGE (message, inbox)
        if (message->kind != INBOX_KIND(RESULT) && letter_with_body(message->body) == letter)
            return true;
    return false;
}

static bool is_gone_for_good(const struct state *state, unsigned trader)
{
    return !key_exists(state, names[trader]) && removed_data_table_of(state, names[trader]) == NULL;
}

/* What was in an inbox, or has just been sent, is in none now. */
static void check_disappearance(const struct state *state, const struct letter *letter)
{
    unsigned inboxes = letter->before.posted | letter->before.returned;
    bool is_done = letter->progress != LETTER_SENT;
    if (letter->progress == LETTER_BEGUN) coverage_count(COVERED_LETTER_INTERRUPTED);
    /* A key that is removed takes with it what it has got back, or has sent to itself. */
    if ((checks.removed & BIT(letter->from) & inboxes) != 0) return;
    /* A dropped letter must come back, unless there is nobody to return it to. */
    if ((checks.dropped & letter->before.posted) != 0 && is_gone_for_good(state, letter->from))
        return;
    if (is_in_removed_data(state, letter->from, letter) ||
        is_in_removed_data(state, letter->to, letter))
        return;
    /* The lost history has moved it to an inbox that has not survived, or an earlier recovery has
     * lost it. */
    if (checks.resent & inboxes & letter->left_inboxes) return;
    if (!is_current(letter) && inboxes != 0) {
        unsigned trader = letter->before.posted != 0 ? letter->to : letter->from;
        unsigned done = checks.traders[trader].state;
        is_done = letter->before.is_begun || has_effect(done, letter) ||
                  has_done(done, DEED_TAKE_BACK, letter);
    }
    if (!is_done) fail(letter, "is lost");
}

static void check_letter(const struct state *state, struct letter *letter, bool is_recovery)
{
    unsigned before = letter->before.posted | letter->before.returned;
    unsigned now = letter->now.posted | letter->now.returned;
    if (!is_recovery && now == 0 && (before != 0 || letter->sent_index == state_index(state)))
        check_disappearance(state, letter);
    letter->left_inboxes |= before & ~now;
    if (is_recovery || now == 0) return;
    if (letter->progress == LETTER_UNSENT) fail(letter, "is in an inbox without its commit");
    if (!is_current(letter)) return;
    if (letter->now.posted != 0 && letter->now.returned != 0)
        fail(letter, "has come back, and is still on its way");
    if (letter->progress != LETTER_SENT &&
        (letter->progress != LETTER_BEGUN || letter->now.posted == 0))
        fail(letter, "is in an inbox after it has had its effect");
}

static void follow_removal(const Brood__KeyRequest *request)
{
    if (request->kind == BROOD__KEY_REQUEST__KIND__WAKE) return;
    g_autofree char *name = g_strconcat(request->service, "/", request->key, NULL);
    checks.removed |= BIT(trader_named(name));
}

/* A recovery may take the sender back to after a return, and the recipient to before it. Both then
 * have the letter, and a retry of the sender's copy repeats it. */
static void follow_retry(unsigned trader)
{
    EACH_POINTER (struct letter, letter, checks.letters) {
        bool is_sent = (letter->before.returned & BIT(trader)) != 0 && letter->now.posted != 0;
        if (is_sent && letter->from != letter->to && letter->returned_era < state_checks_era())
            letter->is_sent_again = true;
    }
}

void inbox_checks_applied(const struct state *state, const Brood__Command *command,
                          const struct apply_result *result)
{
    if (checks.letters->len == 0) return;
    bool is_from_copy = checks_precedes_era(state);
    bool is_recovery = is_from_copy || command->kind_case == BROOD__COMMAND__KIND_BEGIN_ERA;
    checks.era = state_checks_era() - is_from_copy;
    checks.resent = checks.dropped = 0;
    find_letters(state);
    if (command->kind_case == BROOD__COMMAND__KIND_KEY_REQUEST)
        follow_removal(command->key_request);
    if (command->kind_case == BROOD__COMMAND__KIND_INBOX_REQUEST &&
        command->inbox_request->kind == BROOD__INBOX_REQUEST__KIND__DROP)
        checks.dropped = BIT(trader_named(command->inbox_request->name));
    if (command->kind_case == BROOD__COMMAND__KIND_INBOX_REQUEST &&
        command->inbox_request->kind == BROOD__INBOX_REQUEST__KIND__RETRY)
        follow_retry(trader_named(command->inbox_request->name));
    checks.removed |= checks.dropped;
    for (guint i = 0; result->states != NULL && i < result->states->len; i++)
        follow_request(command->report->report->states[i], result->states->pdata[i],
                       state_index(state));
    EACH_POINTER (struct letter, letter, checks.letters)
        check_letter(state, letter, is_recovery);
    for (unsigned trader = 0; trader < TRADERS; trader++) {
        follow_record(state, trader, is_recovery);
        check_inbox(state, trader);
    }
}

void inbox_checks_told(unsigned number, bool is_complete)
{
    const struct letter *letter = letter_get(number);
    if (!is_current(letter)) return;
    if (letter->progress != (is_complete ? LETTER_HANDLED : LETTER_BEGUN))
        fail(letter, "has a result that does not match its effect");
}
