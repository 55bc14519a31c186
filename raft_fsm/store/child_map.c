#include "raft_fsm/store/child_map.h"

static struct child_record *record_of(const char *name)
{
    return (void *)(name - sizeof(struct child_record));
}

static void ref_record(char *name)
{
    child_ref(record_of(name));
}

static void unref_record(char *name)
{
    child_unref(record_of(name));
}

struct name_set *child_map_new(void)
{
    return name_set_new(ref_record, unref_record);
}

const struct child_record *child_map_get(const struct name_set *map, const char *name)
{
    const char *found = name_set_get(map, name);
    return found != NULL ? record_of(found) : NULL;
}

void child_map_put(struct name_set *map, struct child_record *child)
{
    g_assert(record_of(child->name) == child);
    name_set_put(map, child->name);
}

struct walk {
    child_visitor visit;
    void *data;
};

static bool visit_record(const char *name, void *data)
{
    const struct walk *walk = data;
    return walk->visit(record_of(name), walk->data);
}

void child_map_each(const struct name_set *map, const char *after, child_visitor visit, void *data)
{
    name_set_each(map, after, visit_record, &(struct walk){visit, data});
}
