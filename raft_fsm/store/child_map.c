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

const void *child_map_next(struct record_walk *walk)
{
    const char *name = name_cursor_next(&walk->names);
    return name != NULL ? record_of(name) : NULL;
}

struct record_walk child_map_walk(const struct name_set *map, const char *after)
{
    return (struct record_walk){.next = child_map_next, .names = name_set_after(map, after)};
}
