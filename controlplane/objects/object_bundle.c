#include "controlplane/objects/object_bundle.h"
#include "lib/base/each.h"
#include "lib/base/error.h"
#include "lib/base/little_endian.h"
#include "lib/base/message.h"
#include <unistd.h>

#define LENGTH_BYTES 4
#define INDEX_BYTES_MAX (LIMIT_BUNDLE_SAVES * 2 * sizeof(struct object_text))

void object_bundle_finish(const Brood__BundleIndex *index, GByteArray *out)
{
    size_t size;
    uint8_t length[LENGTH_BYTES];
    g_autofree uint8_t *packed = message_pack(&index->base, &size);
    little_endian_put(length, size, sizeof length);
    g_byte_array_append(out, packed, (guint)size);
    g_byte_array_append(out, length, sizeof length);
}

/* For g_free; NULL unless the file has these bytes. */
static uint8_t *read_range(const struct object_file *file, uint64_t offset, uint64_t size)
{
    if (offset > file->size || size > file->size - offset) return NULL;
    g_autofree uint8_t *bytes = g_malloc((size_t)size + 1);
    ssize_t count = pread(file->descriptor, bytes, (size_t)size, (off_t)offset);
    return count == (ssize_t)size ? g_steal_pointer(&bytes) : NULL;
}

/* For message_free. The index is not authenticated, but each object is. */
static Brood__BundleIndex *read_index(const struct object_file *bundle, GError **error)
{
    g_autofree uint8_t *length = read_range(bundle, bundle->size - LENGTH_BYTES, LENGTH_BYTES);
    uint64_t size = length != NULL ? little_endian_get(length, LENGTH_BYTES) : 0;
    uint64_t left = bundle->size - LENGTH_BYTES - size;
    g_autofree uint8_t *packed = size <= INDEX_BYTES_MAX ? read_range(bundle, left, size) : NULL;
    message_autofree Brood__BundleIndex *index = NULL;
    if (packed != NULL)
        index = message_unpack(&brood__bundle_index__descriptor, NULL, (size_t)size, packed);
    for (size_t i = 0; index != NULL && i < index->n_sizes; i++)
        left -= index->sizes[i];
    if (index != NULL && index->n_names > 0 && index->n_names == index->n_sizes && left == 0)
        return g_steal_pointer(&index);
    error_set(error, ERROR_DAMAGED, "the index of its bundle is invalid");
    return NULL;
}

bool object_bundle_list(const struct object_file *bundle, GArray *names, GError **error)
{
    message_autofree Brood__BundleIndex *index = read_index(bundle, error);
    if (index == NULL) return false;
    EACH_REPEATED (const char, text, index, names) {
        struct object_name name;
        if (!object_name_parse(text, &name) || object_is_bundle(&name))
            return error_set(error, ERROR_DAMAGED, "its bundle has an invalid name");
        g_array_append_val(names, name);
    }
    return true;
}

bool object_bundle_extract(const struct object_file *bundle, const struct object_name *name,
                           struct object_file *into, GError **error)
{
    message_autofree Brood__BundleIndex *index = read_index(bundle, error);
    if (index == NULL) return false;
    const struct object_text wanted = object_text_of(name);
    uint64_t offset = 0;
    for (size_t i = 0; i < index->n_names; offset += index->sizes[i++])
        if (g_str_equal(index->names[i], wanted.text))
            return object_file_copy(into, bundle, offset, index->sizes[i], error);
    return error_set(error, ERROR_NOT_FOUND, "its bundle does not have it");
}
