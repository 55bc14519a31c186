/* object_name.h — the name of an object, which is the same on disks, in buckets and in backups.
 * Pure; any thread. */
#ifndef BROOD_OBJECTS_OBJECT_NAME_H
#define BROOD_OBJECTS_OBJECT_NAME_H

#include "lib/model/limits.h"
#include <limits.h>
#include <stdint.h>

/* The bit of an id that says that the object was stored in a bundle (object_bundle.h). */
#define OBJECT_BUNDLED UINT64_C(1)

struct object_name {
    char child[LIMIT_CHILD_NAME_SIZE + 1];
    uint64_t files_id, id;
};

/* Passed by value, so that `object_text_of(name).text` lasts until the end of the statement. */
struct object_text {
    char text[NAME_MAX + 1];
};

struct object_name object_name_of(const char *child, uint64_t files_id, uint64_t id);
/* Whether the object is the content of a blob. Its `child` is then the blob's checksum. */
bool object_name_is_blob(const struct object_name *name);
/* "FILE_NAME.FILES_ID.ID", with the child's file name (lib/model/file_name.h) and the ids in
 * hexadecimal. It needs no escaping in a path or URL, and one child's objects sort by age. */
struct object_text object_text_of(const struct object_name *name);
/* The name of the bundle in which objects with this id were stored. No child has its files_id. */
struct object_name object_bundle_name(uint64_t id);
bool object_is_bundle(const struct object_name *name);
/* Identifies a name among millions. Ids alone do not, because the objects of a bundle share one. */
uint64_t object_name_hash(const struct object_name *name);
/* Accepts only what object_text_of returns for a valid child name or a blob. */
bool object_name_parse(const char *text, struct object_name *name);

#endif
