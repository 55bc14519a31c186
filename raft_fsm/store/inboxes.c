#include "lib/base/compare.h"
#include "lib/model/limits.h"
#include "raft_fsm/store/inboxes_internal.h"
#include "raft_fsm/store/keys_internal.h"
#include <string.h>

#define WAITERS_MAX 1024 /* that one search visits */

/* ------------------------------------------------------------------ indexes */

/* Names with counts, because a key has two records for a moment when it falls asleep. */
static GTree *names_new(void)
{
    return g_tree_new_full(compare_keys, NULL, g_free, NULL);
}

void names_count(GTree *names, const char *name, bool one_more)
{
    size_t count = GPOINTER_TO_SIZE(g_tree_lookup(names, name));
    count = one_more ? count + 1 : count - 1;
    if (count > 0) g_tree_insert(names, g_strdup(name), GSIZE_TO_POINTER(count));
    else g_tree_remove(names, name);
}

static void count_edge(GTree *edges, const char *sender, const char *recipient, bool one_more)
{
    GTree *recipients = g_tree_lookup(edges, sender);
    if (recipients == NULL) {
        recipients = names_new();
        g_tree_insert(edges, g_strdup(sender), recipients);
    }
    names_count(recipients, recipient, one_more);
    if (g_tree_nnodes(recipients) == 0) g_tree_remove(edges, sender);
}

static int compare_news(const void *a, const void *b)
{
    const struct child_record *left = a, *right = b;
    return compare_unsigned(left->assigned->inbox_index, right->assigned->inbox_index)
               ?: strcmp(left->name, right->name);
}

static int compare_news_by_node(const void *a, const void *b)
{
    const struct child_record *left = a, *right = b;
    return strcmp(left->node, right->node) ?: compare_news(a, b);
}

static void workload_inboxes_free(void *data)
{
    struct workload_inboxes *own = data;
    g_tree_unref(own->names);
    g_tree_unref(own->troubled);
    g_free(own);
}

struct inboxes *inboxes_new(void)
{
    struct inboxes *inboxes = g_new0(struct inboxes, 1);
    inboxes->workloads = g_tree_new_full(compare_keys, NULL, g_free, workload_inboxes_free);
    inboxes->holds = g_tree_new_full(compare_keys, NULL, g_free, (GDestroyNotify)g_tree_unref);
    inboxes->calls = g_tree_new_full(compare_keys, NULL, g_free, (GDestroyNotify)g_tree_unref);
    inboxes->news = g_tree_new(compare_news);
    inboxes->news_by_node = g_tree_new(compare_news_by_node);
    inboxes->letters = g_ptr_array_new_with_free_func((GDestroyNotify)letter_free);
    inboxes->touched_services = names_new();
    inboxes->released = names_new();
    return inboxes;
}

void inboxes_free(struct inboxes *inboxes)
{
    g_tree_unref(inboxes->workloads);
    g_tree_unref(inboxes->holds);
    g_tree_unref(inboxes->calls);
    g_tree_unref(inboxes->news);
    g_tree_unref(inboxes->news_by_node);
    g_ptr_array_unref(inboxes->letters);
    g_tree_unref(inboxes->touched_services);
    g_tree_unref(inboxes->released);
    g_free(inboxes);
}

static void count_senders(struct inboxes *inboxes, const char *name, const struct inbox *inbox,
                          bool one_more)
{
    size_t bytes = 0;
    const char *last_held = NULL;
    EACH_INBOX_MESSAGE (message, inbox) {
        bytes += inbox_message_size(message);
        if (message->kind == INBOX_KIND(CALL))
            count_edge(inboxes->calls, message->from, name, one_more);
        if (bytes <= LIMIT_INBOX_BUSY_BYTES || message->from == NULL) continue;
        if (g_strcmp0(last_held, message->from) != 0)
            count_edge(inboxes->holds, message->from, name, one_more);
        last_held = message->from;
    }
}

void inboxes_count(struct inboxes *inboxes, const char *workload, const char *name,
                   const struct inbox *inbox, bool one_more)
{
    if (inbox == NULL) return;
    struct workload_inboxes *own = g_tree_lookup(inboxes->workloads, workload);
    if (own == NULL) {
        own = g_new(struct workload_inboxes, 1);
        *own = (struct workload_inboxes){.names = names_new(), .troubled = names_new()};
        g_tree_insert(inboxes->workloads, g_strdup(workload), own);
    }
    uint32_t step = one_more ? 1 : (uint32_t)-1;
    bool is_troubled = false;
    EACH_INBOX_MESSAGE (message, inbox) {
        own->messages += step;
        if (!inbox_message_is_troubled(message)) continue;
        is_troubled = true;
        if (message->state == INBOX_STATE(SET_ASIDE)) own->set_aside += step;
        else own->failing += step;
    }
    own->bytes = one_more ? own->bytes + inbox_size(inbox) : own->bytes - inbox_size(inbox);
    names_count(own->names, name, one_more);
    if (is_troubled) names_count(own->troubled, name, one_more);
    if (own->messages == 0) g_tree_remove(inboxes->workloads, workload);
    count_senders(inboxes, name, inbox, one_more);
}

void inboxes_count_child(struct inboxes *inboxes, const struct child_record *child, bool one_more)
{
    if (child->inbox != NULL)
        inboxes_count(inboxes, child_workload_name(child), child->name, child->inbox, one_more);
    if (child->is_worker && g_tree_lookup(inboxes->workloads, child->spec->service) != NULL)
        g_tree_insert(inboxes->touched_services, g_strdup(child->spec->service), NULL);
    if (child->assigned->refused_by != NULL)
        count_edge(inboxes->holds, child->name, child->assigned->refused_by, one_more);
    if (child->assigned->inbox_index == 0 || child->node == NULL) return;
    GTree *trees[] = {inboxes->news, inboxes->news_by_node};
    for (size_t i = 0; i < G_N_ELEMENTS(trees); i++)
        if (one_more) g_tree_insert(trees[i], (void *)child, NULL);
        else g_tree_remove(trees[i], child);
}

bool inboxes_are_pending(const struct inboxes *inboxes)
{
    return inboxes->letters->len > 0 || g_tree_nnodes(inboxes->released) > 0 ||
           g_tree_nnodes(inboxes->touched_services) > 0;
}

void inboxes_discard_marks(struct inboxes *inboxes)
{
    g_assert(inboxes->letters->len == 0);
    g_tree_remove_all(inboxes->touched_services);
    g_tree_remove_all(inboxes->released);
}

void inboxes_touch_release(struct state *state, const char *workload)
{
    g_tree_insert(state->inboxes->released, g_strdup(workload), NULL);
}

/* ------------------------------------------------------------------ reading */

const struct inbox *state_inbox(const struct state *state, const char *name)
{
    /* A sleeper comes first, because a removed worker of its name may still be stopping. */
    const struct key_record *sleeper = state_sleeper(state, name);
    if (sleeper != NULL) return sleeper->inbox;
    const struct child_record *child = state_child(state, name);
    return child != NULL ? child->inbox : NULL;
}

uint64_t worker_due_ms(const struct stored_state *stored, const struct inbox *inbox)
{
    uint64_t alarm_ms = stored_state_due_ms(stored);
    if (inbox == NULL || inbox->due_ms == 0) return alarm_ms;
    return alarm_ms != 0 ? MIN(alarm_ms, inbox->due_ms) : inbox->due_ms;
}

const struct workload_inboxes *state_workload_inboxes(const struct state *state,
                                                      const char *workload)
{
    return g_tree_lookup(state->inboxes->workloads, workload);
}

uint64_t state_service_inbox_bytes(const struct state *state, const char *name)
{
    g_autofree char *service = key_name_service(name);
    const struct workload_inboxes *own =
        service != NULL ? state_workload_inboxes(state, service) : NULL;
    return own != NULL ? own->bytes : 0;
}

const char *state_sender_held_by(const struct state *state, const char *sender)
{
    GTree *recipients = g_tree_lookup(state->inboxes->holds, sender);
    if (recipients == NULL) return NULL;
    /* A refusal stays in the sender's record until it tries again. */
    EACH_TREE_KEY (const char, recipient, recipients)
        if (inbox_size(state_inbox(state, recipient)) > LIMIT_INBOX_BUSY_BYTES ||
            state_service_inbox_bytes(state, recipient) >= LIMIT_SERVICE_INBOX_BYTES)
            return recipient;
    return NULL;
}

GPtrArray *state_held_senders(const struct state *state)
{
    GPtrArray *senders = g_ptr_array_new();
    EACH_TREE_KEY (char, sender, state->inboxes->holds)
        if (state_sender_held_by(state, sender) != NULL) g_ptr_array_add(senders, sender);
    return senders;
}

static void add_waiter(GPtrArray *order, GHashTable *seen, const char *name)
{
    if (name != NULL && g_hash_table_add(seen, (char *)name)) g_ptr_array_add(order, (char *)name);
}

bool state_waits_for(const struct state *state, const char *name, const char *other)
{
    g_autoptr(GHashTable) seen = g_hash_table_new(g_str_hash, g_str_equal);
    g_autoptr(GPtrArray) order = g_ptr_array_new();
    add_waiter(order, seen, name);
    for (guint i = 0; i < MIN(order->len, WAITERS_MAX); i++) {
        const struct child_record *child = state_child(state, order->pdata[i]);
        if (child == NULL) continue;
        add_waiter(order, seen, child->assigned->refused_by);
        GTree *callees = g_tree_lookup(state->inboxes->calls, child->name);
        if (callees == NULL) continue;
        EACH_TREE_KEY (const char, callee, callees)
            add_waiter(order, seen, callee);
    }
    return g_hash_table_contains(seen, other);
}

/* ------------------------------------------------------------------ news for agents */

static const void *next_on_node(struct record_walk *walk)
{
    const struct child_record *child = walk_next_key(walk);
    return child != NULL && strcmp(child->node, walk->key) == 0 ? child : NULL;
}

static struct record_walk walk_news(GTree *tree, const char *node, uint64_t after,
                                    const void *(*next)(struct record_walk *walk))
{
    /* No name sorts after this one, so the bound follows all children with the index `after`. */
    Brood__ChildAssigned assigned = {.inbox_index = after};
    const struct child_record last = {.assigned = &assigned, .node = node, .name = (char *)"\xff"};
    struct record_walk walk = walk_tree(tree, &last, next);
    walk.key = node;
    return walk;
}

struct record_walk walk_inbox_news(const struct state *state, const char *node, uint64_t after)
{
    return walk_news(state->inboxes->news_by_node, node, after, next_on_node);
}

bool state_has_inbox_news(const struct state *state, const char *node, uint64_t after)
{
    struct record_walk walk = walk_inbox_news(state, node, after);
    return walk.next(&walk) != NULL;
}

struct record_walk walk_all_inbox_news(const struct state *state, uint64_t after)
{
    return walk_news(state->inboxes->news, NULL, after, walk_next_key);
}

/* --------------------------------------------------------------- invariants */

/* `child` is NULL for a key record. */
static const char *check_inbox(const struct state *state, const struct inbox *inbox,
                               const struct child_record *child)
{
    if (inbox == NULL) return NULL;
    if (inbox_count(inbox) == 0 || inbox->due_ms != inbox_due_ms(inbox))
        return "an inbox is empty, or is due at another time than its messages";
    EACH_INBOX_MESSAGE (message, inbox) {
        if (message->index > state->index) return "a message has arrived in the future";
        if (message->kind == INBOX_KIND(RESULT) && (child == NULL || child->node == NULL))
            return "a reply is kept for a process that has ended";
    }
    return NULL;
}

static const char *check_sleepers(const struct state *state, const char *service,
                                  struct inboxes *counted)
{
    EACH_KEY (key, walk_sleepers(state, service, NULL)) {
        inboxes_count(counted, service, key->name, key->inbox, true);
        if (worker_due_ms(NULL, key->inbox) != 0 && key->wake_at_ms == 0)
            return "nothing wakes a key for its messages";
        const char *broken = check_inbox(state, key->inbox, NULL);
        if (broken != NULL) return broken;
    }
    return NULL;
}

static bool have_same_totals(const struct inboxes *one, const struct inboxes *other)
{
    EACH_TREE_KEY (const char, workload, one->workloads) {
        const struct workload_inboxes *left = g_tree_lookup(one->workloads, workload);
        const struct workload_inboxes *right = g_tree_lookup(other->workloads, workload);
        if (right == NULL || left->bytes != right->bytes || left->messages != right->messages ||
            left->set_aside != right->set_aside || left->failing != right->failing ||
            g_tree_nnodes(left->names) != g_tree_nnodes(right->names) ||
            g_tree_nnodes(left->troubled) != g_tree_nnodes(right->troubled))
            return false;
    }
    return g_tree_nnodes(one->workloads) == g_tree_nnodes(other->workloads) &&
           g_tree_nnodes(one->holds) == g_tree_nnodes(other->holds) &&
           g_tree_nnodes(one->calls) == g_tree_nnodes(other->calls) &&
           g_tree_nnodes(one->news) == g_tree_nnodes(other->news);
}

const char *inboxes_check_invariants(const struct state *state)
{
    struct inboxes *counted = inboxes_new();
    const char *broken = NULL;
    EACH_CHILD (child, walk_children(state, NULL)) {
        inboxes_count_child(counted, child, true);
        if (broken == NULL) broken = check_inbox(state, child->inbox, child);
    }
    EACH_TREE_KEY (const char, service, state->keys->tables)
        if (broken == NULL) broken = check_sleepers(state, service, counted);
    if (broken == NULL && !have_same_totals(counted, state->inboxes))
        broken = "the indexes of inboxes are wrong";
    inboxes_free(counted);
    return broken;
}
