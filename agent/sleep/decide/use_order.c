#include "agent/sleep/decide/use_order.h"
#include <string.h>

/* A new worker is in the first list until it turns out to be more than an alarm's. */
enum list { LIST_ALARMS, LIST_OTHERS, LISTS };

struct service {
    char *name;
    GTree *lists[LISTS]; /* of struct entry, by since_ms */
};

struct entry {
    char *name;
    uint64_t epoch, since_ms;
    struct service *service;
    enum list list;
};

struct use_order {
    GHashTable *services; /* name → struct service; none is empty */
    GHashTable *entries;  /* name → struct entry */
};

static int compare_entries(const void *a, const void *b)
{
    const struct entry *left = a, *right = b;
    if (left->since_ms != right->since_ms) return left->since_ms < right->since_ms ? -1 : 1;
    return strcmp(left->name, right->name);
}

static void service_free(void *data)
{
    struct service *service = data;
    for (enum list list = 0; list < LISTS; list++)
        g_tree_unref(service->lists[list]);
    g_free(service->name);
    g_free(service);
}

static void entry_free(void *data)
{
    struct entry *entry = data;
    g_free(entry->name);
    g_free(entry);
}

struct use_order *use_order_new(void)
{
    struct use_order *order = g_new(struct use_order, 1);
    order->services = g_hash_table_new_full(g_str_hash, g_str_equal, NULL, service_free);
    order->entries = g_hash_table_new_full(g_str_hash, g_str_equal, NULL, entry_free);
    return order;
}

void use_order_free(struct use_order *order)
{
    g_hash_table_unref(order->services);
    g_hash_table_unref(order->entries);
    g_free(order);
}

/* ------------------------------------------------------------------ members */

static struct service *ensure_service(struct use_order *order, const char *name)
{
    struct service *service = g_hash_table_lookup(order->services, name);
    if (service != NULL) return service;
    service = g_new(struct service, 1);
    service->name = g_strdup(name);
    for (enum list list = 0; list < LISTS; list++)
        service->lists[list] = g_tree_new(compare_entries);
    g_hash_table_insert(order->services, service->name, service);
    return service;
}

void use_order_add(struct use_order *order, const char *service, const char *name, uint64_t epoch)
{
    struct entry *entry = g_hash_table_lookup(order->entries, name);
    if (entry != NULL && entry->epoch == epoch) return;
    use_order_remove(order, name);
    entry = g_new(struct entry, 1);
    *entry = (struct entry){g_strdup(name), epoch, 0, ensure_service(order, service), LIST_ALARMS};
    g_hash_table_insert(order->entries, entry->name, entry);
    g_tree_insert(entry->service->lists[entry->list], entry, NULL);
}

void use_order_remove(struct use_order *order, const char *name)
{
    struct entry *entry = g_hash_table_lookup(order->entries, name);
    if (entry == NULL) return;
    GTree **lists = entry->service->lists;
    g_tree_remove(lists[entry->list], entry);
    if (g_tree_nnodes(lists[LIST_ALARMS]) + g_tree_nnodes(lists[LIST_OTHERS]) == 0)
        g_hash_table_remove(order->services, entry->service->name);
    g_hash_table_remove(order->entries, name);
}

unsigned use_order_count(const struct use_order *order)
{
    return g_hash_table_size(order->entries);
}

/* ------------------------------------------------------------------ searches */

static void refile(struct entry *entry, enum list list, uint64_t since_ms)
{
    g_tree_remove(entry->service->lists[entry->list], entry);
    entry->list = list;
    entry->since_ms = since_ms;
    g_tree_insert(entry->service->lists[list], entry, NULL);
}

/* A worker that moves back is met again, unless enough others come before it. */
static void search_list(struct service *service, enum list list, const struct use_query *query,
                        GArray *found)
{
    GTree *tree = service->lists[list];
    guint end = found->len + query->count, busy = 0;
    GTreeNode *node = g_tree_node_first(tree);
    while (node != NULL && found->len < end && busy < USE_ORDER_BUSY_MAX) {
        struct entry *entry = g_tree_node_key(node), position = *entry;
        if (entry->since_ms >= query->now_ms) return;
        struct last_use use = {.name = entry->name};
        if (!query->examine(&use, query->data)) {
            refile(entry, list, query->now_ms);
            busy += 1;
        } else if (list == LIST_ALARMS && !use.only_alarm) {
            refile(entry, LIST_OTHERS, use.since_ms);
        } else if (use.since_ms > entry->since_ms) {
            refile(entry, list, use.since_ms);
        } else {
            g_array_append_val(found, use);
        }
        node = g_tree_upper_bound(tree, &position);
    }
}

static void search_service(struct service *service, const struct use_query *query, GArray *found)
{
    for (enum list list = 0; list < LISTS; list++)
        search_list(service, list, query, found);
}

static int compare_uses(const void *a, const void *b)
{
    const struct last_use *left = a, *right = b;
    if (left->only_alarm != right->only_alarm) return left->only_alarm ? -1 : 1;
    if (left->since_ms != right->since_ms) return left->since_ms < right->since_ms ? -1 : 1;
    return strcmp(left->name, right->name);
}

GArray *use_order_find(struct use_order *order, const struct use_query *query)
{
    GArray *found = g_array_new(FALSE, FALSE, sizeof(struct last_use));
    GHashTableIter each;
    g_hash_table_iter_init(&each, order->services);
    for (void *name, *service; g_hash_table_iter_next(&each, &name, &service);)
        if (query->service == NULL || strcmp(name, query->service) == 0)
            search_service(service, query, found);
    g_array_sort(found, compare_uses);
    return g_array_set_size(found, MIN(found->len, query->count));
}
