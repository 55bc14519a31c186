#include "controlplane/server/backup_objects.h"
#include "controlplane/objects/object_cipher.h"
#include "controlplane/objects/object_disk.h"
#include "lib/base/each.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/directory_files.h"
#include "lib/base/files/new_file.h"

#include "lib/base/files/autoclose.h"
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define PIECE_BYTES ((size_t)512 * 1024)
#define SUM_DIGITS 64
#define LIST_SUFFIX ".sha256"

/* There can be millions, so objects are known by object_name_hash. */
struct object_sum {
    uint64_t hash;
    char sum[SUM_DIGITS + 1];
};

struct backup_objects {
    char *folder, *list_name;
    struct snapshot_file_contents snapshot;
    GHashTable *sums; /* a set of struct object_sum */

    /* During one operation: */
    const struct backup_source *source;
    GHashTable *earlier_sums;
    struct new_file *list;
    const char *object_key;
    const char *store; /* the directory of objects that is being restored */
    GError *failure;   /* the first that concerns a needed file, except for a lost object */
    GError *loss;      /* the first lost object */
    size_t lacking;    /* needed files */
    bool has_given_up; /* on downloading objects, since each attempt might wait for a timeout */
    bool lacks_only_lost;
};

/* ------------------------------------------------------------------ checksums of objects */

static GHashTable *sums_new(void)
{
    return g_hash_table_new_full(g_int64_hash, g_int64_equal, g_free, NULL);
}

static void add_sum(GHashTable *sums, const struct object_name *name, const char *sum)
{
    struct object_sum *entry = g_new(struct object_sum, 1);
    entry->hash = object_name_hash(name);
    g_strlcpy(entry->sum, sum, sizeof entry->sum);
    g_hash_table_add(sums, entry);
}

static const char *find_sum(GHashTable *sums, const struct object_name *name)
{
    const struct object_sum *entry = g_hash_table_lookup(sums, &(uint64_t){object_name_hash(name)});
    return entry != NULL ? entry->sum : NULL;
}

/* A line that is damaged makes its object count as missing. */
static void read_list(GHashTable *sums, const char *path)
{
    FILE *file = fopen(path, "re");
    if (file == NULL) return;
    char line[SUM_DIGITS + 2 + sizeof(struct object_text) + 1];
    while (fgets(line, sizeof line, file) != NULL) {
        struct object_name name;
        if (strlen(g_strchomp(line)) < SUM_DIGITS + 2) continue;
        line[SUM_DIGITS] = '\0';
        if (object_name_parse(line + SUM_DIGITS + 2, &name)) add_sum(sums, &name, line);
    }
    fclose(file);
}

/* Another cluster may have given the same names to other objects. */
static GHashTable *read_lists(const char *folder, const Brood__SnapshotDescription *snapshot)
{
    GHashTable *sums = sums_new();
    g_autofree char *prefix = g_strdup_printf("%s-", snapshot->cluster_id ?: "");
    g_autoptr(GDir) directory = folder != NULL ? g_dir_open(folder, 0, NULL) : NULL;
    EACH_FILE_NAME (name, directory) {
        if (!g_str_has_prefix(name, prefix) || !g_str_has_suffix(name, LIST_SUFFIX)) continue;
        g_autofree char *path = g_build_filename(folder, name, NULL);
        read_list(sums, path);
    }
    return sums;
}

struct backup_objects *backup_objects_open(const char *path,
                                           const struct snapshot_file_contents *snapshot)
{
    const Brood__SnapshotDescription *description = snapshot->description;
    struct backup_objects *backup = g_new0(struct backup_objects, 1);
    backup->folder = g_strconcat(path, BACKUP_OBJECTS_SUFFIX, NULL);
    backup->list_name =
        g_strdelimit(g_strdup_printf("%s-%" PRIu64 LIST_SUFFIX, description->cluster_id ?: "",
                                     description->index),
                     "/", '_');
    backup->snapshot = *snapshot;
    backup->sums = read_lists(backup->folder, description);
    return backup;
}

void backup_objects_close(struct backup_objects *backup)
{
    if (backup == NULL) return;
    g_hash_table_unref(backup->sums);
    g_free(backup->list_name);
    g_free(backup->folder);
    g_free(backup);
}

const char *backup_objects_folder(const struct backup_objects *backup)
{
    return backup->folder;
}

/* ------------------------------------------------------------------ one file */

struct item {
    const struct object_name *name;
    const char *sum; /* NULL: it is not known */
};

static char *item_path(const char *folder, const struct item *item)
{
    return g_build_filename(folder, object_text_of(item->name).text, NULL);
}

static bool has_sum(struct summed_file *file, const struct item *item, GError **error)
{
    if (item->sum == NULL || strcmp(summed_file_sum(file), item->sum) == 0) return true;
    return error_set(error, ERROR_INVALID, "object %s is damaged: checksum mismatch",
                     object_text_of(item->name).text);
}

static bool is_listed(const struct item *item, GError **error)
{
    if (item->sum != NULL) return true;
    return error_set(error, ERROR_NOT_FOUND, "object %s is missing",
                     object_text_of(item->name).text);
}

static bool is_intact(const char *folder, const struct item *item, GError **error)
{
    if (!is_listed(item, error)) return false;
    g_autofree char *path = item_path(folder, item);
    struct summed_file *file = summed_file_open(path, O_RDONLY, error);
    if (file == NULL) return false;
    bool intact = has_sum(file, item, error);
    summed_file_close(file);
    return intact;
}

static bool read_item(const struct backup_objects *backup, const struct item *item,
                      struct summed_file *to, GError **error)
{
    const struct backup_source *source = backup->source;
    if (source->read != NULL) return source->read(item->name, to, source->data, error);
    g_autofree char *path = item_path(backup->folder, item);
    g_autofree char *piece = g_malloc(PIECE_BYTES);
    autoclose int from = open(path, O_RDONLY | O_CLOEXEC);
    if (from < 0) return fail_errno(error, "open", path);
    for (;;) {
        ssize_t size = read(from, piece, PIECE_BYTES);
        if (size == 0) return true;
        if (size < 0) return fail_errno(error, "read", path);
        if (!summed_file_append(to, piece, (size_t)size, error)) return false;
    }
}

/* The file gets its name once it is verified and durable. Returns its checksum, for g_free; or
 * NULL. */
static char *copy_item(const struct backup_objects *backup, const char *folder,
                       const struct item *item, GError **error)
{
    g_autofree char *path = item_path(folder, item);
    g_autofree char *part = g_strdup_printf("%s/" NEW_FILE_MARK "%08x", folder, g_random_int());
    struct summed_file *file = summed_file_open(part, O_RDWR | O_CREAT | O_EXCL, error);
    if (file == NULL) return NULL;
    bool good = read_item(backup, item, file, error);
    if (good) good = has_sum(file, item, error);
    if (good) good = summed_file_sync(file, error);
    if (good && rename(part, path) != 0) good = fail_errno(error, "create", path);
    char *sum = good ? g_strdup(summed_file_sum(file)) : NULL;
    summed_file_close(file);
    if (!good) unlink(part);
    return sum;
}

/* Without the check, one damaged file would be passed on to every later backup. */
static bool link_item(const char *folder, const struct item *item, const char *earlier)
{
    if (earlier == NULL || !is_intact(earlier, item, NULL)) return false;
    g_autofree char *from = item_path(earlier, item);
    g_autofree char *to = item_path(folder, item);
    return link(from, to) == 0;
}

static bool make_folder(const char *folder, GError **error)
{
    if (mkdir(folder, 0700) == 0 || errno == EEXIST) return true;
    return fail_errno(error, "create", folder);
}

/* ------------------------------------------------------------------ all files */

/* Takes ownership of `error`, which may be NULL. */
static void record_failure(struct backup_objects *backup, GError **first, GError *error)
{
    if (error == NULL) return;
    backup->lacking++;
    if (*first == NULL) *first = error;
    else g_error_free(error);
}

static bool finish(struct backup_objects *backup, GError **error)
{
    g_autoptr(GError) failure = g_steal_pointer(&backup->failure);
    g_autoptr(GError) loss = g_steal_pointer(&backup->loss);
    size_t lacking = backup->lacking;
    backup->lacking = 0;
    backup->lacks_only_lost = failure == NULL;
    const GError *first = failure != NULL ? failure : loss;
    if (first == NULL) return true;
    if (lacking == 1) return error_set(error, first->code, "%s", first->message);
    return error_set(error, first->code, "%s (and %zu more)", first->message, lacking - 1);
}

bool backup_objects_lacks_only_lost(const struct backup_objects *backup)
{
    return backup->lacks_only_lost;
}

struct object_walk {
    void (*visit)(struct backup_objects *backup, const struct object_name *name, GError **error);
    struct backup_objects *backup;
};

static void visit_object(const char *child, uint64_t files_id, uint64_t id, void *data)
{
    const struct object_walk *walk = data;
    const struct object_name name = object_name_of(child, files_id, id);
    struct backup_objects *backup = walk->backup;
    GError *error = NULL;
    walk->visit(backup, &name, &error);
    if (object_name_is_blob(&name)) g_prefix_error(&error, "blob %.12s: ", child);
    else g_prefix_error(&error, "the files of '%s': ", child);
    bool is_lost = error_is(error, ERROR_DAMAGED);
    record_failure(backup, is_lost ? &backup->loss : &backup->failure, error);
}

/* An ERROR_DAMAGED of `visit` counts as a lost object. */
static void each_object(struct backup_objects *backup,
                        void (*visit)(struct backup_objects *, const struct object_name *,
                                      GError **))
{
    snapshot_file_each_object(&backup->snapshot, visit_object,
                              &(struct object_walk){visit, backup});
}

/* ----------------------------------------------------------------- writing */

/* Returns the object's checksum, for g_free; or NULL. */
static char *obtain_object(struct backup_objects *backup, const struct object_name *name,
                           GError **error)
{
    struct item item = {name, find_sum(backup->sums, name)};
    if (is_intact(backup->folder, &item, NULL)) return g_strdup(item.sum);
    item.sum = find_sum(backup->earlier_sums, name);
    if (link_item(backup->folder, &item, backup->source->earlier)) return g_strdup(item.sum);
    if (backup->has_given_up) {
        error_set(error, ERROR_FAILED, "object %s was skipped", object_text_of(name).text);
        return NULL;
    }
    item.sum = NULL;
    g_autoptr(GError) cause = NULL;
    char *sum = copy_item(backup, backup->folder, &item, &cause);
    if (sum != NULL) return sum;
    bool is_lost = error_is(cause, ERROR_NOT_FOUND) || error_is(cause, ERROR_DAMAGED);
    backup->has_given_up = !is_lost;
    error_set(error, is_lost ? ERROR_DAMAGED : ERROR_FAILED, "%s", cause->message);
    return NULL;
}

static void write_object(struct backup_objects *backup, const struct object_name *name,
                         GError **error)
{
    const struct backup_source *source = backup->source;
    if (source->may_continue != NULL && !source->may_continue(source->data, error)) return;
    if (backup->list == NULL) {
        g_autofree char *path = g_build_filename(backup->folder, backup->list_name, NULL);
        if (make_folder(backup->folder, error)) backup->list = new_file_open(path, error);
        if (backup->list == NULL) return;
    }
    g_autofree char *sum = obtain_object(backup, name, error);
    if (sum == NULL) return;
    g_autofree char *line = g_strconcat(sum, "  ", object_text_of(name).text, "\n", NULL);
    new_file_write(backup->list, line, strlen(line), error);
}

bool backup_objects_write(struct backup_objects *backup, const struct backup_source *source,
                          GError **error)
{
    g_autoptr(GHashTable) earlier_sums = read_lists(source->earlier, backup->snapshot.description);
    backup->source = source;
    backup->earlier_sums = earlier_sums;
    backup->has_given_up = false;
    each_object(backup, write_object);
    GError *failure = NULL;
    if (backup->list != NULL) new_file_keep(g_steal_pointer(&backup->list), &failure);
    record_failure(backup, &backup->failure, failure);
    return finish(backup, error);
}

/* ------------------------------------------------------------------ verifying and restoring */

static void verify_object(struct backup_objects *backup, const struct object_name *name,
                          GError **error)
{
    is_intact(backup->folder, &(struct item){name, find_sum(backup->sums, name)}, error);
}

bool backup_objects_verify(struct backup_objects *backup, GError **error)
{
    each_object(backup, verify_object);
    return finish(backup, error);
}

static void read_to_end(struct object_reader *reader, GError **error)
{
    g_autofree char *piece = g_malloc(PIECE_BYTES);
    uint64_t offset = 0;
    for (ssize_t size; (size = object_reader_read(reader, piece, PIECE_BYTES, offset, error)) > 0;)
        offset += (uint64_t)size;
}

static void decrypt_object(struct backup_objects *backup, const struct object_name *name,
                           GError **error)
{
    g_autofree char *path = g_build_filename(backup->folder, object_text_of(name).text, NULL);
    autoclose int file = open(path, O_RDONLY | O_CLOEXEC);
    if (file < 0) {
        fail_errno(error, "open", path);
        return;
    }
    struct object_reader *reader = object_reader_open(file, backup->object_key, name, error);
    if (reader != NULL) read_to_end(reader, error);
    object_reader_close(reader);
}

bool backup_objects_decrypt(struct backup_objects *backup, const char *object_key, GError **error)
{
    backup->object_key = object_key;
    each_object(backup, decrypt_object);
    return finish(backup, error);
}

static void restore_object(struct backup_objects *backup, const struct object_name *name,
                           GError **error)
{
    const struct item item = {name, find_sum(backup->sums, name)};
    if (!is_listed(&item, error)) return;
    g_autofree char *folder = object_disk_subdirectory(backup->store, name);
    if (!make_folder(backup->store, error)) return;
    if (!make_folder(folder, error)) return;
    g_free(copy_item(backup, folder, &item, error));
}

/* The caller syncs the data directory when it writes the log. */
static bool sync_store(const char *store, GError **error)
{
    g_autoptr(GDir) directory = g_dir_open(store, 0, NULL);
    if (directory == NULL) return true;
    EACH_FILE_NAME (name, directory) {
        g_autofree char *path = g_build_filename(store, name, NULL);
        if (!new_file_sync_folder(path, error)) return false;
    }
    return new_file_sync_folder(store, error);
}

bool backup_objects_restore(struct backup_objects *backup, const char *data_dir,
                            const struct backup_source *source, GError **error)
{
    g_autofree char *object_store = g_build_filename(data_dir, OBJECT_DISK_FOLDER, NULL);
    backup->source = source;
    backup->store = object_store;
    each_object(backup, restore_object);
    GError *failure = NULL;
    sync_store(object_store, &failure);
    record_failure(backup, &backup->failure, failure);
    return finish(backup, error);
}

/* ------------------------------------------------------------------ trimming */

static bool is_unwanted(const struct backup_objects *backup, GHashTable *wanted, const char *name)
{
    struct object_name object;
    if (object_name_parse(name, &object)) return find_sum(wanted, &object) == NULL;
    if (g_str_has_suffix(name, LIST_SUFFIX)) return strcmp(name, backup->list_name) != 0;
    return strstr(name, NEW_FILE_MARK) != NULL;
}

static void add_wanted(const char *child, uint64_t files_id, uint64_t id, void *wanted)
{
    const struct object_name name = object_name_of(child, files_id, id);
    add_sum(wanted, &name, "");
}

void backup_objects_trim(struct backup_objects *backup)
{
    g_autoptr(GHashTable) wanted = sums_new();
    snapshot_file_each_object(&backup->snapshot, add_wanted, wanted);
    g_autoptr(GDir) directory = g_dir_open(backup->folder, 0, NULL);
    EACH_FILE_NAME (name, directory) {
        g_autofree char *path = g_build_filename(backup->folder, name, NULL);
        if (is_unwanted(backup, wanted, name)) unlink(path);
    }
}
