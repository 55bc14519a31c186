/* object_chain.h — the objects that lead to one content of a child's files, opened together, so
 * that a merge cannot take one away while they are read. The functions block; one thread at a time
 * for each chain. */
#ifndef BROOD_OBJECTS_OBJECT_CHAIN_H
#define BROOD_OBJECTS_OBJECT_CHAIN_H

#include "controlplane/objects/object_store.h"

struct object_chain {
    size_t count;
    struct object **objects; /* newest first */
};

/* Opens the links from `content_id` down to the content `until_id`, or to the base if that is 0.
 * Has the errors of object_store_read; ERROR_STALE means that there are no such links. */
struct object_chain *object_chain_open(struct object_store *store, const char *child,
                                       uint64_t files_id, uint64_t content_id, uint64_t until_id,
                                       GError **error);
/* Accepts NULL. */
void object_chain_close(struct object_chain *chain);
/* A `read_link` of unpacker.h, whose data is a chain. */
ssize_t object_chain_read(void *chain, size_t position, void *bytes, size_t size, uint64_t offset,
                          GError **error);

#endif
