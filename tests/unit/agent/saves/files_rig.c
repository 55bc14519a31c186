#include "tests/unit/agent/saves/files_rig.h"
#include "lib/base/error.h"
#include "lib/base/files/folder.h"
#include "lib/base/little_endian.h"
#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

struct rig rig;

int __real_clock_gettime(clockid_t clock, struct timespec *now);
int __wrap_clock_gettime(clockid_t clock, struct timespec *now);

int __wrap_clock_gettime(clockid_t clock, struct timespec *now)
{
    int result = __real_clock_gettime(clock, now);
    if (clock == CLOCK_REALTIME_COARSE) now->tv_sec += rig.clock_step_seconds;
    return result;
}

int __real_statx(int directory, const char *name, int flags, unsigned mask, struct statx *status);
int __wrap_statx(int directory, const char *name, int flags, unsigned mask, struct statx *status);

int __wrap_statx(int directory, const char *name, int flags, unsigned mask, struct statx *status)
{
    rig.examined++;
    if (rig.on_examining != NULL) rig.on_examining(name);
    return __real_statx(directory, name, flags, mask, status);
}

void rig_watch_anew(void)
{
    file_watch_free(rig.options.watch);
    rig.options.watch = file_watch_new(rig.watcher, true);
}

static void setup(void)
{
    rig = (struct rig){
        .folder = g_dir_make_tmp("brood-files-XXXXXX", NULL),
        .directory = -1,
        .index = file_index_new(),
        .max_bytes = 1 << 30,
        .options = {.scratch = ".", .held = &rig.held},
        .watcher = file_watcher_new(100000),
        .held = {.open = g_array_new(false, false, sizeof(uint64_t)),
                 .mapped = g_array_new(false, false, sizeof(uint64_t)),
                 .guarded = g_array_new(false, false, sizeof(uint64_t))},
        .unpacker = UNPACKER_PATH,
    };
    rig_watch_anew();
    umask(022);
    ck_assert_int_eq(chdir(rig.folder), 0);
    ck_assert_int_eq(mkdir("data", 0700), 0);
    rig_reopen();
}

static void teardown(void)
{
    close(rig.directory);
    ck_assert_int_eq(chdir("/"), 0);
    ck_assert(folder_remove(rig.folder, NULL));
    file_index_free(rig.index);
    file_watch_free(rig.options.watch);
    file_watcher_free(rig.watcher);
    g_array_unref(rig.held.open);
    g_array_unref(rig.held.mapped);
    g_array_unref(rig.held.guarded);
    g_free(rig.folder);
}

TCase *rig_case(const char *name)
{
    TCase *tests = tcase_create(name);
    tcase_add_checked_fixture(tests, setup, teardown);
    tcase_set_timeout(tests, 120);
    return tests;
}

void rig_reopen(void)
{
    if (rig.directory >= 0) close(rig.directory);
    rig.directory = open("data", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    ck_assert_int_ge(rig.directory, 0);
}

void shell(const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    g_autofree char *command = g_strdup_vprintf(format, arguments);
    va_end(arguments);
    ck_assert_msg(system(command) == 0, "failed: %s", command);
}

void write_random(const char *path, uint64_t offset, size_t size)
{
    static uint64_t state = 1;
    g_autofree uint64_t *words = g_new(uint64_t, size / 8 + 1);
    for (size_t i = 0; i <= size / 8; i++) {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        words[i] = state;
    }
    int file = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
    ck_assert_int_eq(pwrite(file, words, size, (off_t)offset), (ssize_t)size);
    close(file);
}

static int64_t file_time_ns(void)
{
    struct stat status;
    ck_assert_int_eq(utimensat(AT_FDCWD, ".", NULL, 0), 0);
    ck_assert_int_eq(stat(".", &status), 0);
    return (int64_t)status.st_ctim.tv_sec * 1000000000 + status.st_ctim.tv_nsec;
}

void rig_age_files(void)
{
    for (int64_t before_ns = file_time_ns(); file_time_ns() == before_ns;)
        g_usleep(1000);
    rig.clock_step_seconds = 3600;
}

uint64_t bytes_read(void)
{
    g_autofree char *text = NULL;
    if (!g_file_get_contents("/proc/self/io", &text, NULL, NULL)) return 0;
    return g_ascii_strtoull(text + strlen("rchar: "), NULL, 10);
}

/* ---------------------------------------------------------------- versions */

bool rig_differs(void)
{
    bool differs = false;
    GError *error = NULL;
    if (!file_check(rig.index, rig.directory, &rig.options, &differs, &error))
        ck_abort_msg("%s", error->message);
    return differs;
}

static char *link_path(size_t number)
{
    return g_strdup_printf("link-%zu", number);
}

static void store(const struct capture_object *object)
{
    rig.object_bytes = object->spool->size;
    rig.size_bytes = object->size_bytes;
    g_autofree char *bytes = g_malloc((size_t)rig.object_bytes);
    ck_assert(file_spool_read(object->spool, 0, bytes, (size_t)rig.object_bytes, NULL));
    if (object->parent_id != 0) ck_assert_uint_eq(object->parent_id, rig.content_id);
    else rig.link_count = 0;
    rig.content_id++;
    g_autofree char *path = link_path(rig.link_count++);
    unlink(path);
    ck_assert(g_file_set_contents_full(path, bytes, (gssize)rig.object_bytes,
                                       G_FILE_SET_CONTENTS_NONE, 0644, NULL));
}

bool rig_try_save(GError **error)
{
    struct file_capture *capture;
    struct capture_object object;
    if (!file_capture_take(rig.index, rig.directory, &rig.options, &capture, error)) return false;
    if (capture == NULL) return false;
    if (!file_capture_finish(capture, &rig.options, &object, error)) {
        file_capture_free(capture);
        return false;
    }
    store(&object);
    file_capture_commit(capture, rig.index, rig.options.watch, rig.content_id);
    return true;
}

bool rig_save(void)
{
    GError *error = NULL;
    bool is_saved = rig_try_save(&error);
    if (error != NULL) ck_abort_msg("%s", error->message);
    return is_saved;
}

/* As a server sends it. */
static int download(void)
{
    int chain = memfd_create("chain", MFD_CLOEXEC);
    for (size_t i = rig.link_count; i > 0; i--) {
        g_autofree char *path = link_path(i - 1), *bytes = NULL;
        gsize size;
        uint8_t length[8];
        ck_assert(g_file_get_contents(path, &bytes, &size, NULL));
        little_endian_put(length, size, sizeof length);
        ck_assert(write(chain, length, 8) == 8 && write(chain, bytes, size) == (ssize_t)size);
    }
    return chain;
}

struct file_index *rig_try_restore(const struct ownership *owner, GError **error)
{
    ck_assert(folder_remove("restored", NULL));
    ck_assert_int_eq(mkdir("restored", 0700), 0);
    int directory = open("restored", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    struct restore_options options = {
        .chain = download(),
        .content_id = rig.content_id,
        .owner = owner,
        .unpacker = rig.unpacker,
        .cancelled = rig.options.cancelled,
    };
    struct file_index *index = file_restore(directory, &options, error);
    close(directory);
    close(options.chain);
    return index;
}

static ssize_t read_link(void *data, size_t position, void *bytes, size_t size, uint64_t offset,
                         GError **error)
{
    (void)data, (void)error;
    g_autofree char *path = link_path(rig.link_count - 1 - position);
    int file = open(path, O_RDONLY | O_CLOEXEC);
    ssize_t count = pread(file, bytes, size, (off_t)offset);
    ck_assert_int_ge(count, 0);
    close(file);
    return count;
}

static bool run_filter(struct unpacker_options options, const char *output, uint64_t *size_bytes,
                       GError **error)
{
    options.program = rig.unpacker;
    options.output = open(output, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
    options.read_link = read_link;
    options.max_bytes = rig.max_bytes;
    struct unpacker *unpacker = unpacker_start(&options, error);
    ck_assert_ptr_nonnull(unpacker);
    close(options.output);
    bool done = unpacker_finish(unpacker, size_bytes, error);
    unpacker_free(unpacker);
    return done;
}

bool rig_import(const char *input, uint64_t *size_bytes, GError **error)
{
    const struct unpacker_options options = {.mode = UNPACKER_IMPORT,
                                             .input = open(input, O_RDONLY | O_CLOEXEC)};
    bool done = run_filter(options, "link-0", size_bytes, error);
    close(options.input);
    rig.link_count = 1;
    rig.content_id++;
    return done;
}

bool rig_filter(enum unpacker_mode mode, size_t count, const char *output, GError **error)
{
    return run_filter((struct unpacker_options){.mode = mode, .link_count = count}, output, NULL,
                      error);
}

void rig_merge(size_t count)
{
    GError *error = NULL;
    if (!rig_filter(count == rig.link_count ? UNPACKER_REBASE : UNPACKER_MERGE, count, "merged",
                    &error))
        ck_abort_msg("%s", error->message);
    rig.link_count -= count - 1;
    g_autofree char *path = link_path(rig.link_count - 1);
    ck_assert_int_eq(rename("merged", path), 0);
}

/* ---------------------------------------------------------------- expectations */

static void expect_same_content(const char *first, const char *second)
{
    g_autofree char *bytes = NULL, *others = NULL;
    gsize size, other_size;
    ck_assert(g_file_get_contents(first, &bytes, &size, NULL));
    ck_assert(g_file_get_contents(second, &others, &other_size, NULL));
    ck_assert_msg(size == other_size && memcmp(bytes, others, size) == 0, "content of %s", second);
}

static void expect_same_entries(const char *first, const char *second)
{
    struct stat one, other;
    ck_assert_int_eq(lstat(first, &one), 0);
    ck_assert_int_eq(lstat(second, &other), 0);
    ck_assert_msg(one.st_mode == other.st_mode, "mode of %s", second);
    ck_assert_msg(one.st_mtim.tv_sec == other.st_mtim.tv_sec &&
                      one.st_mtim.tv_nsec == other.st_mtim.tv_nsec,
                  "time of %s", second);
    if (S_ISDIR(one.st_mode)) expect_same_trees(first, second);
    if (S_ISREG(one.st_mode)) {
        ck_assert_msg(one.st_nlink == other.st_nlink, "links of %s", second);
        expect_same_content(first, second);
    }
    if (S_ISLNK(one.st_mode)) {
        g_autofree char *target = g_file_read_link(first, NULL);
        g_autofree char *other_target = g_file_read_link(second, NULL);
        ck_assert_str_eq(target, other_target);
    }
}

void expect_same_trees(const char *first, const char *second)
{
    struct dirent **names, **others;
    int count = scandir(first, &names, NULL, alphasort);
    ck_assert_int_gt(count, 0);
    ck_assert_msg(scandir(second, &others, NULL, alphasort) == count, "entries of %s", second);
    for (int i = 0; i < count; i++) {
        const char *name = names[i]->d_name;
        ck_assert_str_eq(name, others[i]->d_name);
        g_autofree char *path = g_strconcat(first, "/", name, NULL);
        g_autofree char *other = g_strconcat(second, "/", name, NULL);
        if (strcmp(name, ".") != 0 && strcmp(name, "..") != 0) expect_same_entries(path, other);
        free(names[i]);
        free(others[i]);
    }
    free(names);
    free(others);
}

void expect_restorable(void)
{
    GError *error = NULL;
    struct file_index *index = rig_try_restore(NULL, &error);
    if (index == NULL) ck_abort_msg("%s", error->message);
    file_index_free(index);
    expect_same_trees("data", "restored");
}

void expect_exportable(void)
{
    ck_assert(rig_filter(UNPACKER_EXPORT, rig.link_count, "exported", NULL));
    shell("rm -rf untarred && mkdir untarred && "
          "tar --warning=none --no-same-owner -xpf exported -C untarred");
    expect_same_trees("data", "untarred");
}

/* It has an index of its own, so that it teaches the rig's nothing. */
void expect_all_saved(void)
{
    struct capture_options options = rig.options;
    options.is_thorough = true;
    options.watch = NULL;
    ck_assert(file_index_store(rig.index, "index", false, NULL));
    struct file_index *index = file_index_read("index", NULL);
    bool differs = true;
    ck_assert(index != NULL && file_check(index, rig.directory, &options, &differs, NULL));
    ck_assert_msg(!differs, "the full comparison has found a change that the watch has missed");
    file_index_free(index);
}

void expect_error(GError **error, int code, const char *text)
{
    ck_assert_msg(*error != NULL, "no error with '%s'", text);
    ck_assert_msg(error_is(*error, code) && strstr((*error)->message, text) != NULL,
                  "wanted '%s', but got %d, '%s'", text, (*error)->code, (*error)->message);
    ck_assert(g_utf8_validate((*error)->message, -1, NULL));
    g_clear_error(error);
}
