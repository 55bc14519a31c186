#include "discovery/decide/directory.h"
#include "lib/base/each.h"

struct directory {
    GHashTable *names;    /* name → Brood__Name */
    GHashTable *groups;   /* group or service → GPtrArray of its ready members */
    GHashTable *services; /* a set of names */
};

static void add_to_group(struct directory *directory, char *group, Brood__Name *member)
{
    GPtrArray *ready = g_hash_table_lookup(directory->groups, group);
    if (ready == NULL) g_hash_table_insert(directory->groups, group, ready = g_ptr_array_new());
    if (member_is_ready(member)) g_ptr_array_add(ready, member);
}

struct directory *directory_new(const GPtrArray *names)
{
    struct directory *directory = g_new(struct directory, 1);
    directory->names = g_hash_table_new(g_str_hash, g_str_equal);
    directory->services = g_hash_table_new(g_str_hash, g_str_equal);
    directory->groups =
        g_hash_table_new_full(g_str_hash, g_str_equal, NULL, (GDestroyNotify)g_ptr_array_unref);
    EACH_POINTER (Brood__Name, member, names) {
        g_hash_table_insert(directory->names, member->name, member);
        for (size_t j = 0; j < member->n_groups; j++)
            if (g_strcmp0(member->groups[j], member->service) != 0)
                add_to_group(directory, member->groups[j], member);
        if (member->service == NULL) continue;
        g_hash_table_add(directory->services, member->service);
        add_to_group(directory, member->service, member);
    }
    return directory;
}

void directory_free(struct directory *directory)
{
    g_hash_table_unref(directory->names);
    g_hash_table_unref(directory->groups);
    g_hash_table_unref(directory->services);
    g_free(directory);
}

struct members directory_find(const struct directory *directory, enum members_of kind,
                              const char *name)
{
    const Brood__Name *own =
        kind == MEMBERS_OF_NAME ? g_hash_table_lookup(directory->names, name) : NULL;
    const GPtrArray *ready =
        kind == MEMBERS_OF_GROUP || g_hash_table_contains(directory->services, name)
            ? g_hash_table_lookup(directory->groups, name)
            : NULL;
    if (own != NULL && (ready == NULL || member_is_ready(own)))
        return (struct members){MEMBERS_FOUND, .own = own->address != NULL ? own : NULL};
    if (ready == NULL) return (struct members){MEMBERS_UNKNOWN, .is_unlisted = true};
    return (struct members){MEMBERS_FOUND, (Brood__Name *const *)ready->pdata, .count = ready->len};
}
