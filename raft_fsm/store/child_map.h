/* child_map.h — a name_set that holds the records of children. */
#ifndef BROOD_RAFT_FSM_STORE_CHILD_MAP_H
#define BROOD_RAFT_FSM_STORE_CHILD_MAP_H

#include "raft_fsm/store/name_set.h"
#include "raft_fsm/store/state.h"

struct name_set *child_map_new(void);
/* Borrowed; NULL if there is none. */
const struct child_record *child_map_get(const struct name_set *map, const char *name);
/* Takes ownership of the reference, and replaces a child of the same name. */
void child_map_put(struct name_set *map, struct child_record *child);
/* For EACH_CHILD, from the first name after `after` (NULL: from the beginning). */
struct record_walk child_map_walk(const struct name_set *map, const char *after);
/* The `next` of that walk, for walks that filter it. */
const void *child_map_next(struct record_walk *walk);

#endif
