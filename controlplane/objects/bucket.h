/* bucket.h — a cluster's objects in an S3-compatible bucket, as PREFIX/CLUSTER_ID/NAME. It uses
 * path-style URLs, and only PUT, GET, DELETE and ListObjectsV2. Any thread; requests block. An
 * error names the bucket's URL, and never its secret. */
#ifndef BROOD_OBJECTS_BUCKET_H
#define BROOD_OBJECTS_BUCKET_H

#include "controlplane/objects/object_http.h"
#include "lib/model/auth/secret_sealing.h"
#include "lib/model/schema/storage.pb-c.h"

struct bucket;
/* `settings` must have passed bucket_settings_check. Borrows `http`, and sends no request. NULL
 * with an error if `keys` (may be NULL) cannot open the secret. */
struct bucket *bucket_new(struct object_http *http, const Brood__Bucket *settings,
                          const struct secret_keys *keys, const char *cluster_id, GError **error);
/* Accepts NULL. */
void bucket_free(struct bucket *bucket);

bool bucket_put(const struct bucket *bucket, const struct object_name *name,
                const struct object_file *file, GError **error);
/* Appends the object to `into`; at least its first `first_bytes`, unless that is 0.
 * ERROR_NOT_FOUND only if the bucket exists and lacks the object. */
bool bucket_get(const struct bucket *bucket, const struct object_name *name, uint64_t first_bytes,
                struct object_file *into, GError **error);
/* `names` has struct object_name. Also succeeds for objects that do not exist. */
bool bucket_delete(const struct bucket *bucket, const GArray *names, GError **error);
/* As object_disk_list, but the first call fetches all pages, so the caller may delete objects
 * between calls. Keys that are not names of objects are left out. */
bool bucket_list(const struct bucket *bucket, char **cursor, GArray *names, GError **error);

/* Writes, reads, lists and deletes a small object. Leaves another, which keeps the prefix in use.
 */
bool bucket_test(const struct bucket *bucket, GError **error);

#endif
