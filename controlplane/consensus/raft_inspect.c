#include "controlplane/consensus/raft_inspect.h"

#include "controlplane/consensus/raft_directory.h"
#include "controlplane/consensus/raft_recovery.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/directory_files.h"
#include "lib/base/files/folder.h"
#include "raft_fsm/fsm.h"
#include "raft_fsm/snapshot/snapshot.h"

#include "lib/base/files/autoclose.h"
#include <errno.h>
#include <fcntl.h>
#include <glib/gstdio.h>
#include <raft.h>
#include <raft/uv.h>
#include <sys/stat.h>
#include <unistd.h>

#define COPY_BYTES (1024 * 1024)

/* ---- the copy */

static bool copy_bytes(int from, int to, off_t begin, off_t end, char *buffer)
{
    while (begin < end) {
        ssize_t got = pread(from, buffer, (size_t)MIN(end - begin, COPY_BYTES), begin);
        if (got <= 0) return false;
        if (pwrite(to, buffer, (size_t)got, begin) != got) return false;
        begin += got;
    }
    return true;
}

/* Skips holes, because libraft preallocates empty segments of 8 MiB. */
static bool copy_data(int from, int to)
{
    g_autofree char *buffer = g_malloc(COPY_BYTES);
    struct stat status;
    off_t end = 0;
    if (fstat(from, &status) != 0 || ftruncate(to, status.st_size) != 0) return false;
    while (end < status.st_size) {
        off_t begin = lseek(from, end, SEEK_DATA);
        if (begin < 0 && errno == ENXIO) return true; /* a hole up to the end */
        if (begin < 0) return false;
        end = lseek(from, begin, SEEK_HOLE);
        if (end < 0 || !copy_bytes(from, to, begin, end, buffer)) return false;
    }
    return true;
}

static bool copy_file(const char *source, const char *target, GError **error)
{
    autoclose int from = open(source, O_RDONLY | O_CLOEXEC);
    if (from < 0) return fail_errno(error, "read", source);
    autoclose int to = open(target, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (to < 0 || !copy_data(from, to)) return fail_errno(error, "copy", source);
    return true;
}

static bool copy_files(const char *source, const char *target, GError **error)
{
    g_autoptr(GDir) directory = g_dir_open(source, 0, error);
    if (directory == NULL) return false;
    EACH_FILE_NAME (name, directory) {
        g_autofree char *from = g_build_filename(source, name, NULL);
        g_autofree char *to = g_build_filename(target, name, NULL);
        if (!copy_file(from, to, error)) return false;
    }
    return true;
}

/* ---- what libraft's loader finds */

struct loaded {
    raft_term term;
    raft_id voted_for;
    struct raft_snapshot *snapshot; /* NULL: there is none */
    raft_index first;
    struct raft_entry *entries;
    size_t count;
};

static void loaded_clear(struct loaded *loaded)
{
    void *batch = NULL;
    for (size_t i = 0; i < loaded->count; i++) { /* entries of one batch are adjacent */
        if (loaded->entries[i].batch != batch) raft_free(loaded->entries[i].batch);
        batch = loaded->entries[i].batch;
    }
    raft_free(loaded->entries);
    if (loaded->snapshot == NULL) return;
    for (unsigned i = 0; i < loaded->snapshot->n_bufs; i++)
        raft_free(loaded->snapshot->bufs[i].base);
    raft_free(loaded->snapshot->bufs);
    raft_configuration_close(&loaded->snapshot->configuration);
    raft_free(loaded->snapshot);
}

static int load_all(uv_loop_t *loop, struct raft_io *io, void *data)
{
    struct loaded *loaded = data;
    (void)loop;
    return io->load(io, &loaded->term, &loaded->voted_for, &loaded->snapshot, &loaded->first,
                    &loaded->entries, &loaded->count);
}

static bool load(const char *data_dir, const struct raft_directory_mark *mark,
                 struct loaded *loaded, GError **error)
{
    g_autofree char *files = g_build_filename(data_dir, "raft", NULL);
    g_autofree char *copy = g_dir_make_tmp("brood-check-XXXXXX", error);
    if (copy == NULL) return false;
    bool done = copy_files(files, copy, error);
    if (done) done = raft_storage_use(copy, mark, load_all, loaded, "load the log in", error);
    g_autoptr(GError) left = NULL;
    if (!folder_remove(copy, &left)) g_warning("%s", left->message);
    return done;
}

/* ---- the resulting state */

static bool apply_entries(struct state *state, const struct loaded *loaded,
                          const struct raft_inspect *report, GError **error)
{
    for (size_t i = 0; i < loaded->count; i++) {
        const struct raft_entry *entry = &loaded->entries[i];
        raft_index index = loaded->first + i;
        struct apply_result result;
        if (index <= report->snapshot_index || index > report->applied_raft_index) continue;
        if (entry->type != RAFT_COMMAND) continue; /* only commands change the state */
        if (!state_apply_entry(state, entry->buf.base, entry->buf.len, &result))
            return error_set(error, ERROR_FAILED,
                             "entry %" G_GUINT64_FORMAT " of the log is damaged", (uint64_t)index);
        apply_result_clear(&result);
    }
    return true;
}

static bool digest(const struct state *state, struct raft_inspect *report, GError **error)
{
    const char *broken = state_check_invariants(state);
    if (broken != NULL)
        return error_set(error, ERROR_FAILED,
                         "at index %" G_GUINT64_FORMAT " the state violates an invariant: %s",
                         report->applied_raft_index, broken);
    struct snapshot *snapshot = snapshot_take(state);
    g_autoptr(GByteArray) bytes = snapshot_serialise(snapshot);
    snapshot_free(snapshot);
    g_autofree char *text = g_compute_checksum_for_data(G_CHECKSUM_SHA256, bytes->data, bytes->len);
    g_strlcpy(report->digest, text, sizeof report->digest);
    report->applied_index = state_index(state);
    return true;
}

static bool make_state(const struct loaded *loaded, struct raft_inspect *report, GError **error)
{
    struct state *state = NULL;
    if (loaded->snapshot != NULL) {
        const struct raft_buffer *buffer = &loaded->snapshot->bufs[0];
        state = snapshot_restore(buffer->base, buffer->len, error);
        if (state == NULL) return false;
    } else {
        state = state_new();
    }
    bool done = apply_entries(state, loaded, report, error);
    if (done) done = digest(state, report, error);
    state_free(state);
    return done;
}

static bool measure(const struct loaded *loaded, uint64_t index, struct raft_inspect *report,
                    GError **error)
{
    report->term = loaded->term;
    report->voted_for = loaded->voted_for;
    if (loaded->snapshot != NULL) {
        report->snapshot_index = loaded->snapshot->index;
        report->snapshot_term = loaded->snapshot->term;
    }
    report->first_index = loaded->first;
    report->last_index = loaded->first + loaded->count - 1;
    report->last_term =
        loaded->count > 0 ? loaded->entries[loaded->count - 1].term : report->snapshot_term;
    uint64_t last = MAX(report->last_index, report->snapshot_index);
    report->applied_raft_index = index > 0 ? index : last;
    if (report->applied_raft_index >= report->snapshot_index && report->applied_raft_index <= last)
        return true;
    return error_set(error, ERROR_FAILED,
                     "index %" G_GUINT64_FORMAT
                     " is out of range: the snapshot is at index %" G_GUINT64_FORMAT
                     ", and the log ends at index %" G_GUINT64_FORMAT,
                     index, report->snapshot_index, last);
}

static bool inspect_locked(const char *data_dir, uint64_t index, struct raft_inspect *report,
                           GError **error)
{
    struct raft_directory_mark mark;
    struct loaded loaded = {0};
    struct raft_inspect found = {0};
    if (!raft_directory_read_mark(data_dir, &mark, error)) return false;
    if (mark.phase != RAFT_DIRECTORY_INITIALISED)
        return error_set(error, ERROR_FAILED, "no server has ever run in this directory");
    found.id = mark.id;
    g_strlcpy(found.address, mark.address, sizeof found.address);
    if (!load(data_dir, &mark, &loaded, error)) return false;
    bool done = measure(&loaded, index, &found, error);
    if (done) done = make_state(&loaded, &found, error);
    loaded_clear(&loaded);
    if (done) *report = found;
    return done;
}

bool raft_inspect_directory(const char *data_dir, uint64_t index, struct raft_inspect *report,
                            GError **error)
{
    bool done = false;
    int lock = -1;
    if (!g_file_test(data_dir, G_FILE_TEST_IS_DIR)) /* locking would create it */
        error_set(error, ERROR_NOT_FOUND, "no such directory");
    else lock = raft_directory_lock(data_dir, error);
    if (lock >= 0) {
        done = inspect_locked(data_dir, index, report, error);
        close(lock);
    }
    if (!done) g_prefix_error(error, "cannot check '%s': ", data_dir);
    return done;
}
