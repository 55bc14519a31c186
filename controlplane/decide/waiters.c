#include "controlplane/decide/waiters.h"

#include "lib/base/compare.h"
#include "lib/model/manifest/replica.h"
#include "lib/model/spec/spec.h"

#include <string.h>

/* Waiters for one name are found by that name; the others are in one list per kind. */
#define KINDS (WAITER_EVENTS + 1)

struct waiters {
    GHashTable *named[KINDS]; /* name → struct waiter *, the first of a list */
    struct waiter *lists[KINDS];
    GTree *deadlines; /* struct waiter *, by (deadline, number) */
    size_t count, group_count;
    uint64_t last_number;
};

static bool kind_is_named(enum waiter_kind kind)
{
    return kind == WAITER_CHILD || kind == WAITER_NAME || kind == WAITER_NODE ||
           kind == WAITER_ASSIGNMENTS;
}

/* ------------------------------------------------------------------ matching events */

static bool is_same_name(const char *a, const char *b)
{
    return a != NULL && b != NULL && strcmp(a, b) == 0;
}

static bool in_groups(const char *group, const struct waiter_groups *groups)
{
    if (groups == NULL || !groups->known) return true;
    return strings_contain((char *const *)groups->names, groups->count, group);
}

static bool changes_name(const char *name, const struct event *event)
{
    if (event->topic != BROOD__EVENT__TOPIC__CHILD && event->topic != BROOD__EVENT__TOPIC__NAME &&
        event->topic != BROOD__EVENT__TOPIC__SERVICE)
        return false;
    if (!g_str_has_prefix(event->name, name)) return false;
    const char *rest = event->name + strlen(name);
    return *rest == '\0' || strcmp(rest, SURGE_SUFFIX) == 0;
}

static bool list_matches(const struct waiter_interest *interest, const struct event *event,
                         const struct waiter_groups *groups)
{
    if (event->topic != BROOD__EVENT__TOPIC__CHILD) return false;
    if (interest->application != NULL && !is_same_name(interest->application, event->application) &&
        !is_same_name(interest->application, event->previous_application)) {
        return false;
    }
    /* Events do not name a child's service. A similar name only causes a needless wake-up. */
    if (interest->service != NULL && !replica_name_may_be_of(interest->service, event->name))
        return false;
    if (interest->prefix != NULL && !g_str_has_prefix(event->name, interest->prefix)) return false;
    if (interest->node != NULL && !is_same_name(interest->node, event->node) &&
        !is_same_name(interest->node, event->previous_node)) {
        return false;
    }
    if (interest->state >= 0 && interest->state != event->state &&
        interest->state != event->previous_state) {
        return false;
    }
    return interest->group == NULL || in_groups(interest->group, groups);
}

static bool changes_group(const struct waiter_interest *interest, const struct event *event,
                          const struct waiter_groups *groups)
{
    struct waiter_interest replicas = {.service = interest->group, .state = interest->state};
    return list_matches(interest, event, groups) || list_matches(&replicas, event, NULL) ||
           changes_name(interest->group, event);
}

static bool changes_services(const struct waiter_interest *interest, const struct event *event)
{
    switch (event->topic) {
    case BROOD__EVENT__TOPIC__SERVICE:
        return interest->service == NULL || is_same_name(interest->service, event->name);
    /* It can change `rollout`, `mixed` and `ran_well`, and its events do not name the services.
     */
    case BROOD__EVENT__TOPIC__ROLLOUT: return true;
    default:
        return is_same_name(interest->service, event->name) || list_matches(interest, event, NULL);
    }
}

static bool changes_node(const char *name, const struct event *event)
{
    if (event->topic == BROOD__EVENT__TOPIC__NODE) return is_same_name(name, event->name);
    if (event->topic != BROOD__EVENT__TOPIC__CHILD) return false;
    /* Its count of children. */
    return is_same_name(name, event->node) != is_same_name(name, event->previous_node);
}

bool waiter_interest_matches(const struct waiter_interest *interest, const struct event *event,
                             const struct waiter_groups *groups)
{
    switch (interest->kind) {
    case WAITER_TIME:
    case WAITER_INDEX: return false;
    case WAITER_CHILD:
        return (event->topic == BROOD__EVENT__TOPIC__CHILD ||
                event->topic == BROOD__EVENT__TOPIC__NAME) &&
               is_same_name(interest->name, event->name);
    case WAITER_NAME: return changes_name(interest->name, event);
    case WAITER_NODE: return changes_node(interest->name, event);
    case WAITER_ASSIGNMENTS:
        return event->assignment && (is_same_name(interest->name, event->node) ||
                                     is_same_name(interest->name, event->previous_node));
    case WAITER_CHILDREN: return list_matches(interest, event, groups);
    case WAITER_GROUP: return changes_group(interest, event, groups);
    case WAITER_SERVICES: return changes_services(interest, event);
    case WAITER_NODES:
        return event->topic == BROOD__EVENT__TOPIC__NODE ||
               (event->topic == BROOD__EVENT__TOPIC__CHILD &&
                g_strcmp0(event->node, event->previous_node) != 0);
    case WAITER_CLUSTER: return event->topic == BROOD__EVENT__TOPIC__CLUSTER;
    case WAITER_EVENTS:
        return (interest->topics & (1u << event->topic)) != 0 &&
               (interest->name == NULL || is_same_name(interest->name, event->name));
    }
    return false;
}

/* ------------------------------------------------------------------ the table */

static gint compare_deadlines(gconstpointer a, gconstpointer b, gpointer data)
{
    const struct waiter *left = a, *right = b;
    (void)data;
    if (left->deadline_ms != right->deadline_ms)
        return left->deadline_ms < right->deadline_ms ? -1 : 1;
    return left->number < right->number ? -1 : left->number > right->number;
}

struct waiters *waiters_new(void)
{
    struct waiters *waiters = g_new0(struct waiters, 1);
    for (int kind = 0; kind < KINDS; kind++)
        if (kind_is_named((enum waiter_kind)kind))
            waiters->named[kind] = g_hash_table_new(g_str_hash, g_str_equal);
    waiters->deadlines = g_tree_new_full(compare_deadlines, NULL, NULL, NULL);
    return waiters;
}

void waiters_free(struct waiters *waiters)
{
    if (waiters == NULL) return;
    g_assert(waiters->count == 0);
    for (int kind = 0; kind < KINDS; kind++)
        if (waiters->named[kind] != NULL) g_hash_table_destroy(waiters->named[kind]);
    g_tree_destroy(waiters->deadlines);
    g_free(waiters);
}

static struct waiter *first_of(const struct waiters *waiters, enum waiter_kind kind,
                               const char *name)
{
    return kind_is_named(kind) ? g_hash_table_lookup(waiters->named[kind], name)
                               : waiters->lists[kind];
}

/* The key of a named list is borrowed from its first waiter, so it changes with it. */
static void set_first(struct waiters *waiters, enum waiter_kind kind, const char *name,
                      struct waiter *first)
{
    if (!kind_is_named(kind)) waiters->lists[kind] = first;
    else if (first == NULL) g_hash_table_remove(waiters->named[kind], name);
    else g_hash_table_replace(waiters->named[kind], (gpointer)first->interest.name, first);
}

void waiters_add(struct waiters *waiters, struct waiter *waiter)
{
    g_assert(!kind_is_named(waiter->interest.kind) || waiter->interest.name != NULL);
    enum waiter_kind kind = waiter->interest.kind;
    struct waiter *first = first_of(waiters, kind, waiter->interest.name);

    g_assert(!waiter->added);
    waiter->added = true;
    waiter->number = ++waiters->last_number;
    waiter->previous = NULL;
    waiter->next = first;
    if (first != NULL) first->previous = waiter;
    set_first(waiters, kind, waiter->interest.name, waiter);
    if (waiter->deadline_ms != UINT64_MAX) g_tree_insert(waiters->deadlines, waiter, waiter);
    if (waiter->interest.group != NULL) waiters->group_count++;
    waiters->count++;
}

void waiters_remove(struct waiters *waiters, struct waiter *waiter)
{
    if (!waiter->added) return;
    if (waiter->next != NULL) waiter->next->previous = waiter->previous;
    if (waiter->previous != NULL) waiter->previous->next = waiter->next;
    else set_first(waiters, waiter->interest.kind, waiter->interest.name, waiter->next);
    if (waiter->deadline_ms != UINT64_MAX) g_tree_remove(waiters->deadlines, waiter);
    if (waiter->interest.group != NULL) waiters->group_count--;
    waiters->count--;
    waiter->added = false;
    waiter->previous = waiter->next = NULL;
}

size_t waiters_count(const struct waiters *waiters)
{
    return waiters->count;
}

bool waiters_want_groups(const struct waiters *waiters)
{
    return waiters->group_count > 0;
}

/* ------------------------------------------------------------------ waking */

static gint compare_numbers(gconstpointer a, gconstpointer b)
{
    const struct waiter *left = *(struct waiter *const *)a, *right = *(struct waiter *const *)b;
    return left->number < right->number ? -1 : left->number > right->number;
}

static void wake(struct waiters *waiters, struct waiter *waiter, GPtrArray *woken)
{
    waiters_remove(waiters, waiter);
    g_ptr_array_add(woken, waiter);
}

static void wake_list(struct waiters *waiters, enum waiter_kind kind, const char *name,
                      const struct event *event, const struct waiter_groups *groups,
                      GPtrArray *woken)
{
    struct waiter *next = NULL;
    if (kind_is_named(kind) && name == NULL) return;
    for (struct waiter *waiter = first_of(waiters, kind, name); waiter != NULL; waiter = next) {
        next = waiter->next;
        if (event->index > waiter->after &&
            waiter_interest_matches(&waiter->interest, event, groups)) {
            wake(waiters, waiter, woken);
        }
    }
}

static void in_order(GPtrArray *woken, guint from)
{
    if (woken->len - from > 1)
        qsort(woken->pdata + from, woken->len - from, sizeof(gpointer), compare_numbers);
}

void waiters_wake_event(struct waiters *waiters, const struct event *event,
                        const struct waiter_groups *groups, GPtrArray *woken)
{
    static const enum waiter_kind lists[] = {WAITER_CHILDREN, WAITER_GROUP,   WAITER_SERVICES,
                                             WAITER_NODES,    WAITER_CLUSTER, WAITER_EVENTS};
    guint from = woken->len;

    if (waiters->count == 0) return;
    wake_list(waiters, WAITER_CHILD, event->name, event, groups, woken);
    wake_list(waiters, WAITER_NAME, event->name, event, groups, woken);
    if (event->name != NULL && is_surge_name(event->name)) {
        g_autofree char *replaced = surge_original_name(event->name);
        wake_list(waiters, WAITER_NAME, replaced, event, groups, woken);
    }
    wake_list(waiters, WAITER_NODE, event->name, event, groups, woken);
    wake_list(waiters, WAITER_NODE, event->node, event, groups, woken);
    wake_list(waiters, WAITER_NODE, event->previous_node, event, groups, woken);
    wake_list(waiters, WAITER_ASSIGNMENTS, event->node, event, groups, woken);
    wake_list(waiters, WAITER_ASSIGNMENTS, event->previous_node, event, groups, woken);
    for (size_t i = 0; i < G_N_ELEMENTS(lists); i++)
        wake_list(waiters, lists[i], NULL, event, groups, woken);
    in_order(woken, from);
}

void waiters_wake_assignments(struct waiters *waiters, const char *node, uint64_t index,
                              GPtrArray *woken)
{
    guint from = woken->len;
    const struct event change = {.index = index, .name = "", .node = node, .assignment = true};
    wake_list(waiters, WAITER_ASSIGNMENTS, node, &change, NULL, woken);
    in_order(woken, from);
}

void waiters_wake_index(struct waiters *waiters, uint64_t index, GPtrArray *woken)
{
    guint from = woken->len;
    struct waiter *next = NULL;
    for (struct waiter *waiter = waiters->lists[WAITER_INDEX]; waiter != NULL; waiter = next) {
        next = waiter->next;
        if (index >= waiter->after) wake(waiters, waiter, woken);
    }
    in_order(woken, from);
}

static struct waiter *first_due(const struct waiters *waiters)
{
    GTreeNode *node = g_tree_node_first(waiters->deadlines);
    return node == NULL ? NULL : g_tree_node_value(node);
}

void waiters_wake_due(struct waiters *waiters, uint64_t now_ms, GPtrArray *woken)
{
    struct waiter *waiter = NULL;
    while ((waiter = first_due(waiters)) != NULL) {
        if (waiter->deadline_ms > now_ms) break;
        wake(waiters, waiter, woken);
    }
}

static void wake_kind(struct waiters *waiters, int kind, GPtrArray *woken)
{
    while (waiters->lists[kind] != NULL)
        wake(waiters, waiters->lists[kind], woken);
    if (waiters->named[kind] == NULL) return;
    GHashTableIter names;
    gpointer first;
    g_hash_table_iter_init(&names, waiters->named[kind]);
    while (g_hash_table_iter_next(&names, NULL, &first)) {
        wake(waiters, first, woken);
        g_hash_table_iter_init(&names, waiters->named[kind]);
    }
}

void waiters_wake_kind(struct waiters *waiters, enum waiter_kind kind, GPtrArray *woken)
{
    guint from = woken->len;
    wake_kind(waiters, (int)kind, woken);
    in_order(woken, from);
}

void waiters_wake_all(struct waiters *waiters, GPtrArray *woken)
{
    guint from = woken->len;
    for (int kind = 0; kind < KINDS; kind++)
        wake_kind(waiters, kind, woken);
    in_order(woken, from);
}

uint64_t waiters_deadline_ms(const struct waiters *waiters)
{
    const struct waiter *waiter = first_due(waiters);
    return waiter == NULL ? UINT64_MAX : waiter->deadline_ms;
}
