#include "raft_fsm/rollout/inbox_delivery.h"
#include "lib/base/compare.h"
#include "lib/model/limits.h"
#include "raft_fsm/child/child_specs.h"
#include "raft_fsm/rollout/wake.h"
#include "raft_fsm/store/inboxes_internal.h"
#include "raft_fsm/store/keys_internal.h"
#include "raft_fsm/store/removed_keys.h"

#define WAKES_MAX 256 /* of one service at a time; the timers wake the others */

/* ------------------------------------------------------------------ recipients */

static bool check_channel(const struct spec *spec, const char *name, struct fault *fault)
{
    if (spec->channel) return true;
    return fault_set(fault, FAULT_CONFLICT, "",
                     "'%s' has no channel: its spec does not set \"channel\": true", name);
}

static bool check_child(const struct state *state, const char *name, struct fault *fault)
{
    const struct child_record *child = state_child(state, name);
    if (child == NULL || child->removing) return state_no_child(state, name, "", fault);
    if (child->rare->surge)
        return fault_set(fault, FAULT_CONFLICT, "",
                         "'%s' is a surge replica, which does not have the child's state", name);
    return check_channel(child->spec, name, fault);
}

static bool has_record(const struct state *state, const char *name)
{
    return key_exists(state, name) || removed_data_table_of(state, name) != NULL;
}

/* Whether an application other than this one has the name, or the removed data of that name. */
static bool is_taken(const struct state *state, const char *name, const char *application)
{
    g_autofree char *service_name = key_name_service(name);
    const struct workload *service =
        service_name != NULL ? state_service(state, service_name) : NULL;
    const struct child_record *child = state_child(state, name);
    const char *owner;
    if (service != NULL || child != NULL) {
        owner = (service != NULL ? service->wanted->spec : child->spec)->application;
    } else {
        const struct key_table *table = removed_data_table_of(state, name);
        if (table == NULL) return false;
        owner = table->head->application;
    }
    return strcmp(owner ?: "", application ?: "") != 0;
}

/* Whether it can neither be returned nor stay where it comes from. A message that a deleted key
 * leaves to the next may have outlived its sender. */
static bool is_last_copy(const struct state *state, const struct letter *letter)
{
    const Brood__InboxMessage *message = letter->message;
    if (message->from == NULL)
        return letter->original == NULL || !has_record(state, letter->origin);
    return message->index != 0 && (!has_record(state, message->from) ||
                                   is_taken(state, message->from, message->application));
}

static bool has_last_copy(const struct state *state, const GPtrArray *letters)
{
    EACH_POINTER (const struct letter, letter, letters)
        if (is_last_copy(state, letter)) return true;
    return false;
}

/* A message that merely comes back must not undo the removal of its sender, if it can stay
 * somewhere else. */
static bool needs_new_key(const struct state *state, const char *name, const GPtrArray *letters)
{
    EACH_POINTER (const struct letter, letter, letters)
        if (letter->message->from != NULL || letter->message->index != 0) return true;
    return has_last_copy(state, letters) && state_removed_key(state, name) == NULL;
}

/* Whether they all come back to their sender, or are from the recipient itself. */
static bool has_only_own(const GPtrArray *letters, const char *name)
{
    EACH_POINTER (const struct letter, letter, letters)
        if (letter->message->from != NULL ? strcmp(letter->message->from, name) != 0
                                          : letter->message->kind != INBOX_KIND(UNDELIVERED))
            return false;
    return true;
}

/* Makes sure that state_change_inbox accepts the name, or returns false with a fault. */
static bool open_inbox(struct state *state, const char *name, const GPtrArray *letters,
                       struct fault *fault)
{
    g_autofree char *service_name = key_name_service(name);
    if (service_name == NULL) return check_child(state, name, fault);
    const struct workload *service = state_service(state, service_name);
    if (service == NULL) return state_no_workload(state, service_name, fault);
    if (service->wanted->count != COUNT_ON_DEMAND)
        return fault_set(fault, FAULT_CONFLICT, "",
                         "'%s' has no keys: its count is not 'on_demand'", service_name);
    if (!check_channel(service->wanted->spec, service_name, fault) &&
        !has_last_copy(state, letters))
        return false;
    if (key_name_is_temporary(name) && !has_only_own(letters, name))
        return key_check_requested(TEMPORARY_KEY, fault);
    if (key_exists(state, name)) return true;
    if (key_name_is_temporary(name) || !needs_new_key(state, name, letters))
        return state_no_child(state, name, "", fault);
    if (!key_check(key_name_key(name), fault)) return false;
    message_autofree Brood__ChildSpec *spec = spec_unpack(service->wanted->spec);
    if (!key_check_record(state, service, key_name_key(name), fault) ||
        !parameters_check_new(spec, PARAMETERS_NONE, fault)) {
        /* A removed worker that is still stopping keeps them for the next key of its name. */
        if (fault->code == FAULT_UNAVAILABLE) return state_child(state, name) != NULL;
        /* The key may be unable to start, but then the status reports it. */
        if (!has_last_copy(state, letters)) return false;
    }
    child_create(state, name, service->wanted, &(struct child_origin){.stopped = true});
    return true;
}

/* ------------------------------------------------------------------ delivery */

static struct inbox *copy_with(const struct state *state, const struct inbox *inbox,
                               const GPtrArray *messages)
{
    struct inbox *next = inbox_copy(inbox);
    inbox_receive(state, next, messages);
    return next;
}

static void append(struct state *state, const char *name, const GPtrArray *messages)
{
    struct inbox *next = inbox_copy(state_inbox(state, name));
    enum inbox_news news = inbox_receive(state, next, messages);
    state_change_inbox(state, name, next, news);
}

/* Messages that can go nowhere else stay with the name, or with its removed data. */
static void keep(struct state *state, const char *name, const GPtrArray *messages)
{
    if (key_exists(state, name)) {
        append(state, name, messages);
        return;
    }
    struct key_table *table = removed_data_table_of(state, name);
    if (table == NULL) {
        state_record_erased_messages(state, name, messages->len);
        return;
    }
    struct key_record *next = key_copy(key_table_get(table, name));
    inbox_set(&next->inbox, copy_with(state, next->inbox, messages));
    if (table->head->kind == TABLE(REMOVED_KEYS))
        next->wake_at_ms = worker_due_ms(key_table_stored(table, next), next->inbox);
    key_table_put(table, next);
}

/* Groups are arrays of borrowed items, by name. Each inbox is thus copied only once. */
static GTree *groups_new(void)
{
    return g_tree_new_full(compare_keys, NULL, NULL, (GDestroyNotify)g_ptr_array_unref);
}

static void groups_add(GTree *groups, char *name, void *item)
{
    GPtrArray *group = g_tree_lookup(groups, name);
    if (group == NULL) {
        group = g_ptr_array_new();
        g_tree_insert(groups, name, group);
    }
    g_ptr_array_add(group, item);
}

/* Whether a returned message would reach another application. */
static bool is_for_stranger(const struct state *state, const struct letter *letter)
{
    const Brood__InboxMessage *message = letter->message;
    return message->kind == INBOX_KIND(UNDELIVERED) && message->index == 0 &&
           is_taken(state, letter->to, message->application);
}

static void keep_original(struct letter *letter, GTree *kept)
{
    if (letter->original->last_error == NULL)
        letter->original->last_error = g_strdup("it could not be returned to its sender");
    groups_add(kept, letter->origin, letter->original);
}

static void bounce(struct state *state, struct letter *letter, const struct fault *why, GTree *kept)
{
    Brood__InboxMessage *message = letter->message;
    bool is_last = is_last_copy(state, letter);
    if (message->from != NULL && !is_last)
        state_post(state, letter_new(message->from, inbox_return_new(message, why)));
    else if (is_last || state_removed_key(state, letter->to) != NULL)
        groups_add(kept, letter->to, message);
    else keep_original(letter, kept);
}

/* A reply goes to the process that awaits it, even if its child is being removed. */
static void deliver_results(struct state *state, const char *name, const GPtrArray *results)
{
    const struct child_record *child = state_child(state, name);
    if (child == NULL || child->node == NULL) return;
    g_autoptr(GPtrArray) awaited = g_ptr_array_new();
    EACH_POINTER (Brood__InboxMessage, result, results)
        if (result->reply_address->epoch == child->epoch) g_ptr_array_add(awaited, result);
    if (awaited->len == 0) return;
    struct child_record *next = child_copy(child);
    child_change_inbox(state, next, copy_with(state, child->inbox, awaited), INBOX_ARRIVAL);
    state_load_child(state, next);
}

static void deliver_group(struct state *state, const char *name, const GPtrArray *letters,
                          GTree *kept)
{
    struct fault fault;
    g_autoptr(GPtrArray) messages = g_ptr_array_new();
    bool is_open = open_inbox(state, name, letters, &fault);
    size_t bytes = inbox_size(state_inbox(state, name));
    EACH_POINTER (struct letter, letter, letters) {
        /* A removal can return far more than one inbox may hold. */
        bool overflows = bytes >= LIMIT_INBOX_MAX_BYTES && letter->original != NULL;
        if (is_open && !overflows) g_ptr_array_add(messages, letter->message);
        else bounce(state, letter, &fault, kept);
        bytes += inbox_message_size(letter->message);
    }
    if (is_open) append(state, name, messages);
}

static void deliver_round(struct state *state, const GPtrArray *letters)
{
    g_autoptr(GTree) addressed = groups_new(), results = groups_new(), kept = groups_new();
    EACH_POINTER (struct letter, letter, letters) {
        if (letter->to == NULL) groups_add(kept, letter->origin, letter->original);
        else if (letter->message->kind == INBOX_KIND(RESULT))
            groups_add(results, letter->to, letter->message);
        else if (!is_for_stranger(state, letter)) groups_add(addressed, letter->to, letter);
        else if (letter->original != NULL) keep_original(letter, kept);
        else state_record_erased_messages(state, letter->to, 1);
    }
    EACH_TREE_KEY (const char, name, addressed)
        deliver_group(state, name, g_tree_lookup(addressed, name), kept);
    /* A reply must not overtake the messages that its handler has sent to the caller. */
    EACH_TREE_KEY (const char, name, results)
        deliver_results(state, name, g_tree_lookup(results, name));
    EACH_TREE_KEY (const char, name, kept)
        keep(state, name, g_tree_lookup(kept, name));
}

void letters_deliver(struct state *state)
{
    while (state->inboxes->letters->len > 0) {
        g_autoptr(GPtrArray) letters = state->inboxes->letters;
        state->inboxes->letters = g_ptr_array_new_with_free_func((GDestroyNotify)letter_free);
        deliver_round(state, letters);
    }
}

/* ------------------------------------------------------------------ retries */

static void send_again(struct state *state, const char *name, const Brood__InboxMessage *returned)
{
    g_autoptr(child_scope) sender = state_child_or_sleeper(state, name);
    Brood__InboxOperation send = BROOD__INBOX_OPERATION__INIT;
    send.to = returned->to;
    send.key = returned->key;
    send.body = returned->body;
    state_post(state, letter_new_send(state, sender, &send));
}

/* Only an operator sends a returned message again: it may have been dropped or refused for good. */
enum retrier { BY_RELEASE, BY_OPERATOR };

static size_t retry(struct state *state, const char *name, const Brood__InboxMessage *only,
                    enum retrier retrier)
{
    const struct inbox *inbox = state_inbox(state, name);
    g_autoptr(inbox_scope) next = inbox_copy(inbox);
    size_t count = 0;
    EACH_INBOX_MESSAGE (message, inbox) {
        if ((only != NULL && message != only) || !inbox_message_is_troubled(message)) continue;
        count += 1;
        if (retrier == BY_OPERATOR && message->kind == INBOX_KIND(UNDELIVERED) &&
            message->failures + message->crashes == 0) {
            send_again(state, name, message);
            inbox_remove(next, message);
            continue;
        }
        Brood__InboxMessage fresh = *message;
        fresh.state = INBOX_STATE(WAITING);
        fresh.failures = fresh.crashes = 0;
        fresh.has_state = fresh.has_failures = fresh.has_crashes = false;
        MESSAGE_SET(&fresh, retry_at, state->stamp_ms);
        inbox_replace(next, &fresh);
    }
    if (count > 0) state_change_inbox(state, name, g_steal_pointer(&next), INBOX_EDIT);
    return count;
}

size_t inbox_retry(struct state *state, const char *name, const Brood__InboxMessage *only)
{
    return retry(state, name, only, BY_OPERATOR);
}

size_t inbox_drop(struct state *state, const char *name, const Brood__InboxMessage *only)
{
    const struct inbox *inbox = state_inbox(state, name);
    g_autoptr(inbox_scope) next = inbox_copy(inbox);
    struct fault why;
    fault_set(&why, FAULT_GONE, "", "an operator has dropped it from the inbox of '%s'", name);
    EACH_INBOX_MESSAGE (message, inbox) {
        if (only != NULL ? message != only : message->state != INBOX_STATE(SET_ASIDE)) continue;
        if (message->from != NULL && has_record(state, message->from) &&
            !is_taken(state, message->from, message->application))
            state_post(state, letter_new(message->from, inbox_return_new(message, &why)));
        inbox_remove(next, message);
    }
    size_t count = inbox_count(inbox) - inbox_count(next);
    if (count > 0) state_change_inbox(state, name, g_steal_pointer(&next), INBOX_EDIT);
    return count;
}

static void retry_workload(struct state *state, const char *workload)
{
    const struct workload_inboxes *own = state_workload_inboxes(state, workload);
    if (own == NULL) return;
    g_autoptr(GPtrArray) names = g_ptr_array_new_with_free_func(g_free);
    EACH_TREE_KEY (const char, name, own->troubled)
        g_ptr_array_add(names, g_strdup(name));
    EACH_POINTER (const char, name, names)
        retry(state, name, NULL, BY_RELEASE);
}

/* For g_free; NULL if there is none. */
static char *take_first(GTree *names)
{
    if (g_tree_nnodes(names) == 0) return NULL;
    char *name = g_strdup(g_tree_node_key(g_tree_node_first(names)));
    g_tree_remove(names, name);
    return name;
}

void inboxes_advance(struct state *state)
{
    for (char *workload; (workload = take_first(state->inboxes->released)) != NULL;
         g_free(workload))
        retry_workload(state, workload);
    letters_deliver(state);
    g_autoptr(GPtrArray) services = g_ptr_array_new_with_free_func(g_free);
    for (char *service; (service = take_first(state->inboxes->touched_services)) != NULL;)
        g_ptr_array_add(services, service);
    EACH_POINTER (const char, service, services) {
        if (state_key_table(state, service) == NULL) continue;
        for (unsigned count = 0; count < WAKES_MAX; count++)
            if (!sleeper_wake_if_due(state, service)) break;
        g_tree_remove(state->inboxes->touched_services, service);
    }
}
