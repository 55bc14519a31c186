#include "controlplane/key_file.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/autoclose.h"
#include "lib/base/files/new_file.h"
#include "lib/base/lock_scope.h"
#include "lib/model/limits.h"
#include <fcntl.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

struct key_file {
    char *path;
    struct secret_keys *keys;
    GMutex lock; /* guards the rest */
    const char *error;
    char *offer;
};

struct key_file *key_file_open(const char *path, struct secret_keys *keys)
{
    struct key_file *file = g_new0(struct key_file, 1);
    file->path = g_strdup(path);
    file->keys = keys;
    g_mutex_init(&file->lock);
    key_file_probe(file);
    return file;
}

void key_file_close(struct key_file *file)
{
    if (file == NULL) return;
    g_mutex_clear(&file->lock);
    g_free(file->offer);
    g_free(file->path);
    g_free(file);
}

const struct secret_keys *key_file_keys(const struct key_file *file)
{
    return file != NULL ? file->keys : NULL;
}

const char *key_file_error(struct key_file *file)
{
    if (file == NULL) return NULL;
    LOCK_SCOPE(&file->lock);
    return file->error;
}

void key_file_offer(struct key_file *file, const char *line)
{
    LOCK_SCOPE(&file->lock);
    g_free(file->offer);
    file->offer = g_strdup(line);
}

char *key_file_digest(const char *line)
{
    return g_compute_checksum_for_string(G_CHECKSUM_SHA256, line, -1);
}

char *key_file_find_offer(struct key_file *file, const char *digest)
{
    LOCK_SCOPE(&file->lock);
    if (file->offer == NULL) return NULL;
    g_autofree char *offered = key_file_digest(file->offer);
    return g_strcmp0(offered, digest) == 0 ? g_strdup(file->offer) : NULL;
}

void key_file_probe(struct key_file *file)
{
    const char *error = NULL;
    g_auto(GStrv) ids = secret_keys_ids(file->keys);
    if (g_strv_length(ids) >= LIMIT_SECRET_KEYS)
        error = "its --secrets-key-file is full; delete the oldest keys at its end, and restart it";
    else if (!g_file_test(file->path, G_FILE_TEST_IS_REGULAR) || access(file->path, W_OK) != 0)
        error = "its --secrets-key-file is not writable; check the file's owner and mode, and "
                "ReadWritePaths in the unit";
    LOCK_SCOPE(&file->lock);
    file->error = error;
}

/* Appends the lines of `text`, except for `omitted` and those that are already present. */
static void add_lines(GPtrArray *lines, const char *text, const char *omitted)
{
    g_auto(GStrv) parts = g_strsplit(text, "\n", -1);
    for (char **part = parts; *part != NULL; part++) {
        const char *line = g_strstrip(*part);
        if (line[0] == '\0' || strcmp(line, omitted) == 0) continue;
        if (!g_ptr_array_find_with_equal_func(lines, line, g_str_equal, NULL))
            g_ptr_array_add(lines, g_strdup(line));
    }
}

/* The file's next text, without the final newline. For g_free. */
static char *compose(const char *in_memory, const char *on_disk, const char *line, bool as_first)
{
    g_autoptr(GPtrArray) lines = g_ptr_array_new_with_free_func(g_free);
    add_lines(lines, in_memory, line);
    add_lines(lines, on_disk, line);
    g_ptr_array_insert(lines, as_first ? 0 : -1, g_strdup(line));
    g_ptr_array_add(lines, NULL);
    return g_strjoinv("\n", (char **)lines->pdata);
}

static bool write_durably(int descriptor, size_t offset, const char *text)
{
    if (lseek(descriptor, (off_t)offset, SEEK_SET) < 0) return false;
    if (!new_file_write_all(descriptor, text, strlen(text))) return false;
    return fsync(descriptor) == 0;
}

/* The file cannot be replaced by a rename, because its directory belongs to root. A copy of the new
 * text is appended before the old text is overwritten, so the file has all keys at every moment. */
static bool rewrite(int descriptor, const char *path, size_t old_size, const char *text,
                    GError **error)
{
    size_t size = strlen(text) + 1;
    size_t copy_offset = MAX(old_size + 1, size);
    g_autofree char *gap = g_strnfill(copy_offset - old_size, '\n');
    g_autofree char *tail = g_strconcat(gap, text, "\n", NULL);
    if (!write_durably(descriptor, old_size, tail)) {
        fail_errno(error, "write", path);
        /* Half a line would keep the server from starting. */
        if (ftruncate(descriptor, (off_t)old_size) != 0) g_warning("cannot truncate '%s'", path);
        return false;
    }
    g_autofree char *padding = g_strnfill(copy_offset - strlen(text), '\n');
    g_autofree char *head = g_strconcat(text, padding, NULL);
    if (!write_durably(descriptor, 0, head)) return fail_errno(error, "write", path);
    if (ftruncate(descriptor, (off_t)size) != 0) return fail_errno(error, "truncate", path);
    return true;
}

static bool update(struct key_file *file, int descriptor, const char *line, bool as_first,
                   GError **error)
{
    /* Several servers on one machine may share the file. */
    if (flock(descriptor, LOCK_EX) != 0) return fail_errno(error, "lock", file->path);
    size_t size;
    g_autofree char *on_disk = NULL;
    if (!g_file_get_contents(file->path, &on_disk, &size, error)) return false;
    g_autofree char *text = compose(secret_keys_text(file->keys), on_disk, line, as_first);
    struct fault fault;
    struct secret_keys *next = secret_keys_new(text, &fault);
    if (next == NULL) return error_set(error, ERROR_FAILED, "'%s': %s", file->path, fault.detail);
    if (!rewrite(descriptor, file->path, size, text, error)) {
        secret_keys_free(next);
        return false;
    }
    secret_keys_replace(file->keys, next);
    return true;
}

bool key_file_store(struct key_file *file, const char *line, bool as_first, GError **error)
{
    autoclose int descriptor = open(file->path, O_WRONLY | O_CLOEXEC | O_NONBLOCK);
    if (descriptor < 0) return fail_errno(error, "open", file->path);
    return update(file, descriptor, line, as_first, error);
}
