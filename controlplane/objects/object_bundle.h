/* object_bundle.h — a file with the objects of saves that arrived together, so that one flush or
 * one request to a bucket stores them all.
 *
 *     object | … | object | BundleIndex | the size of that (4)
 *
 * Each of these objects is complete and encrypted by itself, and has the id of the bundle. It may
 * also be stored under its own name, and then that copy counts. The replicated state knows nothing
 * of bundles. The functions block; any thread. */
#ifndef BROOD_OBJECTS_OBJECT_BUNDLE_H
#define BROOD_OBJECTS_OBJECT_BUNDLE_H

#include "controlplane/objects/object_disk.h"
#include "lib/model/schema/storage.pb-c.h"

/* Appends what follows the objects. */
void object_bundle_finish(const Brood__BundleIndex *index, GByteArray *out);

/* The next two fail with ERROR_DAMAGED if `bundle` is not one. */

/* Appends the names of its objects, as struct object_name. */
bool object_bundle_list(const struct object_file *bundle, GArray *names, GError **error);
/* Appends one object to `into`. ERROR_NOT_FOUND if the bundle does not have it. */
bool object_bundle_extract(const struct object_file *bundle, const struct object_name *name,
                           struct object_file *into, GError **error);

#endif
