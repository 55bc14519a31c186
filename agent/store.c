#include "agent/store.h"
#include "agent/decide/end_mark.h"
#include "agent/disk_thread.h"
#include "agent/record_file.h"
#include "agent/waits.h"
#include <errno.h>
#include <fcntl.h>
#include <glib/gstdio.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

struct store {
    char *directory;
    struct disk_thread *disk; /* all writes */
    struct record_file *records;
    struct identity identity;
};

static bool fail(GError **error, const char *what, const char *path)
{
    int saved = errno;
    g_set_error(error, G_FILE_ERROR, (gint)g_file_error_from_errno(saved), "%s '%s': %s", what,
                path, g_strerror(saved));
    return false;
}

static bool write_all(int fd, const void *bytes, size_t size)
{
    for (size_t done = 0; done < size;) {
        ssize_t written = write(fd, (const char *)bytes + done, size - done);
        if (written < 0 && errno == EINTR) continue;
        if (written < 0) return false;
        done += (size_t)written;
    }
    return true;
}

bool store_write_file(const char *path, const void *bytes, size_t size, GError **error)
{
    g_autofree char *new_path = g_strconcat(path, ".new", NULL);
    int fd = open(new_path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0) return fail(error, "create", new_path);
    bool written = write_all(fd, bytes, size);
    if (!written) fail(error, "write", new_path);
    if (close(fd) != 0 && written) written = fail(error, "write", new_path);
    if (written && rename(new_path, path) != 0) written = fail(error, "rename to", path);
    if (!written) unlink(new_path); /* on a full disk each byte counts */
    return written;
}

static bool make_directory(const char *path, mode_t mode, GError **error)
{
    if (g_mkdir_with_parents(path, (gint)mode) != 0) return fail(error, "make directory", path);
    return true;
}

/* The trimmed text of a small file, or NULL. */
static char *read_text(const char *path)
{
    char *text = NULL;
    if (!g_file_get_contents(path, &text, NULL, NULL)) return NULL;
    return g_strstrip(text);
}

/* What another agent has left here is not ours: neither its children, nor the rest of its lease. */
static bool remove_foreign(const char *directory, GError **error)
{
    static const char *const names[] = {"children.records", "lease"};
    for (size_t i = 0; i < G_N_ELEMENTS(names); i++) {
        g_autofree char *path = g_build_filename(directory, names[i], NULL);
        if (unlink(path) != 0 && errno != ENOENT) return fail(error, "remove", path);
    }
    return true;
}

static bool open_identity(struct store *store, GError **error)
{
    struct identity *identity = &store->identity;
    if (!identity_open(identity, store->directory, error)) return false;
    return !identity->is_new || (remove_foreign(store->directory, error) &&
                                 identity_settle(identity, store->directory, error));
}

struct store *store_open(const char *directory, GError **error)
{
    struct store *store = g_new0(struct store, 1);
    store->directory = g_strdup(directory);
    g_autofree char *records = g_build_filename(directory, "children.records", NULL);
    if (make_directory(directory, 0711, error) && open_identity(store, error) &&
        (store->records = record_file_open(records, error)) != NULL) {
        store->disk = disk_thread_new();
        return store;
    }
    store_close(store);
    return NULL;
}

void store_close(struct store *store)
{
    if (store == NULL || !disk_thread_close(store->disk)) return;
    g_free(store->directory);
    record_file_close(store->records);
    identity_close(&store->identity);
    g_free(store);
}

const struct identity *store_identity(const struct store *store)
{
    return &store->identity;
}

/* ---------------------------------------------------------------- writing */

/* One change of what is kept. */
struct write {
    struct disk_call call;
    struct store *store;
    bool (*make)(struct write *write, GError **error);
    char *name; /* of the record, or the file's path */
    uint8_t *bytes;
    size_t size;
    uint64_t epoch;
    uint32_t mark;
    bool is_made;
    GError *error;
};

static void write_free(struct disk_call *call)
{
    struct write *write = (struct write *)call;
    g_free(write->name);
    g_free(write->bytes);
    g_clear_error(&write->error);
    g_free(write);
}

static void write_run(struct disk_call *call)
{
    struct write *write = (struct write *)call;
    unsigned wait = waits_begin("writing to '%s'", write->store->directory);
    write->is_made = write->make(write, &write->error);
    waits_end(wait);
}

/* What comes too late is no success, though it may still be written: it is then tried again, and
 * the newest counts. */
static bool make_write(struct store *store, struct write given, GError **error)
{
    struct write *write = g_memdup2(&given, sizeof given);
    write->call = (struct disk_call){.run = write_run, .free = write_free};
    write->store = store;
    if (!disk_thread_run(store->disk, &write->call)) {
        g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_AGAIN, "write to '%s': it stands still",
                    store->directory);
        return false;
    }
    bool is_made = write->is_made;
    if (!is_made) g_propagate_error(error, g_steal_pointer(&write->error));
    write_free(&write->call);
    return is_made;
}

static bool save(struct write *write, GError **error)
{
    return record_file_append(write->store->records, write->name, write->bytes, write->size, error);
}

bool store_save(struct store *store, const char *name, const uint8_t *bytes, size_t size,
                GError **error)
{
    struct write write = {
        .make = save, .name = g_strdup(name), .bytes = g_memdup2(bytes, size), .size = size};
    return make_write(store, write, error);
}

static bool forget(struct write *write, GError **error)
{
    return record_file_forget(write->store->records, write->name, error);
}

bool store_forget(struct store *store, const char *name, GError **error)
{
    return make_write(store, (struct write){.make = forget, .name = g_strdup(name)}, error);
}

static bool note_end(struct write *write, GError **error)
{
    size_t size = 0;
    GError *unread = NULL;
    struct record_file *records = write->store->records;
    g_autofree uint8_t *bytes = record_file_read(records, write->name, &size, &unread);
    if (unread != NULL) {
        g_propagate_error(error, unread);
        return false;
    }
    if (bytes == NULL) return true;
    Brood__AgentRecord *record = brood__agent_record__unpack(NULL, size, bytes);
    bool same = record != NULL && record->status != NULL && record->status->epoch == write->epoch;
    if (record != NULL) brood__agent_record__free_unpacked(record, NULL);
    return same ? record_file_mark(records, write->name, write->mark, error) : forget(write, error);
}

bool store_note_end(struct store *store, const Brood__ChildStatus *status, GError **error)
{
    struct write write = {.make = note_end,
                          .name = g_strdup(status->name),
                          .epoch = status->epoch,
                          .mark = end_mark_of(status)};
    return make_write(store, write, error);
}

static bool write_file(struct write *write, GError **error)
{
    return store_write_file(write->name, write->bytes, write->size, error);
}

bool store_save_lease(struct store *store, const struct store_lease *lease, GError **error)
{
    char *text =
        g_strdup_printf("%s %" PRIu64 " %" PRIu64 " %" PRIu64 "\n", store->identity.boot_id,
                        lease->end_ms, lease->lease_ms, lease->kill_budget_ms);
    struct write write = {.make = write_file,
                          .name = g_build_filename(store->directory, "lease", NULL),
                          .bytes = (uint8_t *)text,
                          .size = strlen(text)};
    return make_write(store, write, error);
}

bool store_save_servers(struct store *store, const char *given, const char *servers, GError **error)
{
    char *text = g_strdup_printf("%s\n%s\n", given, servers);
    struct write write = {.make = write_file,
                          .name = g_build_filename(store->directory, "servers", NULL),
                          .bytes = (uint8_t *)text,
                          .size = strlen(text)};
    return make_write(store, write, error);
}

/* ---------------------------------------------------------------- reading */

struct reader {
    void (*found)(const Brood__AgentRecord *record, void *data);
    void *data;
};

static void read_record(const char *name, const uint8_t *bytes, size_t size, uint32_t mark,
                        void *data)
{
    const struct reader *reader = data;
    Brood__AgentRecord *record = brood__agent_record__unpack(NULL, size, bytes);
    if (record == NULL) return;
    if (record->status != NULL && g_strcmp0(record->status->name, name) == 0) {
        end_mark_apply(record->status, mark);
        reader->found(record, reader->data);
    }
    brood__agent_record__free_unpacked(record, NULL);
}

bool store_each(struct store *store, void (*found)(const Brood__AgentRecord *record, void *data),
                void *data, GError **error)
{
    struct reader reader = {found, data};
    return record_file_each(store->records, read_record, &reader, error);
}

char *store_read_servers(const struct store *store, const char *given)
{
    g_autofree char *path = g_build_filename(store->directory, "servers", NULL);
    g_autofree char *text = read_text(path);
    char *end = text != NULL ? strchr(text, '\n') : NULL;
    if (end == NULL) return NULL;
    *end = '\0';
    return strcmp(text, given) == 0 ? g_strdup(end + 1) : NULL;
}

bool store_read_lease(struct store *store, struct store_lease *lease)
{
    g_autofree char *path = g_build_filename(store->directory, "lease", NULL);
    g_autofree char *text = read_text(path);
    char boot_id[64];
    struct store_lease read;
    if (text == NULL || sscanf(text, "%63s %" SCNu64 " %" SCNu64 " %" SCNu64, boot_id, &read.end_ms,
                               &read.lease_ms, &read.kill_budget_ms) != 4)
        return false;
    if (strcmp(boot_id, store->identity.boot_id) != 0) return false;
    *lease = read;
    return true;
}
