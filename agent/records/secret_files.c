#include "agent/records/secret_files.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/directory_files.h"
#include "lib/base/files/small_file.h"
#include "lib/base/message.h"
#include "lib/model/auth/secrets.h"
#include "lib/model/file_name.h"
#include "lib/model/manifest/replica.h"
#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define FOLDER "secrets"
/* Without a suffix, the temporary file of "web" would be the file of "web.new". */
#define SUFFIX ".secrets"

/* A file is a packed Assignment with only the epoch and the secrets. */
struct secret_files {
    char *directory;
    const struct secret_keys *keys;
    /* name → uint64_t, the epoch in its file; NULL: an earlier agent wrote it */
    GHashTable *epochs;
};

static char *path_of(const struct secret_files *files, const char *name)
{
    return g_strconcat(files->directory, "/", file_name_of(name).text, SUFFIX, NULL);
}

/* The child whose file this is, for g_free; or NULL. */
static char *name_of(const char *file)
{
    if (!g_str_has_suffix(file, SUFFIX)) return NULL;
    g_autofree char *stem = g_strndup(file, strlen(file) - strlen(SUFFIX));
    return child_name_of_file(stem);
}

static void track_file(const struct record *record, void *data)
{
    struct secret_files *files = data;
    g_hash_table_insert(files->epochs, g_strdup(record->name), NULL);
}

struct secret_files *secret_files_open(const char *data_dir, const struct secret_keys *keys,
                                       struct record_file *records)
{
    struct secret_files *files = g_new0(struct secret_files, 1);
    files->directory = g_build_filename(data_dir, FOLDER, NULL);
    files->keys = keys;
    files->epochs = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
    g_autoptr(GDir) directory = g_dir_open(files->directory, 0, NULL);
    EACH_FILE_NAME (file, directory) {
        g_autofree char *path = g_build_filename(files->directory, file, NULL);
        g_autofree char *name = name_of(file);
        if (name != NULL) record_file_find(records, name, track_file, files, NULL);
        if (name == NULL || !g_hash_table_contains(files->epochs, name)) unlink(path);
    }
    return files;
}

void secret_files_close(struct secret_files *files)
{
    if (files == NULL) return;
    g_hash_table_destroy(files->epochs);
    g_free(files->directory);
    g_free(files);
}

static bool write_file(struct secret_files *files, Brood__ChildSpec *spec, uint64_t epoch,
                       GError **error)
{
    Brood__ChildSpec secrets = BROOD__CHILD_SPEC__INIT;
    Brood__Assignment content = BROOD__ASSIGNMENT__INIT;
    secret_keys_seal(files->keys, spec);
    MESSAGE_BORROW(&secrets, secrets, spec);
    content.spec = &secrets;
    MESSAGE_SET(&content, epoch, epoch);
    size_t size;
    g_autofree uint8_t *bytes = message_pack(&content.base, &size);
    g_autofree char *path = path_of(files, spec->name);
    if (mkdir(files->directory, 0700) != 0 && errno != EEXIST)
        return fail_errno(error, "create directory", files->directory);
    if (!small_file_replace(path, bytes, size, error)) return false;
    g_hash_table_insert(files->epochs, g_strdup(spec->name), g_memdup2(&epoch, sizeof epoch));
    return true;
}

bool secret_files_put(struct secret_files *files, Brood__Assignment *assignment, GError **error)
{
    Brood__ChildSpec *spec = assignment->spec;
    const uint64_t *epoch = g_hash_table_lookup(files->epochs, spec->name);
    /* Secrets do not change within an epoch. */
    bool is_written = epoch != NULL && *epoch == assignment->epoch;
    bool kept = true;
    if (!is_written && secrets_find_missing(spec) == NULL)
        kept = write_file(files, spec, assignment->epoch, error);
    secrets_drop_values(spec);
    return kept;
}

/* With the values that `keys` open. For message_free; NULL if it is missing or damaged. */
static Brood__Assignment *read_file(const char *path, const struct secret_keys *keys)
{
    g_autofree char *bytes = NULL;
    gsize size;
    if (!g_file_get_contents(path, &bytes, &size, NULL)) return NULL;
    message_autofree Brood__Assignment *content =
        brood__assignment__unpack(NULL, size, (const uint8_t *)bytes);
    if (content == NULL || content->spec == NULL) return NULL;
    secret_keys_open(keys, content->spec);
    return g_steal_pointer(&content);
}

void secret_files_get(const struct secret_files *files, Brood__Assignment *assignment)
{
    g_autofree char *path = path_of(files, assignment->spec->name);
    message_autofree Brood__Assignment *content = read_file(path, files->keys);
    if (content != NULL && content->epoch == assignment->epoch)
        secrets_swap(assignment->spec, content->spec);
}

bool secret_files_remove(struct secret_files *files, const char *name, GError **error)
{
    if (!g_hash_table_contains(files->epochs, name)) return true;
    g_autofree char *path = path_of(files, name);
    if (unlink(path) != 0 && errno != ENOENT) return fail_errno(error, "remove", path);
    g_hash_table_remove(files->epochs, name);
    return true;
}

char *secret_files_find_unreadable(const char *data_dir, const struct secret_keys *keys)
{
    g_autofree char *folder = g_build_filename(data_dir, FOLDER, NULL);
    g_autoptr(GDir) directory = g_dir_open(folder, 0, NULL);
    EACH_FILE_NAME (file, directory) {
        g_autofree char *name = name_of(file);
        if (name == NULL) continue;
        g_autofree char *path = g_build_filename(folder, file, NULL);
        message_autofree Brood__Assignment *content = read_file(path, keys);
        if (content != NULL && secrets_find_missing(content->spec) != NULL)
            return g_steal_pointer(&name);
    }
    return NULL;
}
