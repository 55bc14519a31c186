#include "agent/records/store.h"
#include "agent/records/decide/end_mark.h"
#include "agent/records/record_file.h"
#include "agent/records/secret_files.h"
#include "lib/base/clock.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/directory_files.h"
#include "lib/base/files/folder.h"
#include "lib/base/files/small_file.h"
#include "lib/base/message.h"
#include "lib/base/threads/job_pool.h"
#include "lib/base/threads/waits.h"
#include "lib/model/auth/secrets.h"
#include "lib/model/file_name.h"
#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

/* A buffered write takes under a millisecond; the kernel's throttling adds tenths of a second. */
#define WRITE_TIMEOUT_MS 1000

#define MANY_US (100 * G_TIME_SPAN_MILLISECOND) /* far below the disk thread's timeout */

#define CLEANUPS "cleanups"
#define CLEANUP_SUFFIX ".owed" /* or the temporary file of "web" would be the file of "web.new" */

/* One change on the disk. */
struct write {
    enum {
        WRITE_FILE,
        WRITE_RECORD,
        WRITE_RECORDS,
        WRITE_END,
        WRITE_GONE,
        WRITE_CLEANUP,
        WRITE_UNLINK
    } kind;
    const char *name; /* of the file or the record */
    const void *bytes;
    size_t size;
    uint64_t epoch; /* WRITE_END: which one has ended, and how */
    uint32_t mark;
    GPtrArray *records; /* WRITE_RECORDS, and how many of them are done */
    size_t done;
};

struct store {
    char *directory;
    struct job_pool *disk; /* does all writes, so that a stalled disk cannot stall the loop */
    struct record_file *records;
    struct secret_files *secrets;
    const struct secret_keys *keys;
    struct identity identity;
    pid_t warden;
    char *pid_file; /* NULL: not claimed yet */
    /* Owned by the disk thread while it is busy. A write may outlive its caller, so it points to
     * copies. */
    struct write write;
    char *name;
    void *bytes;
    GError *error;
};

/* The children, the lease and the copies of another agent must not be adopted. */
static bool remove_foreign(const char *directory, GError **error)
{
    static const char *const names[] = {"children.records", "lease"};
    for (size_t i = 0; i < G_N_ELEMENTS(names); i++) {
        g_autofree char *path = g_build_filename(directory, names[i], NULL);
        if (unlink(path) != 0 && errno != ENOENT) return fail_errno(error, "remove", path);
    }
    g_autofree char *cleanups = g_build_filename(directory, CLEANUPS, NULL);
    g_autofree char *copies = g_build_filename(directory, COPIES_DIRECTORY, NULL);
    if (!folder_remove(cleanups, error)) return false;
    return folder_remove(copies, error);
}

static bool open_identity(struct store *store, GError **error)
{
    struct identity *identity = &store->identity;
    if (!identity_open(identity, store->directory, error)) return false;
    if (!identity->is_new) return true;
    if (!remove_foreign(store->directory, error)) return false;
    return identity_settle(identity, store->directory, error);
}

struct store *store_open(const char *directory, const struct secret_keys *keys, GError **error)
{
    if (g_mkdir_with_parents(directory, 0711) != 0) {
        fail_errno(error, "create directory", directory);
        return NULL;
    }
    struct store *store = g_new0(struct store, 1);
    store->directory = g_strdup(directory);
    store->keys = keys;
    store->warden = getppid();
    g_autofree char *records = g_build_filename(directory, "children.records", NULL);
    if (open_identity(store, error)) store->records = record_file_open(records, error);
    if (store->records == NULL) {
        store_close(store);
        return NULL;
    }
    store->secrets = secret_files_open(directory, keys, store->records);
    store->disk = job_pool_open(NULL, JOB_POOL_DEDICATED);
    return store;
}

static void clear_write(struct store *store)
{
    g_clear_pointer(&store->name, g_free);
    g_clear_pointer(&store->bytes, g_free);
    g_clear_pointer(&store->write.records, g_ptr_array_unref);
    g_clear_error(&store->error);
}

void store_close(struct store *store)
{
    if (store == NULL) return;
    if (store->disk != NULL && !job_pool_wait(store->disk, 0)) return; /* a write still uses it */
    job_pool_close(store->disk);
    clear_write(store);
    g_free(store->directory);
    g_free(store->pid_file);
    record_file_close(store->records);
    secret_files_close(store->secrets);
    identity_close(&store->identity);
    g_free(store);
}

const struct identity *store_identity(const struct store *store)
{
    return &store->identity;
}

bool store_claim(struct store *store, const char *pid_file, GError **error)
{
    g_autofree char *text = g_strdup_printf("%d\n", (int)getpid());
    store->pid_file = g_strdup(pid_file);
    if (small_file_replace(pid_file, text, strlen(text), error)) return true;
    unlink(pid_file);
    return false;
}

static bool check_claim(const struct store *store, GError **error)
{
    if (store->pid_file == NULL || getppid() == store->warden) return true;
    g_autofree char *text = small_file_read(store->pid_file, NULL);
    if (text != NULL && g_ascii_strtoll(text, NULL, 10) == getpid()) return true;
    return error_set(error, ERROR_FAILED,
                     "cannot write to '%s': another agent is using the directory",
                     store->directory);
}

/* ---------------------------------------------------------------- writing */

static void read_epoch(const struct record *stored, void *epoch)
{
    message_autofree Brood__AgentRecord *record =
        brood__agent_record__unpack(NULL, stored->size, stored->bytes);
    if (record != NULL && record->status != NULL) *(uint64_t *)epoch = record->status->epoch;
}

static void write_end(struct record_file *records, const struct write *write, GError **error)
{
    uint64_t epoch = 0;
    if (!record_file_find(records, write->name, read_epoch, &epoch, error)) return;
    uint32_t mark = epoch == write->epoch ? write->mark : RECORD_GONE;
    record_file_mark(records, write->name, mark, error);
}

static bool has_secrets(const Brood__AgentRecord *record)
{
    const Brood__Assignment *assignment = record != NULL ? record->assignment : NULL;
    return assignment != NULL && assignment->spec != NULL && assignment->spec->n_secrets > 0;
}

static void write_record(struct store *store, const struct write *write, GError **error)
{
    message_autofree Brood__AgentRecord *record =
        brood__agent_record__unpack(NULL, write->size, write->bytes);
    const char *name = write->name != NULL ? write->name : record->status->name;
    if (!has_secrets(record)) {
        if (record_file_append(store->records, name, write->bytes, write->size, error))
            secret_files_remove(store->secrets, name, error);
    } else if (secret_files_put(store->secrets, record->assignment, error)) {
        size_t size;
        g_autofree uint8_t *rest = message_pack(&record->base, &size);
        record_file_append(store->records, name, rest, size, error);
    }
}

static void write_records(struct store *store, struct write *write, GError **error)
{
    gint64 end_us = g_get_monotonic_time() + MANY_US;
    while (write->done < write->records->len && *error == NULL) {
        struct write one = {.kind = WRITE_RECORD};
        one.bytes = g_bytes_get_data(g_ptr_array_index(write->records, write->done++), &one.size);
        write_record(store, &one, error);
        if (g_get_monotonic_time() >= end_us) return;
    }
}

static void write_cleanup(const struct write *write, GError **error)
{
    g_autofree char *directory = g_path_get_dirname(write->name);
    if (mkdir(directory, 0700) != 0 && errno != EEXIST)
        fail_errno(error, "create directory", directory);
    else small_file_replace(write->name, write->bytes, write->size, error);
}

static void carry_out(struct store *store, struct write *write, GError **error)
{
    switch (write->kind) {
    case WRITE_FILE: small_file_replace(write->name, write->bytes, write->size, error); break;
    case WRITE_RECORD: write_record(store, write, error); break;
    case WRITE_RECORDS: write_records(store, write, error); break;
    case WRITE_END: write_end(store->records, write, error); break;
    case WRITE_CLEANUP: write_cleanup(write, error); break;
    case WRITE_UNLINK:
        if (unlink(write->name) != 0 && errno != ENOENT) fail_errno(error, "remove", write->name);
        break;
    case WRITE_GONE:
        if (record_file_mark(store->records, write->name, RECORD_GONE, error))
            secret_files_remove(store->secrets, write->name, error);
        break;
    }
}

static void write_in_thread(void *data)
{
    struct store *store = data;
    unsigned wait = waits_begin("writing to '%s'", store->directory);
    if (check_claim(store, &store->error)) carry_out(store, &store->write, &store->error);
    waits_end(wait);
}

/* A write that times out may still happen. Writes never overtake each other, so the caller can
 * simply try again. */
static bool submit(struct store *store, struct write write, GError **error)
{
    if (job_pool_wait(store->disk, 0)) {
        clear_write(store);
        write.name = store->name = g_strdup(write.name);
        write.bytes = store->bytes = g_memdup2(write.bytes, write.size);
        if (write.records != NULL) g_ptr_array_ref(write.records);
        store->write = write;
        job_pool_submit(store->disk, write_in_thread, NULL, store);
        if (job_pool_wait(store->disk, WRITE_TIMEOUT_MS)) {
            if (store->error == NULL) return true;
            g_propagate_error(error, g_steal_pointer(&store->error));
            return false;
        }
    }
    return error_set(error, ERROR_AGAIN, "cannot write to '%s': timed out waiting for the disk",
                     store->directory);
}

bool store_write(struct store *store, const char *name, const uint8_t *bytes, size_t size,
                 GError **error)
{
    return submit(store, (struct write){WRITE_RECORD, name, bytes, .size = size}, error);
}

size_t store_write_many(struct store *store, GPtrArray *records, GError **error)
{
    if (!submit(store, (struct write){WRITE_RECORDS, .records = records}, error)) return 0;
    return store->write.done;
}

bool store_forget(struct store *store, const char *name, GError **error)
{
    return submit(store, (struct write){WRITE_GONE, .name = name}, error);
}

bool store_record_end(struct store *store, const Brood__ChildStatus *status, GError **error)
{
    struct write end = {WRITE_END, status->name, .epoch = status->epoch,
                        .mark = end_mark_of(status)};
    return submit(store, end, error);
}

static bool write_text(struct store *store, const char *name, const char *text, GError **error)
{
    g_autofree char *path = g_build_filename(store->directory, name, NULL);
    return submit(store, (struct write){WRITE_FILE, path, text, .size = strlen(text)}, error);
}

bool store_write_lease(struct store *store, const struct warden_lease *lease, uint64_t expires_ms,
                       GError **error)
{
    g_autofree char *bytes = g_base64_encode((const guchar *)lease, sizeof *lease);
    g_autofree char *text =
        g_strdup_printf("%s %" PRIu64 " %s\n", store->identity.boot_id, expires_ms, bytes);
    return write_text(store, "lease", text, error);
}

bool store_write_servers(struct store *store, const char *given, const char *servers,
                         GError **error)
{
    g_autofree char *text = g_strdup_printf("%s\n%s\n", given, servers);
    return write_text(store, "servers", text, error);
}

/* ---------------------------------------------------------------- clean-ups */

char *store_cleanup_path(const struct store *store, const char *name)
{
    return g_strconcat(store->directory, "/" CLEANUPS "/", file_name_of(name).text, CLEANUP_SUFFIX,
                       NULL);
}

bool store_write_cleanup(struct store *store, const Brood__OwedCleanup *owed, GError **error)
{
    message_autofree Brood__OwedCleanup *sealed = message_copy(&owed->base);
    secret_keys_seal(store->keys, sealed->request->spec);
    size_t size;
    g_autofree uint8_t *bytes = message_pack(&sealed->base, &size);
    g_autofree char *path = store_cleanup_path(store, owed->request->spec->name);
    return submit(store, (struct write){WRITE_CLEANUP, path, bytes, .size = size}, error);
}

bool store_forget_cleanup(struct store *store, const char *name, GError **error)
{
    g_autofree char *path = store_cleanup_path(store, name);
    return submit(store, (struct write){WRITE_UNLINK, .name = path}, error);
}

bool store_has_cleanup(const struct store *store, const char *name)
{
    g_autofree char *path = store_cleanup_path(store, name);
    return access(path, F_OK) == 0 || errno != ENOENT;
}

static bool belongs_in(const struct store *store, const Brood__OwedCleanup *owed, const char *path)
{
    if (owed == NULL || owed->request->spec->name == NULL) return false;
    g_autofree char *own = store_cleanup_path(store, owed->request->spec->name);
    return strcmp(own, path) == 0;
}

void store_each_cleanup(struct store *store,
                        void (*found)(const Brood__OwedCleanup *owed, void *data), void *data)
{
    g_autofree char *folder = g_strconcat(store->directory, "/" CLEANUPS, NULL);
    g_autoptr(GDir) directory = g_dir_open(folder, 0, NULL);
    EACH_FILE_NAME (file, directory) {
        g_autofree char *path = g_strconcat(folder, "/", file, NULL), *bytes = NULL;
        g_autoptr(GError) error = NULL;
        gsize size;
        if (!g_file_get_contents(path, &bytes, &size, &error)) {
            /* Its runner may have just removed it. */
            if (error->code != G_FILE_ERROR_NOENT)
                g_warning("cannot read a clean-up record: %s", error->message);
            continue;
        }
        message_autofree Brood__OwedCleanup *owed =
            brood__owed_cleanup__unpack(NULL, size, (const uint8_t *)bytes);
        if (belongs_in(store, owed, path)) {
            secret_keys_open(store->keys, owed->request->spec);
            found(owed, data);
        } else {
            g_warning("removing an incomplete clean-up record path=%s", path);
            unlink(path);
        }
    }
}

/* As secret_files_find_unreadable. */
static char *find_unreadable_cleanup(const char *data_dir, const struct secret_keys *keys)
{
    g_autofree char *folder = g_build_filename(data_dir, CLEANUPS, NULL);
    g_autoptr(GDir) directory = g_dir_open(folder, 0, NULL);
    EACH_FILE_NAME (file, directory) {
        g_autofree char *path = g_build_filename(folder, file, NULL), *bytes = NULL;
        gsize size;
        if (!g_str_has_suffix(file, CLEANUP_SUFFIX)) continue;
        if (!g_file_get_contents(path, &bytes, &size, NULL)) continue;
        message_autofree Brood__OwedCleanup *owed =
            brood__owed_cleanup__unpack(NULL, size, (const uint8_t *)bytes);
        if (owed == NULL) continue;
        secret_keys_open(keys, owed->request->spec);
        if (secrets_find_missing(owed->request->spec) != NULL)
            return g_strdup(owed->request->spec->name);
    }
    return NULL;
}

/* ---------------------------------------------------------------- reading */

bool store_check_keys(const char *directory, const struct secret_keys *keys, GError **error)
{
    g_autofree char *name = secret_files_find_unreadable(directory, keys);
    if (name == NULL) name = find_unreadable_cleanup(directory, keys);
    if (name == NULL) return true;
    return error_set(error, ERROR_FAILED,
                     "--secrets-key-file has no key that decrypts the stored secrets of '%s': "
                     "add the previous key to the file, on a line of its own",
                     name);
}

struct reader {
    const struct secret_files *secrets;
    void (*found)(const Brood__AgentRecord *record, void *data);
    void *data;
};

static void read_record(const struct record *stored, void *data)
{
    const struct reader *reader = data;
    message_autofree Brood__AgentRecord *record =
        brood__agent_record__unpack(NULL, stored->size, stored->bytes);
    if (record == NULL || record->status == NULL ||
        g_strcmp0(record->status->name, stored->name) != 0)
        return;
    end_mark_apply(record->status, stored->mark);
    if (has_secrets(record)) secret_files_get(reader->secrets, record->assignment);
    reader->found(record, reader->data);
}

bool store_each(struct store *store, void (*found)(const Brood__AgentRecord *record, void *data),
                void *data, GError **error)
{
    g_assert(job_pool_wait(store->disk, 0));
    struct reader reader = {store->secrets, found, data};
    return record_file_each(store->records, read_record, &reader, error);
}

char *store_read_servers(const char *directory, const char *given)
{
    g_autofree char *path = g_build_filename(directory, "servers", NULL);
    g_autofree char *text = small_file_read(path, NULL);
    char *end = text != NULL ? strchr(text, '\n') : NULL;
    if (end == NULL) return NULL;
    *end = '\0';
    return strcmp(text, given) == 0 ? g_strdup(end + 1) : NULL;
}

bool store_take_lease(struct store *store, struct warden_lease *lease)
{
    g_autofree char *path = g_build_filename(store->directory, "lease", NULL);
    g_autofree char *text = small_file_read(path, NULL);
    g_autofree char *boot = g_strconcat(store->identity.boot_id, " ", NULL);
    if (text == NULL) return false;
    if (unlink(path) != 0) return false;
    if (!g_str_has_prefix(text, boot)) return false;
    char *rest = NULL;
    if (g_ascii_strtoull(text + strlen(boot), &rest, 10) <= clock_boot_ms()) return false;
    gsize size = 0;
    g_autofree guchar *bytes = g_base64_decode(rest, &size);
    if (size != sizeof *lease) return false;
    memcpy(lease, bytes, size);
    return true;
}
