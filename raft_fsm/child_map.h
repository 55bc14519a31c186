/* child_map.h — the children in the order of their names, of which a copy costs next to nothing.
 *
 * They stand in small chunks that are counted by reference. A copy shares all of them; whoever
 * changes a child in a shared chunk copies that chunk first. So a snapshot is taken in the time
 * that it takes to count the chunks, and then be read and freed in another thread while the
 * original goes on. Nobody may use an map while it is changed; the copies are independent. */
#ifndef BROOD_RAFT_FSM_CHILD_MAP_H
#define BROOD_RAFT_FSM_CHILD_MAP_H

#include "raft_fsm/state.h"

struct child_map;
struct child_map *child_map_new(void);
/* NULL is taken. */
void child_map_free(struct child_map *map);
struct child_map *child_map_copy(const struct child_map *map);

size_t child_map_count(const struct child_map *map);
/* Takes the reference over; a child of the same name goes. */
void child_map_put(struct child_map *map, struct child_record *child);
/* Nothing happens when there is none. */
void child_map_remove(struct child_map *map, const char *name);
/* From the first name after `after` (NULL: from the beginning), until `visit` returns false. */
void child_map_each(const struct child_map *map, const char *after, child_visitor visit,
                    void *data);

#endif
