#include "controlplane/objects/object_name.h"
#include "lib/base/hash.h"
#include "lib/model/file_name.h"
#include "lib/model/manifest/replica.h"
#include "lib/model/spec/artifact.h"
#include "raft_fsm/store/blobs.h"
#include <glib.h>
#include <inttypes.h>

#define FILES_ID_DIGITS 10 /* it is an index */
#define ID_DIGITS 16
#define BUNDLE_OWNER "bundle"
static_assert(FILE_NAME_SIZE + 1 + FILES_ID_DIGITS + 1 + ID_DIGITS <= sizeof(struct object_text));

struct object_name object_name_of(const char *child, uint64_t files_id, uint64_t id)
{
    struct object_name name = {.files_id = files_id, .id = id};
    g_strlcpy(name.child, child, sizeof name.child);
    return name;
}

struct object_name object_bundle_name(uint64_t id)
{
    return object_name_of(BUNDLE_OWNER, 0, id);
}

bool object_is_bundle(const struct object_name *name)
{
    return name->files_id == 0 && g_str_equal(name->child, BUNDLE_OWNER);
}

bool object_name_is_blob(const struct object_name *name)
{
    return name->files_id == BLOB_FILES_ID && sha256_is_valid(name->child);
}

struct object_text object_text_of(const struct object_name *name)
{
    struct object_text result;
    g_snprintf(result.text, sizeof result.text, "%s.%0*" PRIx64 ".%0*" PRIx64,
               file_name_of(name->child).text, FILES_ID_DIGITS, name->files_id, ID_DIGITS,
               name->id);
    return result;
}

uint64_t object_name_hash(const struct object_name *name)
{
    return hash_string(HASH_INIT, object_text_of(name).text);
}

/* Cuts ".NUMBER" off the end of `text`. */
static bool cut_number(char *text, uint64_t *number)
{
    char *dot = strrchr(text, '.');
    if (dot == NULL) return false;
    *dot = '\0';
    return g_ascii_string_to_unsigned(dot + 1, 16, 0, UINT64_MAX, number, NULL);
}

bool object_name_parse(const char *text, struct object_name *name)
{
    g_autofree char *file = g_strdup(text);
    uint64_t files_id = 0, id = 0;
    if (!cut_number(file, &id)) return false;
    if (!cut_number(file, &files_id)) return false;
    bool is_blob = files_id == BLOB_FILES_ID && sha256_is_valid(file);
    g_autofree char *child = is_blob ? g_strdup(file) : child_name_of_file(file);
    if (child == NULL) return false;
    *name = object_name_of(child, files_id, id);
    return strcmp(object_text_of(name).text, text) == 0;
}
