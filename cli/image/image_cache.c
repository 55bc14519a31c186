#include "cli/image/image_cache.h"
#include "lib/base/each.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/autoclose.h"
#include "lib/base/files/directory_files.h"
#include "lib/base/files/folder.h"
#include "lib/base/files/small_file.h"
#include "lib/model/spec/artifact.h"
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>

#define CACHE_BYTES (UINT64_C(10) << 30)
#define CACHE_FILES 1000
#define SCRATCH "scratch-"

void flat_image_free(struct flat_image *image)
{
    if (image == NULL) return;
    cJSON_Delete(image->description);
    summed_file_close(image->archive);
    g_free(image);
}

/* For g_free. */
static char *cache_path(const char *name, const char *extension)
{
    g_autofree char *cache = g_canonicalize_filename(g_get_user_cache_dir(), NULL);
    return g_strconcat(cache, "/brood/images/", name, extension, NULL);
}

static char *record_path(const char *key)
{
    g_autofree char *name = g_compute_checksum_for_string(G_CHECKSUM_SHA256, key, -1);
    return cache_path(name, ".json");
}

struct flat_image *image_cache_find(const char *key)
{
    g_autofree char *record = record_path(key), *text = small_file_read(record, NULL);
    g_autoptr(flat_image) image = g_new0(struct flat_image, 1);
    image->description = cJSON_Parse(text);
    const char *sum = json_string_or_empty(image->description, "blob");
    if (!sha256_is_valid(sum)) return NULL;
    g_autofree char *archive = cache_path(sum, ".tar.zst");
    image->archive = summed_file_open(archive, O_RDONLY, NULL);
    if (image->archive == NULL || strcmp(summed_file_sum(image->archive), sum) != 0) return NULL;
    utimensat(AT_FDCWD, record, NULL, 0);
    utimensat(AT_FDCWD, archive, NULL, 0);
    return g_steal_pointer(&image);
}

void image_cache_record(const char *key, const struct flat_image *image)
{
    g_autoptr(cJSON) record = cJSON_Duplicate(image->description, true);
    json_put(record, "blob", cJSON_CreateString(summed_file_sum(image->archive)));
    g_autofree char *path = record_path(key), *text = cJSON_PrintUnformatted(record);
    small_file_replace(path, text, strlen(text), NULL);
}

/* ---------------------------------------------------------------- scratch directories */

static const int terminal_signals[] = {SIGINT, SIGHUP};
static volatile sig_atomic_t deferred_signal;

/* Valid while `count` is not 0. */
static struct {
    unsigned count; /* of this process's directories */
    int lock;       /* a shared lock on the cache, or -1 */
    struct sigaction actions[G_N_ELEMENTS(terminal_signals)];
} scratch;

static void defer_signal(int number)
{
    deferred_signal = number;
}

static void remove_abandoned(const char *root)
{
    g_autoptr(GDir) directory = g_dir_open(root, 0, NULL);
    EACH_FILE_NAME (name, directory) {
        g_autofree char *path = cache_path(name, "");
        if (g_str_has_prefix(name, SCRATCH)) folder_remove(path, NULL);
    }
}

static void begin_scratch(const char *root)
{
    scratch.count++;
    if (scratch.count > 1) return;
    scratch.lock = open(root, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (flock(scratch.lock, LOCK_EX | LOCK_NB) == 0) remove_abandoned(root);
    flock(scratch.lock, LOCK_SH);
    /* A second signal ends the process at once. */
    struct sigaction action = {.sa_handler = defer_signal,
                               .sa_flags = (int)(SA_RESTART | SA_RESETHAND)};
    for (size_t i = 0; i < G_N_ELEMENTS(terminal_signals); i++) {
        sigaction(terminal_signals[i], NULL, &scratch.actions[i]);
        if (scratch.actions[i].sa_handler != SIG_IGN) sigaction(terminal_signals[i], &action, NULL);
    }
}

static void end_scratch(void)
{
    g_assert(scratch.count > 0);
    scratch.count--;
    if (scratch.count > 0) return;
    close_if_open(&scratch.lock);
    for (size_t i = 0; i < G_N_ELEMENTS(terminal_signals); i++)
        sigaction(terminal_signals[i], &scratch.actions[i], NULL);
    if (deferred_signal != 0) raise(deferred_signal);
}

char *image_cache_make_scratch(GError **error)
{
    g_autofree char *root = cache_path("", ""), *path = cache_path(SCRATCH, "XXXXXX");
    bool has_root = g_mkdir_with_parents(root, 0700) == 0;
    if (has_root) begin_scratch(root);
    if (has_root && g_mkdtemp(path) != NULL) return g_steal_pointer(&path);
    fail_errno(error, "write to", root);
    g_prefix_error(error, "XDG_CACHE_HOME must be a writable directory: ");
    if (has_root) end_scratch();
    return NULL;
}

void image_cache_remove_scratch(const char *path)
{
    folder_remove(path, NULL);
    end_scratch();
}

/* ---------------------------------------------------------------- the bound */

struct cached_file {
    uint64_t size;
    int64_t used_seconds;
    char path[];
};

static int compare_newest_first(const void *first, const void *second)
{
    const struct cached_file *const *one = first, *const *other = second;
    int64_t a = (*one)->used_seconds, b = (*other)->used_seconds;
    return (a < b) - (a > b);
}

/* A command that uses a removed archive has it open already. */
static void trim(void)
{
    g_autofree char *root = cache_path("", "");
    g_autoptr(GDir) directory = g_dir_open(root, 0, NULL);
    g_autoptr(GPtrArray) files = g_ptr_array_new_with_free_func(g_free);
    EACH_FILE_NAME (name, directory) {
        g_autofree char *path = cache_path(name, "");
        struct stat status;
        if (g_str_has_prefix(name, SCRATCH) || lstat(path, &status) != 0) continue;
        struct cached_file *file = g_malloc(sizeof *file + strlen(path) + 1);
        *file = (struct cached_file){(uint64_t)status.st_size, status.st_mtime};
        memcpy(file->path, path, strlen(path) + 1);
        g_ptr_array_add(files, file);
    }
    g_ptr_array_sort(files, compare_newest_first);
    uint64_t bytes = 0, count = 0;
    EACH_POINTER (const struct cached_file, file, files) {
        bytes += file->size;
        count++;
        if (bytes > CACHE_BYTES || count > CACHE_FILES) remove(file->path);
    }
}

/* It is not synced, because image_cache_find verifies it. */
bool image_cache_keep(const char *path, struct summed_file *archive, GError **error)
{
    g_autofree char *kept = cache_path(summed_file_sum(archive), ".tar.zst");
    if (rename(path, kept) != 0) return fail_errno(error, "create", kept);
    trim();
    return true;
}
