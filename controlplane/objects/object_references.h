/* object_references.h — the objects that the state refers to, by their names. Pure; call it with
 * the state's lock. Arrays are of struct object_name. */
#ifndef BROOD_OBJECTS_OBJECT_REFERENCES_H
#define BROOD_OBJECTS_OBJECT_REFERENCES_H

#include "controlplane/objects/object_name.h"
#include "lib/model/saved_files.h"
#include "raft_fsm/store/state.h"

bool object_is_referenced(const struct state *state, const struct object_name *name);
/* Appends the objects of all versions in the list. It needs no lock. */
void object_references_of_files(const char *child, const struct saved_files *files, GArray *names);
/* Appends the objects of the next page of children, and with the first page those of the blobs. The
 * cursor is as for state_files_page. */
void object_references_list(const struct state *state, char **cursor, GArray *names);
/* Whether there may be any. It examines only one page, so it may be true in a large cluster that
 * has none. */
bool object_references_may_exist(const struct state *state);
/* Appends what commands after `*index` have added and released, and advances `*index`. Returns
 * false if that is not known. */
bool object_references_follow(const struct state *state, uint64_t *index, GArray *added,
                              GArray *released);

#endif
