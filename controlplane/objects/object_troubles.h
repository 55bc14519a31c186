/* object_troubles.h — the objects that a server has failed to copy or has found to be lost, and
 * when to try them again. It does no I/O; any thread. Times are in milliseconds of clock_boot_ms.
 */
#ifndef BROOD_OBJECTS_OBJECT_TROUBLES_H
#define BROOD_OBJECTS_OBJECT_TROUBLES_H

#include "controlplane/decide/problem_list.h"
#include "controlplane/objects/object_name.h"

/* Further lost objects are not recorded. Callers stop copying while this many copies are failing.
 */
#define OBJECT_TROUBLES_MAX 1000

struct object_troubles;
struct object_troubles *object_troubles_new(void);
void object_troubles_free(struct object_troubles *troubles);

/* Records the result of an attempt. NULL and ERROR_STALE end the trouble. ERROR_NOT_FOUND and
 * ERROR_DAMAGED mean that the object is lost, and any other error that its copy is failing. Only
 * ERROR_FAILED, which means that the object was read but not stored, shows that it has returned. */
void object_troubles_record(struct object_troubles *troubles, const struct object_name *name,
                            const GError *error, uint64_t now_ms);
bool object_troubles_is_lost(struct object_troubles *troubles, const struct object_name *name);
/* Forgets the failing copies, when the server no longer has to make them. */
void object_troubles_drop_failing(struct object_troubles *troubles);
size_t object_troubles_count_failing(struct object_troubles *troubles);
/* Appends at most `limit` names (struct object_name) whose next attempt is due. */
void object_troubles_list_due(struct object_troubles *troubles, uint64_t now_ms, size_t limit,
                              GArray *names);
/* A failing copy is a problem only after several attempts, because another server may just be
 * restarting. */
void object_troubles_find_problems(struct object_troubles *troubles, const struct state *state,
                                   struct problem_list *list, uint64_t server_id);

#endif
