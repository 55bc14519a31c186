#include "raft_fsm/store/child_map.h"

/* Accepts NULL. */
static struct child_record *record_of(const char *name)
{
    return name != NULL ? (void *)(name - sizeof(struct child_record)) : NULL;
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
    return record_of(name_set_get(map, name));
}

void child_map_put(struct name_set *map, struct child_record *child)
{
    g_assert(record_of(child->name) == child);
    name_set_put(map, child->name);
}

const void *child_map_next(struct record_walk *walk)
{
    return record_of(name_cursor_next(&walk->names));
}

struct record_walk child_map_walk(const struct name_set *map, const char *after)
{
    return (struct record_walk){.next = child_map_next, .names = name_set_after(map, after)};
}
