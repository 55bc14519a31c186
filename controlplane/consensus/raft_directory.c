#include "controlplane/consensus/raft_directory.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/directory_files.h"
#include "lib/base/files/new_file.h"

#include <errno.h>
#include <fcntl.h>
#include <glib/gstdio.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#define DIRECTORY_FORMAT 1 /* the layout of the files; their content has its own format */
#define MARK_GROUP "server"
#define PROBE_BYTES (64 * 1024)

bool raft_directory_check_owner(const char *data_dir, GError **error)
{
    struct stat status;
    if (geteuid() != 0 || stat(data_dir, &status) != 0 || status.st_uid == 0) return true;
    return error_set(error, ERROR_FAILED,
                     "the owner of '%s' could not read the files that root creates; run this "
                     "command as that user: sudo -u '#%u' brood ...",
                     data_dir, status.st_uid);
}

static int lock_directory(const char *data_dir, GError **error)
{
    if (g_mkdir_with_parents(data_dir, 0700) != 0) {
        fail_errno(error, "create the data directory", data_dir);
        return -1;
    }
    g_autofree char *path = g_build_filename(data_dir, "lock", NULL);
    int lock = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (lock < 0) {
        fail_errno(error, "open the lock file", path);
        return -1;
    }
    if (flock(lock, LOCK_EX | LOCK_NB) != 0) {
        if (errno == EWOULDBLOCK)
            error_set(error, ERROR_FAILED, "another server uses the data directory '%s'", data_dir);
        else fail_errno(error, "lock", path);
        close(lock);
        return -1;
    }
    return lock;
}

/* ---- an installation that was interrupted */

static char *install_path(const char *data_dir)
{
    return g_build_filename(data_dir, "raft", "installing", NULL);
}

bool raft_directory_record_install(const char *data_dir, uint64_t term, uint64_t index,
                                   GError **error)
{
    g_autofree char *path = install_path(data_dir);
    g_autofree char *text =
        g_strdup_printf("%" G_GUINT64_FORMAT " %" G_GUINT64_FORMAT "\n", term, index);
    return new_file_replace(path, text, strlen(text), error);
}

/* Like libraft, considers a snapshot complete if neither of its files is empty. */
static bool has_snapshot_of(const char *files, uint64_t term, uint64_t index)
{
    g_autoptr(GDir) directory = g_dir_open(files, 0, NULL);
    g_autofree char *prefix =
        g_strdup_printf("snapshot-%" G_GUINT64_FORMAT "-%" G_GUINT64_FORMAT "-", term, index);
    EACH_FILE_NAME (name, directory) {
        struct stat metadata, data;
        if (!g_str_has_prefix(name, prefix) || g_str_has_suffix(name, ".meta")) continue;
        g_autofree char *data_path = g_build_filename(files, name, NULL);
        g_autofree char *metadata_path = g_strconcat(data_path, ".meta", NULL);
        if (stat(data_path, &data) == 0 && stat(metadata_path, &metadata) == 0 &&
            data.st_size > 0 && metadata.st_size > 0) {
            return true;
        }
    }
    return false;
}

/* Segments that begin at or before `index` belong to the log that was replaced. */
static bool remove_log_up_to(const char *files, uint64_t index, GError **error)
{
    g_autoptr(GDir) directory = g_dir_open(files, 0, error);
    if (directory == NULL) return false;
    EACH_FILE_NAME (name, directory) {
        unsigned long long first, last;
        int used = 0;
        bool closed = sscanf(name, "%llu-%llu%n", &first, &last, &used) == 2 && name[used] == '\0';
        if (!closed || first > index) continue;
        g_autofree char *path = g_build_filename(files, name, NULL);
        if (unlink(path) != 0) return fail_errno(error, "remove", path);
    }
    return new_file_sync_folder(files, error);
}

static bool finish_install(const char *data_dir, GError **error)
{
    g_autofree char *path = install_path(data_dir);
    g_autofree char *files = g_build_filename(data_dir, "raft", NULL);
    g_autofree char *text = NULL;
    g_autoptr(GError) problem = NULL;
    unsigned long long term, index;
    if (!g_file_get_contents(path, &text, NULL, &problem)) {
        if (error_is(problem, ERROR_NOT_FOUND)) return true;
        g_propagate_prefixed_error(error, g_steal_pointer(&problem), "cannot read '%s': ", path);
        return false;
    }
    bool interrupted =
        sscanf(text, "%llu %llu", &term, &index) == 2 && has_snapshot_of(files, term, index);
    if (interrupted && !remove_log_up_to(files, index, error)) return false;
    if (unlink(path) != 0) return fail_errno(error, "remove", path);
    return new_file_sync_folder(files, error);
}

int raft_directory_lock(const char *data_dir, GError **error)
{
    int lock = lock_directory(data_dir, error);
    if (lock >= 0 && !finish_install(data_dir, error)) {
        close(lock);
        return -1;
    }
    return lock;
}

static const char *const phase_names[] = {
    [RAFT_DIRECTORY_FRESH] = "fresh",
    [RAFT_DIRECTORY_BEGUN] = "begun",
    [RAFT_DIRECTORY_INITIALISED] = "initialised",
};

static char *mark_path(const char *data_dir)
{
    return g_build_filename(data_dir, "raft.mark", NULL);
}

/* The name of one file in DIR/raft, or NULL when there is none. */
static char *first_file(const char *data_dir)
{
    g_autofree char *files = g_build_filename(data_dir, "raft", NULL);
    g_autoptr(GDir) directory = g_dir_open(files, 0, NULL);
    if (directory == NULL) return NULL;
    return g_strdup(g_dir_read_name(directory));
}

/* Distinguishes a directory from its copies, because the lock file is never replaced. */
static uint64_t lock_inode(const char *data_dir)
{
    g_autofree char *path = g_build_filename(data_dir, "lock", NULL);
    struct stat status;
    return stat(path, &status) == 0 ? status.st_ino : 0;
}

static bool mark_from_keys(GKeyFile *keys, struct raft_directory_mark *mark)
{
    g_autofree char *phase = g_key_file_get_string(keys, MARK_GROUP, "phase", NULL);
    g_autofree char *address = g_key_file_get_string(keys, MARK_GROUP, "address", NULL);
    mark->id = g_key_file_get_uint64(keys, MARK_GROUP, "id", NULL);
    mark->era_id = g_key_file_get_uint64(keys, MARK_GROUP, "era", NULL);
    mark->superseded_by = g_key_file_get_uint64(keys, MARK_GROUP, "superseded_by", NULL);
    mark->has_term = g_key_file_get_boolean(keys, MARK_GROUP, "has_term", NULL);
    mark->recovering = g_key_file_get_boolean(keys, MARK_GROUP, "recovering", NULL);
    if (phase == NULL || address == NULL || mark->id == 0) return false;
    if (g_strlcpy(mark->address, address, sizeof mark->address) >= sizeof mark->address)
        return false;
    for (int i = RAFT_DIRECTORY_BEGUN; i <= RAFT_DIRECTORY_INITIALISED; i++) {
        if (strcmp(phase, phase_names[i]) == 0) {
            mark->phase = (enum raft_directory_phase)i;
            return true;
        }
    }
    return false;
}

bool raft_directory_read_mark(const char *data_dir, struct raft_directory_mark *mark,
                              GError **error)
{
    g_autofree char *path = mark_path(data_dir);
    g_autoptr(GKeyFile) keys = g_key_file_new();
    g_autoptr(GError) problem = NULL;
    struct raft_directory_mark found = {.phase = RAFT_DIRECTORY_FRESH};
    if (g_key_file_load_from_file(keys, path, G_KEY_FILE_NONE, &problem)) {
        if (!mark_from_keys(keys, &found))
            return error_set(error, ERROR_INVALID,
                             "'%s' is damaged: the server id, address or phase is missing", path);
        if (g_key_file_get_integer(keys, MARK_GROUP, "format", NULL) != DIRECTORY_FORMAT)
            return error_set(error, ERROR_INVALID,
                             "'%s' has a format that this version of brood cannot read: use the "
                             "version that wrote it",
                             data_dir);
        found.copied =
            g_key_file_get_uint64(keys, MARK_GROUP, "inode", NULL) != lock_inode(data_dir);
    } else if (!error_is(problem, ERROR_NOT_FOUND)) {
        g_propagate_prefixed_error(error, g_steal_pointer(&problem), "cannot read '%s': ", path);
        return false;
    } else {
        g_autofree char *file = first_file(data_dir);
        if (file != NULL)
            return error_set(error, ERROR_INVALID,
                             "cannot determine which server the Raft log belongs to: '%s' is "
                             "missing although '%s/raft' contains '%s'",
                             path, data_dir, file);
    }
    *mark = found;
    return true;
}

bool raft_directory_write_mark(const char *data_dir, const struct raft_directory_mark *mark,
                               GError **error)
{
    g_autofree char *path = mark_path(data_dir);
    g_autofree char *text = g_strdup_printf(
        "[" MARK_GROUP "]\nformat=%d\nphase=%s\nid=%" G_GUINT64_FORMAT
        "\naddress=%s\ninode=%" G_GUINT64_FORMAT "\nera=%" G_GUINT64_FORMAT
        "\nsuperseded_by=%" G_GUINT64_FORMAT "\nhas_term=%s\n%s",
        DIRECTORY_FORMAT, phase_names[mark->phase], mark->id, mark->address, lock_inode(data_dir),
        mark->era_id, mark->superseded_by, mark->has_term ? "true" : "false",
        mark->recovering ? "recovering=true\n" : "");
    return new_file_replace(path, text, strlen(text), error);
}

char *raft_directory_files(const char *data_dir, GError **error)
{
    g_autofree char *files = g_build_filename(data_dir, "raft", NULL);
    if (mkdir(files, 0700) != 0 && errno != EEXIST) {
        fail_errno(error, "create", files);
        return NULL;
    }
    if (!new_file_sync_folder(data_dir, error)) return NULL;
    return g_steal_pointer(&files);
}

static bool move_into(const char *data_dir, const char *name, const char *into, GError **error)
{
    g_autofree char *from = g_build_filename(data_dir, name, NULL);
    g_autofree char *to = g_build_filename(into, name, NULL);
    if (rename(from, to) == 0 || errno == ENOENT) return true;
    return fail_errno(error, "move", from);
}

bool raft_directory_move_aside(const char *data_dir, const char *into, GError **error)
{
    if (mkdir(into, 0700) != 0 && errno != EEXIST) return fail_errno(error, "create", into);
    if (!move_into(data_dir, "raft", into, error)) return false;
    if (!move_into(data_dir, "raft.mark", into, error)) return false;
    if (!new_file_sync_folder(into, error)) return false;
    return new_file_sync_folder(data_dir, error);
}

/* Gets the status of the newest snapshot file. Returns false if there is none. */
static bool find_snapshot(const char *data_dir, struct stat *newest)
{
    g_autofree char *files = g_build_filename(data_dir, "raft", NULL);
    g_autoptr(GDir) directory = g_dir_open(files, 0, NULL);
    bool found = false;
    EACH_FILE_NAME (name, directory) {
        struct stat status;
        g_autofree char *path = g_build_filename(files, name, NULL);
        bool snapshot = g_str_has_prefix(name, "snapshot-") && !g_str_has_suffix(name, ".meta");
        if (!snapshot || stat(path, &status) != 0) continue;
        if (!found || status.st_mtime >= newest->st_mtime) *newest = status;
        found = true;
    }
    return found;
}

uint64_t raft_directory_snapshot_age_ms(const char *data_dir)
{
    struct stat newest;
    gint64 now_s = g_get_real_time() / G_USEC_PER_SEC;
    if (!find_snapshot(data_dir, &newest)) return UINT64_MAX;
    return (uint64_t)MAX(now_s - (gint64)newest.st_mtime, 0) * 1000;
}

uint64_t raft_directory_snapshot_bytes(const char *data_dir)
{
    struct stat newest;
    return find_snapshot(data_dir, &newest) ? (uint64_t)newest.st_size : 0;
}

bool raft_directory_empty_files(const char *data_dir, GError **error)
{
    g_autofree char *files = g_build_filename(data_dir, "raft", NULL);
    g_autoptr(GDir) directory = g_dir_open(files, 0, error);
    if (directory == NULL) return false;
    EACH_FILE_NAME (name, directory) {
        g_autofree char *path = g_build_filename(files, name, NULL);
        if (unlink(path) != 0) return fail_errno(error, "remove", path);
    }
    return new_file_sync_folder(files, error);
}

bool raft_directory_try_disk(const char *data_dir, uint64_t room)
{
    g_autofree char *path = g_build_filename(data_dir, "disk.probe", NULL);
    g_autofree char *bytes = g_malloc0(PROBE_BYTES);
    int file = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (file < 0) return false;
    bool done = posix_fallocate(file, 0, (off_t)room) == 0;
    if (done) done = new_file_write_all(file, bytes, PROBE_BYTES);
    if (done) done = fsync(file) == 0;
    close(file);
    unlink(path);
    return done;
}
