/* child_index.h — the children in the order of their names, of which a copy costs next to nothing.
 *
 * They stand in small chunks that are counted by reference. A copy shares all of them; whoever
 * changes a child in a shared chunk copies that chunk first. So a snapshot is taken in the time
 * that it takes to count the chunks, and then be read and freed in another thread while the
 * original goes on. Nobody may use an index while it is changed; the copies are independent. */
#ifndef BROOD_RAFT_FSM_CHILD_INDEX_H
#define BROOD_RAFT_FSM_CHILD_INDEX_H

#include "raft_fsm/state.h"

struct child_index;
struct child_index *child_index_new(void);
/* NULL is taken. */
void child_index_free(struct child_index *index);
struct child_index *child_index_copy(const struct child_index *index);

size_t child_index_count(const struct child_index *index);
/* Takes the reference over; a child of the same name goes. */
void child_index_put(struct child_index *index, struct child_record *child);
/* Nothing happens when there is none. */
void child_index_remove(struct child_index *index, const char *name);
/* From the first name after `after` (NULL: from the beginning), until `visit` returns false. */
void child_index_each(const struct child_index *index, const char *after, child_visitor visit,
                      void *data);

#endif
