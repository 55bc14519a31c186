/* object_upkeep.h — the thread of an object store that keeps the stored objects in line with the
 * state. It works only while this server's state is current. */
#ifndef BROOD_OBJECTS_OBJECT_UPKEEP_H
#define BROOD_OBJECTS_OBJECT_UPKEEP_H

struct object_store;
struct object_upkeep *object_upkeep_open(struct object_store *store);
/* Joins the thread. The store must be marked as closed, which ends its work. */
void object_upkeep_close(struct object_upkeep *upkeep);

#endif
