#include "raft_fsm/rollout/awaited_keys.h"
#include "lib/model/limits.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/rollout/wake.h"
#include "raft_fsm/store/inboxes_internal.h"
#include "raft_fsm/store/keys_internal.h"
#include <string.h>

/* ------------------------------------------------------------------ sleepers */

static bool is_due(const struct state *state, const char *name, uint64_t date_ms)
{
    const struct key_record *key = state_sleeper(state, name);
    const struct child_record *worker = state_child(state, name);
    uint64_t due_ms = key != NULL ? key->wake_at_ms : 0;
    /* A key that this command has created has no key record yet. */
    if (worker != NULL && child_is_asleep(worker)) due_ms = worker_due_ms(NULL, worker->inbox);
    if (due_ms == 0 || due_ms > date_ms) return false;
    g_autofree char *service = key_name_service(name);
    return key_check_wake(state, state_service(state, service), key_name_key(name), NULL);
}

static void wake(struct state *state, const char *name)
{
    g_autofree char *service = key_name_service(name), *key = g_strdup(key_name_key(name));
    key_wake(state, service, key, PARAMETERS_NONE, WAKE_FOR_ALARM);
}

/* The name of one that has fallen asleep, or has finished a pause, since the wait for it began. */
static const char *find_sleeper(const struct state *state, const struct key_table *table,
                                uint64_t date_ms)
{
    const struct key_record *first = key_table_first(table, KEYS_WITH_ALARM);
    if (first == NULL || first->wake_at_ms > date_ms) return NULL;
    g_autofree char *prefix = key_name(table->head->workload, "");
    GTreeNode *node = g_tree_lower_bound(state->keys->awaited, prefix);
    for (; node != NULL; node = g_tree_node_next(node)) {
        const char *name = g_tree_node_key(node);
        if (!g_str_has_prefix(name, prefix)) break;
        if (is_due(state, name, date_ms)) return name;
    }
    return NULL;
}

/* ------------------------------------------------------------------ reports */

static bool is_short_name(const char *text)
{
    return text == NULL || (strlen(text) <= INBOX_NAME_BYTES && g_utf8_validate(text, -1, NULL));
}

bool awaited_calls_check(const Brood__AwaitedCalls *awaited, struct fault *fault)
{
    if (awaited == NULL) return true;
    if (awaited->n_recipients > LIMIT_AWAITED_RECIPIENTS)
        return fault_set(fault, FAULT_INVALID, "/states", "a child awaits more than %d recipients",
                         LIMIT_AWAITED_RECIPIENTS);
    EACH_REPEATED (const Brood__AwaitedCalls__Recipient, recipient, awaited, recipients)
        if (recipient->to == NULL || !is_short_name(recipient->to) ||
            !is_short_name(recipient->key))
            return fault_set(fault, FAULT_INVALID, "/states",
                             "the name of an awaited recipient is missing, too long or not UTF-8");
    return true;
}

static void store_awaited(struct state *state, const struct child_record *child,
                          const Brood__AwaitedCalls *awaited)
{
    g_autoptr(GPtrArray) names = g_ptr_array_new_with_free_func(g_free);
    EACH_REPEATED (const Brood__AwaitedCalls__Recipient, each, awaited, recipients)
        g_ptr_array_add(names,
                        each->key != NULL ? key_name(each->to, each->key) : g_strdup(each->to));
    struct child_record *next = child_copy(child);
    STRINGS_SET(next->assigned, awaits, (char **)names->pdata, names->len);
    /* Like a write of the state, this neither wakes watchers nor fails a request with If-Match. */
    state_load_child(state, next);
}

static void give_precedence(struct state *state, const char *name)
{
    const struct child_record *worker = state_child(state, name);
    if (is_due(state, name, state->stamp_ms)) wake(state, name);
    else if (worker != NULL && worker->rare->awaits_place && !worker->rare->is_awaited)
        child_store(state, child_copy(worker), NULL);
}

void awaited_keys_follow(struct state *state, const char *node, const Brood__StateRequest *request)
{
    const struct child_record *child = state_child(state, request->name);
    if (child == NULL || g_strcmp0(child->node, node) != 0 || child->epoch != request->epoch)
        return;
    if (request->awaited != NULL) store_awaited(state, child, request->awaited);
    const Brood__ChildAssigned *assigned = state_child(state, request->name)->assigned;
    g_auto(GStrv) names = strings_copy(assigned->awaits, assigned->n_awaits);
    g_autofree char *full = g_strdup(assigned->refused_by);
    for (size_t i = 0; names != NULL && names[i] != NULL; i++)
        give_precedence(state, names[i]);
    if (full != NULL) give_precedence(state, full);
}

/* ------------------------------------------------------------------ refusals */

static bool is_overdue_call(const Brood__InboxMessage *message, uint64_t date_ms)
{
    return message->kind == INBOX_KIND(CALL) && message->state == INBOX_STATE(WAITING) &&
           message->arrived_at + AWAITED_ROOM_MS <= date_ms;
}

static const struct child_record *find_with_overdue_call(GTree *workers, uint64_t date_ms)
{
    EACH_TREE_KEY (const struct child_record, worker, workers) {
        if (worker->node != NULL) continue; /* its last process may still handle the call */
        EACH_INBOX_MESSAGE (message, worker->inbox)
            if (is_overdue_call(message, date_ms)) return worker;
    }
    return NULL;
}

/* A queue that moves is only slow. */
static const struct child_record *find_stuck(const struct key_table *table, uint64_t steady_ms,
                                             uint64_t date_ms)
{
    if (table->head->admitted_ms + AWAITED_ROOM_MS > steady_ms) return NULL;
    return find_with_overdue_call(table->places.awaited, date_ms);
}

static void refuse_calls(struct state *state, const struct child_record *worker)
{
    g_autofree char *name = g_strdup(worker->name);
    g_autofree char *cause = service_explain_saturation(state, worker->spec->service);
    struct fault why;
    fault_set(&why, FAULT_THROTTLED, "", "'%s' could not start for %d s: %s", name,
              AWAITED_ROOM_MS / 1000, cause);
    struct inbox *rest = inbox_copy(worker->inbox);
    EACH_INBOX_MESSAGE (message, worker->inbox) {
        if (!is_overdue_call(message, state->stamp_ms)) continue;
        state_post(state, letter_new_return(name, message, inbox_return_new(message, &why)));
        inbox_remove(rest, message);
    }
    state_change_inbox(state, name, rest, INBOX_EDIT);
}

/* ------------------------------------------------------------------ the timer */

bool awaited_keys_are_due(const struct state *state, const char *service, uint64_t steady_ms,
                          uint64_t date_ms)
{
    const struct key_table *table = state_key_table(state, service);
    return find_sleeper(state, table, date_ms) != NULL ||
           find_stuck(table, steady_ms, date_ms) != NULL;
}

bool awaited_keys_run_timer(struct state *state, const char *service)
{
    const struct key_table *table = state_key_table(state, service);
    const char *sleeper = find_sleeper(state, table, state->stamp_ms);
    const struct child_record *stuck = find_stuck(table, state->steady_ms, state->stamp_ms);
    if (sleeper != NULL) wake(state, sleeper);
    else if (stuck != NULL) refuse_calls(state, stuck);
    return sleeper != NULL || stuck != NULL;
}
