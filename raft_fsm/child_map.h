/* child_map.h — the children sorted by name, in a copy-on-write map.
 *
 * Records are kept in small reference-counted chunks. A copy shares all chunks, and a write to a
 * shared chunk copies it first. So taking a snapshot costs one increment per chunk, and another
 * thread can read and free the snapshot while the original changes. A map must not be read while it
 * is being changed; copies are independent. */
#ifndef BROOD_RAFT_FSM_CHILD_MAP_H
#define BROOD_RAFT_FSM_CHILD_MAP_H

#include "raft_fsm/state.h"

struct child_map;
struct child_map *child_map_new(void);
/* Accepts NULL. */
void child_map_free(struct child_map *map);
struct child_map *child_map_copy(const struct child_map *map);

size_t child_map_count(const struct child_map *map);
/* Borrowed; NULL if there is none. */
const struct child_record *child_map_get(const struct child_map *map, const char *name);
/* Takes ownership of the reference, and replaces a child of the same name. */
void child_map_put(struct child_map *map, struct child_record *child);
/* Does nothing if there is no such child. */
void child_map_remove(struct child_map *map, const char *name);
/* From the first name after `after` (NULL: from the beginning), until `visit` returns false. */
void child_map_each(const struct child_map *map, const char *after, child_visitor visit,
                    void *data);

#endif
