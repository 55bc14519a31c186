#include "controlplane/decide/inbox_problems.h"
#include "lib/model/advice.h"
#include "raft_fsm/store/inboxes.h"
#include "raft_fsm/store/keys.h"
#include "raft_fsm/views/selection.h"
#include <inttypes.h>

#define READ BROOD__RULE__RIGHT__READ
#define INBOXES_MAX 100 /* that one search examines */

struct search {
    struct problem_list *list;
    const struct state *state;
    const Brood__Token *token;
    const struct workload *workload;
    uint64_t date_ms;
    size_t examined;
};

/* The messages of a workload that meet a condition, as far as they were examined. */
struct finding {
    GPtrArray *names; /* of their inboxes, which the viewer may see */
    const Brood__InboxMessage *first;
    uint32_t count;
};

typedef bool message_test(const struct search *search, const struct child_record *child,
                          const Brood__InboxMessage *message);

static void examine(struct search *search, const char *name, message_test *test,
                    struct finding *finding)
{
    search->examined += 1;
    g_autoptr(child_scope) child = state_child_or_sleeper(search->state, name);
    if (child == NULL || g_strcmp0(child_workload_name(child), search->workload->name) != 0 ||
        !selection_has_child(problem_list_selection(search->list), child) ||
        !access_child(search->token, READ, child, NULL))
        return;
    uint32_t before = finding->count;
    EACH_INBOX_MESSAGE (message, state_inbox(search->state, name)) {
        if (!test(search, child, message)) continue;
        if (finding->first == NULL) finding->first = message;
        finding->count += 1;
    }
    if (finding->count > before) g_ptr_array_add(finding->names, (char *)name);
}

/* The caller unrefs the `names` of the result. */
static struct finding find(struct search *search, GTree *names, message_test *test)
{
    struct finding finding = {.names = g_ptr_array_new()};
    const struct selection *selection = problem_list_selection(search->list);
    if (selection != NULL && selection->kind == SELECTS(CHILD)) {
        examine(search, selection->name, test, &finding);
        return finding;
    }
    size_t end = search->examined + INBOXES_MAX;
    EACH_TREE_KEY (const char, name, names) {
        if (search->examined == end) break;
        examine(search, name, test, &finding);
    }
    return finding;
}

/* Whether the viewer may see, and has asked for, all children of the workload. */
static bool sees_all(const struct search *search)
{
    const struct selection *selection = problem_list_selection(search->list);
    return (selection == NULL || selection->kind != SELECTS(CHILD)) &&
           selection_has_service(selection, search->workload) &&
           access_service(search->token, READ, search->workload, NULL);
}

/* The name of a key may be personal data of another tenant. */
static const char *visible_name(const struct state *state, const Brood__Token *token,
                                const char *name)
{
    return access_name(state, token, READ, name, NULL) ? name : "another child";
}

/* "message 5120-1 to room/lobby from room/alice: ERROR", for g_free. */
static char *describe_first(const struct search *search, const struct finding *finding)
{
    const Brood__InboxMessage *message = finding->first;
    const char *name = finding->names->pdata[0];
    GString *text = g_string_new(NULL);
    g_string_printf(text, "%" PRIu64 "-%u ", message->index, message->number);
    if (message->from != NULL) {
        g_string_append_printf(text, "from %s to %s",
                               visible_name(search->state, search->token, message->from), name);
    } else {
        g_string_append_printf(text, "of %s, which has come back undelivered", name);
    }
    if (message->last_error != NULL) g_string_append_printf(text, ": %s", message->last_error);
    return g_string_free(text, FALSE);
}

/* `what` continues "3 messages are". */
static Brood__ClusterProblem *report(const struct search *search, enum problem_code code,
                                     const struct finding *finding, const char *what)
{
    g_autoptr(GString) detail = g_string_new(NULL);
    g_string_printf(detail, "%u %s %s", finding->count,
                    finding->count == 1 ? "message is" : "messages are", what);
    if (finding->first != NULL) {
        g_autofree char *first = describe_first(search, finding);
        g_string_append_printf(detail, "%s %s", finding->count == 1 ? ":" : ", such as", first);
    }
    Brood__ClusterProblem *problem =
        problem_raise(search->list, code, search->workload->name, "%s", detail->str);
    EACH_POINTER (const char, name, finding->names)
        problem_add_child(problem, name);
    return problem;
}

/* ------------------------------------------------------------------ set aside */

static bool is_set_aside(const struct search *search, const struct child_record *child,
                         const Brood__InboxMessage *message)
{
    (void)search;
    (void)child;
    return message->state == INBOX_STATE(SET_ASIDE);
}

static void find_set_aside(struct search *search, const struct workload_inboxes *inboxes)
{
    if (inboxes->set_aside == 0) return;
    struct finding finding = find(search, inboxes->troubled, is_set_aside);
    g_autoptr(GPtrArray) names = finding.names;
    bool has_others = sees_all(search) && inboxes->set_aside > finding.count;
    if (has_others) finding.count = inboxes->set_aside;
    if (finding.count == 0) return;
    const char *name = names->len == 1 && !has_others ? names->pdata[0] : search->workload->name;
    problem_advise(report(search, PROBLEM_MESSAGES_SET_ASIDE, &finding, "set aside"),
                   "release a fix, or run: brood child inbox %s --retry all; without --retry, that "
                   "lists the messages, and with --drop all, it gives them up",
                   advice_word(name).text);
}

/* ------------------------------------------------------------------ delayed */

static bool keeps_failing(const struct search *search, const struct child_record *child,
                          const Brood__InboxMessage *message)
{
    (void)child;
    return message->state == INBOX_STATE(WAITING) && inbox_message_is_troubled(message) &&
           message->arrived_at + MESSAGE_DELAY_MS <= search->date_ms;
}

static bool is_overdue(const struct search *search, const struct child_record *child,
                       const Brood__InboxMessage *message)
{
    uint64_t allowed_ms = child_serves(child) ? MESSAGE_LONG_DELAY_MS : MESSAGE_DELAY_MS;
    /* Nothing is due if all messages wait behind one that is set aside. */
    return child->inbox != NULL && child->inbox->due_ms != 0 &&
           child->inbox->due_ms + allowed_ms <= search->date_ms &&
           message->state == INBOX_STATE(WAITING) && message->kind != INBOX_KIND(RESULT);
}

static void find_failing(struct search *search, const struct workload_inboxes *inboxes)
{
    if (inboxes->failing == 0) return;
    struct finding finding = find(search, inboxes->troubled, keeps_failing);
    g_autoptr(GPtrArray) names = finding.names;
    if (finding.count == 0) return;
    if (sees_all(search)) finding.count = inboxes->failing;
    problem_advise(report(search, PROBLEM_MESSAGES_FAILING, &finding, "being repeated"),
                   "brood logs %s; brood child inbox %s", advice_word(names->pdata[0]).text,
                   search->workload->name);
}

static void find_overdue(struct search *search, const struct workload_inboxes *inboxes)
{
    const struct workload *workload = search->workload;
    bool wakes_keys = workload->wanted->count == COUNT_ON_DEMAND && !workload->stopped &&
                      workload->wanted->spec->channel;
    if (wakes_keys) return;
    struct finding finding = find(search, inboxes->names, is_overdue);
    g_autoptr(GPtrArray) names = finding.names;
    if (finding.count == 0) return;
    const char *name = names->pdata[0];
    const struct child_record *child = state_child(search->state, name);
    bool runs = child != NULL && child_serves(child);
    Brood__ClusterProblem *problem =
        report(search, PROBLEM_MESSAGES_WAITING, &finding,
               runs ? "waiting for a child that has not handled any for minutes"
                    : "waiting for a child that does not run");
    if (workload->stopped) problem_advise(problem, "brood start %s", workload->name);
    else problem_advise(problem, "brood show %s", advice_word(name).text);
}

size_t inbox_problems_find(struct problem_list *list, const struct state *state,
                           const Brood__Token *token, const struct workload *workload,
                           uint64_t now_ms)
{
    const struct workload_inboxes *inboxes = state_workload_inboxes(state, workload->name);
    if (inboxes == NULL) return 0;
    struct search search = {list, state, token, workload, state_date_of(state, now_ms), 0};
    find_set_aside(&search, inboxes);
    find_failing(&search, inboxes);
    find_overdue(&search, inboxes);
    return search.examined;
}

/* ------------------------------------------------------------------ senders */

void inbox_problems_find_held(struct problem_list *list, const struct state *state,
                              const Brood__Token *token, uint64_t now_ms)
{
    g_autoptr(GPtrArray) senders = state_held_senders(state);
    EACH_POINTER (const char, name, senders) {
        const char *recipient = state_sender_held_by(state, name);
        const struct inbox *inbox = state_inbox(state, recipient);
        /* A burst fills an inbox for a moment. An empty one belongs to a full service. */
        const Brood__InboxMessage *oldest = inbox != NULL ? inbox->messages->pdata[0] : NULL;
        if (oldest != NULL && oldest->arrived_at + MESSAGE_DELAY_MS > state_date_of(state, now_ms))
            continue;
        g_autoptr(child_scope) sender = state_child_or_sleeper(state, name);
        if (sender == NULL) continue;
        const char *shown = visible_name(state, token, recipient);
        Brood__ClusterProblem *problem =
            problem_raise_child(list, PROBLEM_INBOX_FULL, sender,
                                "its clients wait for room in the inbox of %s", shown);
        if (shown == recipient)
            problem_advise(problem, "repair or start the recipient; see: brood child inbox %s",
                           advice_word(recipient).text);
    }
}
