#include "tests/unit/agent/saves/files_rig.h"
#include "lib/base/error.h"
#include "lib/base/files/folder.h"
#include "lib/pack/unpacker.h"
#include <dirent.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

struct rig rig;

int __real_clock_gettime(clockid_t clock, struct timespec *now);
int __wrap_clock_gettime(clockid_t clock, struct timespec *now);

int __wrap_clock_gettime(clockid_t clock, struct timespec *now)
{
    int result = __real_clock_gettime(clock, now);
    if (clock == CLOCK_REALTIME) now->tv_sec += rig.clock_step_seconds;
    return result;
}

static void setup(void)
{
    rig = (struct rig){
        .folder = g_dir_make_tmp("brood-files-XXXXXX", NULL),
        .directory = -1,
        .index = file_index_new(),
        .options = {.max_bytes = 1 << 30, .scratch = ".", .unpacker = UNPACKER_PATH},
    };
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

/* ---------------------------------------------------------------- versions */

bool rig_differs(void)
{
    bool differs = false;
    GError *error = NULL;
    if (!file_check(rig.index, rig.directory, &rig.options, &differs, &error))
        ck_abort_msg("%s", error->message);
    return differs;
}

static void store(const struct capture_object *object)
{
    g_autofree char *bytes = g_malloc(object->object_bytes + 1);
    ck_assert_int_eq(read(object->descriptor, bytes, object->object_bytes + 1),
                     (ssize_t)object->object_bytes);
    rig.number++;
    rig.has_difference = object->base_id != 0;
    rig.object_bytes = object->object_bytes;
    if (rig.has_difference) ck_assert_uint_eq(object->base_id, rig.base_id);
    else rig.base_id = rig.number;
    const char *path = rig.has_difference ? "difference" : "base";
    unlink(path);
    ck_assert(g_file_set_contents_full(path, bytes, (gssize)object->object_bytes,
                                       G_FILE_SET_CONTENTS_NONE, 0644, NULL));
}

Brood__FilesVersion rig_version(void)
{
    Brood__FilesVersion version = BROOD__FILES_VERSION__INIT;
    version.number = MAX(rig.number, 1);
    version.base_id = MAX(rig.base_id, 1);
    version.difference_id = rig.has_difference ? version.number : 0;
    return version;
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
    file_index_free(rig.index);
    const Brood__FilesVersion version = rig_version();
    rig.index = file_capture_commit(capture, &version);
    ck_assert_uint_eq(object.size_bytes, file_index_size_bytes(rig.index));
    return true;
}

bool rig_save(void)
{
    GError *error = NULL;
    bool is_saved = rig_try_save(&error);
    if (error != NULL) ck_abort_msg("%s", error->message);
    return is_saved;
}

struct file_index *rig_try_restore(const struct ownership *owner, GError **error)
{
    ck_assert(folder_remove("restored", NULL));
    ck_assert_int_eq(mkdir("restored", 0700), 0);
    int directory = open("restored", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    const Brood__FilesVersion version = rig_version();
    struct restore_options options = {
        .base = open("base", O_RDONLY | O_CLOEXEC),
        .difference = rig.has_difference ? open("difference", O_RDONLY | O_CLOEXEC) : -1,
        .version = &version,
        .max_bytes = rig.options.max_bytes,
        .owner = owner,
        .unpacker = rig.options.unpacker,
        .cancelled = rig.options.cancelled,
    };
    struct file_index *index = file_restore(directory, &options, error);
    close(directory);
    close(options.base);
    if (rig.has_difference) close(options.difference);
    return index;
}

bool rig_rewrite(const char *input, bool has_difference, const char *output, uint64_t *size_bytes,
                 GError **error)
{
    struct unpacker_options options = {
        .program = rig.options.unpacker,
        .mode = UNPACKER_REWRITE,
        .input = open(input, O_RDONLY | O_CLOEXEC),
        .difference = has_difference ? open("difference", O_RDONLY | O_CLOEXEC) : -1,
        .output = open(output, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644),
        .max_bytes = rig.options.max_bytes,
    };
    struct unpacker *unpacker = unpacker_start(&options, error);
    ck_assert_ptr_nonnull(unpacker);
    close(options.input);
    close(options.output);
    if (has_difference) close(options.difference);
    bool done = unpacker_finish(unpacker, size_bytes, error);
    unpacker_free(unpacker);
    return done;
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

void expect_error(GError **error, int code, const char *text)
{
    ck_assert_msg(*error != NULL, "no error with '%s'", text);
    ck_assert_msg(error_is(*error, code) && strstr((*error)->message, text) != NULL,
                  "wanted '%s', but got %d, '%s'", text, (*error)->code, (*error)->message);
    ck_assert(g_utf8_validate((*error)->message, -1, NULL));
    g_clear_error(error);
}
