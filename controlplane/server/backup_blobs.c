#include "controlplane/server/backup_blobs.h"
#include "controlplane/objects/object_cipher.h"
#include "controlplane/objects/object_disk.h"
#include "lib/base/each.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/directory_files.h"
#include "lib/base/files/new_file.h"
#include "lib/model/spec/artifact.h"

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

/* There can be millions, so objects are known by their ids, which are unique within a cluster. */
struct object_sum {
    uint64_t id;
    char sum[SUM_DIGITS + 1];
};

struct backup_blobs {
    char *folder, *list_name;
    struct snapshot_file_contents snapshot;
    GHashTable *sums; /* a set of struct object_sum */

    /* During one operation: */
    const struct blob_source *source;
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

static void add_sum(GHashTable *sums, uint64_t id, const char *sum)
{
    struct object_sum *entry = g_new(struct object_sum, 1);
    entry->id = id;
    g_strlcpy(entry->sum, sum, sizeof entry->sum);
    g_hash_table_add(sums, entry);
}

static const char *find_sum(GHashTable *sums, uint64_t id)
{
    const struct object_sum *entry = g_hash_table_lookup(sums, &id);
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
        if (object_name_parse(line + SUM_DIGITS + 2, &name)) add_sum(sums, name.id, line);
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

struct backup_blobs *backup_blobs_open(const char *path,
                                       const struct snapshot_file_contents *snapshot)
{
    const Brood__SnapshotDescription *description = snapshot->description;
    struct backup_blobs *blobs = g_new0(struct backup_blobs, 1);
    blobs->folder = g_strconcat(path, BACKUP_BLOBS_SUFFIX, NULL);
    blobs->list_name =
        g_strdelimit(g_strdup_printf("%s-%" PRIu64 LIST_SUFFIX, description->cluster_id ?: "",
                                     description->index),
                     "/", '_');
    blobs->snapshot = *snapshot;
    blobs->sums = read_lists(blobs->folder, description);
    return blobs;
}

void backup_blobs_close(struct backup_blobs *blobs)
{
    if (blobs == NULL) return;
    g_hash_table_unref(blobs->sums);
    g_free(blobs->list_name);
    g_free(blobs->folder);
    g_free(blobs);
}

const char *backup_blobs_folder(const struct backup_blobs *blobs)
{
    return blobs->folder;
}

/* ------------------------------------------------------------------ one file */

/* A blob or an object. */
struct item {
    const char *name;                 /* of its file */
    const char *sum;                  /* NULL: any content is right */
    const struct object_name *object; /* set if it must be downloaded as an object */
};

static bool has_sum(struct summed_file *file, const struct item *item, GError **error)
{
    if (item->sum == NULL || strcmp(summed_file_sum(file), item->sum) == 0) return true;
    return error_set(error, ERROR_INVALID, "%s %s is damaged: checksum mismatch",
                     sha256_is_valid(item->name) ? "blob" : "object", item->name);
}

static bool is_intact(const char *folder, const struct item *item, GError **error)
{
    if (item->sum == NULL)
        return error_set(error, ERROR_NOT_FOUND, "object %s is missing", item->name);
    g_autofree char *path = g_build_filename(folder, item->name, NULL);
    struct summed_file *file = summed_file_open(path, O_RDONLY, error);
    if (file == NULL) return false;
    bool intact = has_sum(file, item, error);
    summed_file_close(file);
    return intact;
}

static bool may_continue(const struct blob_source *source, GError **error)
{
    if (source->may_continue == NULL) return true;
    return source->may_continue(source->data, error);
}

static bool read_item(const struct blob_source *source, const struct item *item,
                      struct summed_file *to, GError **error)
{
    if (item->object != NULL) return source->download_object(item->object, to, source->data, error);
    if (source->download != NULL) return source->download(item->name, to, source->data, error);
    g_autofree char *path = g_build_filename(source->folder, item->name, NULL);
    g_autofree char *piece = g_malloc(PIECE_BYTES);
    autoclose int from = open(path, O_RDONLY | O_CLOEXEC);
    if (from < 0) return fail_errno(error, "open", path);
    for (;;) {
        ssize_t size = read(from, piece, PIECE_BYTES);
        if (size == 0) return true;
        if (size < 0) return fail_errno(error, "read", path);
        if (!may_continue(source, error)) return false;
        if (!summed_file_append(to, piece, (size_t)size, error)) return false;
    }
}

/* The file gets its name once it is verified and durable. Returns its checksum, for g_free; or
 * NULL. */
static char *copy_item(const char *folder, const struct item *item,
                       const struct blob_source *source, GError **error)
{
    g_autofree char *path = g_build_filename(folder, item->name, NULL);
    g_autofree char *part = g_strdup_printf("%s/" NEW_FILE_MARK "%08x", folder, g_random_int());
    struct summed_file *file = summed_file_open(part, O_RDWR | O_CREAT | O_EXCL, error);
    if (file == NULL) return NULL;
    bool good = read_item(source, item, file, error);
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
    g_autofree char *from = g_build_filename(earlier, item->name, NULL);
    g_autofree char *to = g_build_filename(folder, item->name, NULL);
    return link(from, to) == 0;
}

static bool make_folder(const char *folder, GError **error)
{
    if (mkdir(folder, 0700) == 0 || errno == EEXIST) return true;
    return fail_errno(error, "create", folder);
}

/* ------------------------------------------------------------------ all files */

/* Takes ownership of `error`, which may be NULL. */
static void record_failure(struct backup_blobs *blobs, GError **first, GError *error)
{
    if (error == NULL) return;
    blobs->lacking++;
    if (*first == NULL) *first = error;
    else g_error_free(error);
}

static bool finish(struct backup_blobs *blobs, GError **error)
{
    g_autoptr(GError) failure = g_steal_pointer(&blobs->failure);
    g_autoptr(GError) loss = g_steal_pointer(&blobs->loss);
    size_t lacking = blobs->lacking;
    blobs->lacking = 0;
    blobs->lacks_only_lost = failure == NULL;
    const GError *first = failure != NULL ? failure : loss;
    if (first == NULL) return true;
    if (lacking == 1) return error_set(error, first->code, "%s", first->message);
    return error_set(error, first->code, "%s (and %zu more)", first->message, lacking - 1);
}

bool backup_blobs_lacks_only_lost(const struct backup_blobs *blobs)
{
    return blobs->lacks_only_lost;
}

struct object_walk {
    void (*visit)(struct backup_blobs *blobs, const struct object_name *name, GError **error);
    struct backup_blobs *blobs;
};

static void visit_object(const struct object_walk *walk, const struct object_name *name)
{
    struct backup_blobs *blobs = walk->blobs;
    GError *error = NULL;
    walk->visit(blobs, name, &error);
    g_prefix_error(&error, "the files of '%s': ", name->child);
    bool is_lost = error_is(error, ERROR_DAMAGED);
    record_failure(blobs, is_lost ? &blobs->loss : &blobs->failure, error);
}

static void visit_files(const char *child, const struct saved_files *files, void *walk)
{
    g_autoptr(GArray) chain = saved_files_chain(files, saved_files_newest(files).content_id);
    EACH_ELEMENT (const Brood__ChainLink, link, chain) {
        const struct object_name name = object_name_of(child, saved_files_id(files), link->object_id);
        visit_object(walk, &name);
    }
}

/* An ERROR_DAMAGED of `visit` counts as a lost object. */
static void each_object(struct backup_blobs *blobs,
                        void (*visit)(struct backup_blobs *, const struct object_name *, GError **))
{
    snapshot_file_each_files(&blobs->snapshot, visit_files, &(struct object_walk){visit, blobs});
}

static bool copy_blob(const char *folder, const char *sum, const struct blob_source *source,
                      GError **error)
{
    const struct item item = {sum, sum, NULL};
    if (!may_continue(source, error)) return false;
    if (is_intact(folder, &item, NULL)) return true;
    if (link_item(folder, &item, source->earlier)) return true;
    g_autofree char *copied = copy_item(folder, &item, source, error);
    return copied != NULL;
}

static void copy_blobs(struct backup_blobs *blobs, const char *folder)
{
    const struct blob_source *source = blobs->source;
    const Brood__SnapshotDescription *snapshot = blobs->snapshot.description;
    GError *error = NULL;
    if (snapshot->n_blobs == 0) return;
    if (make_folder(folder, &error)) {
        EACH_REPEATED (const Brood__Blob, blob, snapshot, blobs) {
            g_autoptr(GError) cause = NULL;
            if (copy_blob(folder, blob->sha256, source, &cause)) continue;
            if (blob->used) record_failure(blobs, &blobs->failure, g_steal_pointer(&cause));
            else if (source->skipped != NULL) source->skipped(blob->sha256, cause->message);
        }
        new_file_sync_folder(folder, &error);
    }
    record_failure(blobs, &blobs->failure, error);
}

/* ----------------------------------------------------------------- writing */

/* Returns the object's checksum, for g_free; or NULL. */
static char *obtain_object(struct backup_blobs *blobs, const struct object_name *name,
                           GError **error)
{
    const struct object_text text = object_text_of(name);
    struct item item = {text.text, find_sum(blobs->sums, name->id), name};
    if (is_intact(blobs->folder, &item, NULL)) return g_strdup(item.sum);
    item.sum = find_sum(blobs->earlier_sums, name->id);
    if (link_item(blobs->folder, &item, blobs->source->earlier)) return g_strdup(item.sum);
    if (blobs->has_given_up) {
        error_set(error, ERROR_FAILED, "object %s was skipped", text.text);
        return NULL;
    }
    item.sum = NULL;
    g_autoptr(GError) cause = NULL;
    char *sum = copy_item(blobs->folder, &item, blobs->source, &cause);
    if (sum != NULL) return sum;
    bool is_lost = error_is(cause, ERROR_NOT_FOUND) || error_is(cause, ERROR_DAMAGED);
    blobs->has_given_up = !is_lost;
    error_set(error, is_lost ? ERROR_DAMAGED : ERROR_FAILED, "%s", cause->message);
    return NULL;
}

static void write_object(struct backup_blobs *blobs, const struct object_name *name, GError **error)
{
    if (!may_continue(blobs->source, error)) return;
    if (blobs->list == NULL) {
        g_autofree char *path = g_build_filename(blobs->folder, blobs->list_name, NULL);
        if (make_folder(blobs->folder, error)) blobs->list = new_file_open(path, error);
        if (blobs->list == NULL) return;
    }
    g_autofree char *sum = obtain_object(blobs, name, error);
    if (sum == NULL) return;
    g_autofree char *line = g_strconcat(sum, "  ", object_text_of(name).text, "\n", NULL);
    new_file_write(blobs->list, line, strlen(line), error);
}

bool backup_blobs_write(struct backup_blobs *blobs, const struct blob_source *source,
                        GError **error)
{
    g_autoptr(GHashTable) earlier_sums = read_lists(source->earlier, blobs->snapshot.description);
    blobs->source = source;
    blobs->earlier_sums = earlier_sums;
    blobs->has_given_up = false;
    each_object(blobs, write_object); /* first, because the cluster keeps them only for a while */
    GError *failure = NULL;
    if (blobs->list != NULL) new_file_keep(g_steal_pointer(&blobs->list), &failure);
    record_failure(blobs, &blobs->failure, failure);
    copy_blobs(blobs, blobs->folder);
    return finish(blobs, error);
}

/* ------------------------------------------------------------------ verifying and restoring */

static void verify_object(struct backup_blobs *blobs, const struct object_name *name,
                          GError **error)
{
    const struct object_text text = object_text_of(name);
    is_intact(blobs->folder, &(struct item){text.text, find_sum(blobs->sums, name->id), NULL},
              error);
}

bool backup_blobs_verify(struct backup_blobs *blobs, GError **error)
{
    const Brood__SnapshotDescription *snapshot = blobs->snapshot.description;
    for (size_t i = 0; i < snapshot->n_blobs; i++) {
        const char *sum = snapshot->blobs[i]->sha256;
        GError *failure = NULL;
        if (snapshot->blobs[i]->used)
            is_intact(blobs->folder, &(struct item){sum, sum, NULL}, &failure);
        record_failure(blobs, &blobs->failure, failure);
    }
    each_object(blobs, verify_object);
    return finish(blobs, error);
}

static void read_to_end(struct object_reader *reader, GError **error)
{
    g_autofree char *piece = g_malloc(PIECE_BYTES);
    uint64_t offset = 0;
    for (ssize_t size; (size = object_reader_read(reader, piece, PIECE_BYTES, offset, error)) > 0;)
        offset += (uint64_t)size;
}

static void decrypt_object(struct backup_blobs *blobs, const struct object_name *name,
                           GError **error)
{
    g_autofree char *path = g_build_filename(blobs->folder, object_text_of(name).text, NULL);
    autoclose int file = open(path, O_RDONLY | O_CLOEXEC);
    if (file < 0) {
        fail_errno(error, "open", path);
        return;
    }
    struct object_reader *reader = object_reader_open(file, blobs->object_key, name, error);
    if (reader != NULL) read_to_end(reader, error);
    object_reader_close(reader);
}

bool backup_blobs_decrypt(struct backup_blobs *blobs, const char *object_key, GError **error)
{
    blobs->object_key = object_key;
    each_object(blobs, decrypt_object);
    return finish(blobs, error);
}

static void restore_object(struct backup_blobs *blobs, const struct object_name *name,
                           GError **error)
{
    const struct object_text text = object_text_of(name);
    const struct item item = {text.text, find_sum(blobs->sums, name->id), NULL};
    if (item.sum == NULL) {
        error_set(error, ERROR_NOT_FOUND, "object %s is missing", item.name);
        return;
    }
    g_autofree char *folder = object_disk_subdirectory(blobs->store, name);
    if (!make_folder(blobs->store, error)) return;
    if (!make_folder(folder, error)) return;
    g_free(copy_item(folder, &item, blobs->source, error));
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

bool backup_blobs_restore(struct backup_blobs *blobs, const char *data_dir,
                          const struct blob_source *source, GError **error)
{
    g_autofree char *blob_store = g_build_filename(data_dir, "blobs", NULL);
    g_autofree char *object_store = g_build_filename(data_dir, OBJECT_DISK_FOLDER, NULL);
    blobs->source = source;
    blobs->store = object_store;
    copy_blobs(blobs, blob_store);
    each_object(blobs, restore_object);
    GError *failure = NULL;
    sync_store(object_store, &failure);
    record_failure(blobs, &blobs->failure, failure);
    return finish(blobs, error);
}

/* ------------------------------------------------------------------ trimming */

static bool is_unwanted(const struct backup_blobs *blobs, GHashTable *wanted, const char *name)
{
    const Brood__SnapshotDescription *snapshot = blobs->snapshot.description;
    struct object_name object;
    if (object_name_parse(name, &object)) return find_sum(wanted, object.id) == NULL;
    if (g_str_has_suffix(name, LIST_SUFFIX)) return strcmp(name, blobs->list_name) != 0;
    for (size_t i = 0; i < snapshot->n_blobs; i++)
        if (strcmp(snapshot->blobs[i]->sha256, name) == 0) return false;
    return sha256_is_valid(name) || strstr(name, NEW_FILE_MARK) != NULL;
}

static void add_wanted(const char *child G_GNUC_UNUSED, const struct saved_files *files,
                       void *wanted)
{
    g_autoptr(GArray) chain = saved_files_chain(files, saved_files_newest(files).content_id);
    EACH_ELEMENT (const Brood__ChainLink, link, chain)
        add_sum(wanted, link->object_id, "");
}

void backup_blobs_trim(struct backup_blobs *blobs)
{
    g_autoptr(GHashTable) wanted = sums_new();
    snapshot_file_each_files(&blobs->snapshot, add_wanted, wanted);
    g_autoptr(GDir) directory = g_dir_open(blobs->folder, 0, NULL);
    EACH_FILE_NAME (name, directory) {
        g_autofree char *path = g_build_filename(blobs->folder, name, NULL);
        if (is_unwanted(blobs, wanted, name)) unlink(path);
    }
}
