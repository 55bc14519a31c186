/* each.h — loops over arrays and GLib's containers. Pure.
 *
 *     EACH_POINTER (const struct unit, unit, dev->units)
 *         if (unit->pid == pid) return unit;
 *
 * Each loop declares `type *item`. The body may use break, continue and return. An array and its
 * length are evaluated before every iteration, so the body may append to it. The body must not
 * remove the current link of a list, nor add to or remove from a tree or a hash table. */
#ifndef BROOD_BASE_EACH_H
#define BROOD_BASE_EACH_H

#include <glib.h>

/* For implementing a loop: declares `item` for the next statement, and runs that once. */
#define EACH_DECLARE(type, item)                                                                   \
    for (type *item = NULL, **item##_address = &item; item##_address != NULL; item##_address = NULL)
/* For implementing a loop: `element` is an expression of the index `item##_index`. */
#define EACH_INDEXED(type, item, count, element)                                                   \
    EACH_DECLARE (type, item)                                                                      \
        for (size_t item##_index = 0; item##_index < (count) && (item = (element), true);          \
             item##_index++)

/* The address of each element of a C array, or of a GArray. */
#define EACH_IN(type, item, array, count) EACH_INDEXED (type, item, count, &(array)[item##_index])
#define EACH_ELEMENT(type, item, array)                                                            \
    EACH_INDEXED (type, item, (array)->len, &g_array_index(array, type, item##_index))
/* Each pointer in a GPtrArray. */
#define EACH_POINTER(type, item, array)                                                            \
    EACH_INDEXED (type, item, (array)->len, (array)->pdata[item##_index])
/* Each message or string in a repeated field of a protobuf-c message. */
#define EACH_REPEATED(type, item, message, field)                                                  \
    EACH_INDEXED (type, item, (message)->n_##field, (message)->field[item##_index])

/* The data of each link of a GList. */
#define EACH_LINKED(type, item, list)                                                              \
    EACH_DECLARE (type, item)                                                                      \
        for (const GList *item##_link = (list);                                                    \
             item##_link != NULL && (item = item##_link->data, true);                              \
             item##_link = item##_link->next)

/* The keys or the values of a GTree, in the order of the keys. */
#define EACH_TREE_KEY(type, item, tree) EACH_TREE_NODE (type, item, tree, g_tree_node_key)
#define EACH_TREE_VALUE(type, item, tree) EACH_TREE_NODE (type, item, tree, g_tree_node_value)
#define EACH_TREE_NODE(type, item, tree, get)                                                      \
    EACH_DECLARE (type, item)                                                                      \
        for (GTreeNode *item##_node = g_tree_node_first(tree);                                     \
             item##_node != NULL && (item = get(item##_node), true);                               \
             item##_node = g_tree_node_next(item##_node))

/* The keys or the values of a GHashTable, in no particular order. */
#define EACH_HASH_KEY(type, item, table) EACH_HASH_ENTRY (type, item, table, item##_address, NULL)
#define EACH_HASH_VALUE(type, item, table) EACH_HASH_ENTRY (type, item, table, NULL, item##_address)
#define EACH_HASH_ENTRY(type, item, table, key, value)                                             \
    EACH_DECLARE (type, item)                                                                      \
        for (GHashTableIter item##_entry = hash_table_iterator(table);                             \
             g_hash_table_iter_next(&item##_entry, (void **)key, (void **)value);)

static inline GHashTableIter hash_table_iterator(GHashTable *table)
{
    GHashTableIter iterator;
    g_hash_table_iter_init(&iterator, table);
    return iterator;
}

#endif
