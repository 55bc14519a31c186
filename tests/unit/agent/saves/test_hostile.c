#include "lib/base/each.h"
#include "lib/base/error.h"
#include "lib/base/files/descent.h"
#include "lib/pack/entry_rules.h"
#include "lib/pack/unpacker.h"
#include "tests/unit/agent/saves/files_rig.h"
#include <fcntl.h>
#include <sched.h>
#include <stdio.h>
#include <sys/mount.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>
#include <zstd.h>

/* ---------------------------------------------------------------- directories */

START_TEST(a_deep_directory_is_saved_with_few_descriptors)
{
    shell("mkdir -p data/$(printf 'd/%%.0s' $(seq 1500)) && cd data && "
          "for depth in 31 32 33 34 200 1500; do echo $depth >$(printf 'd/%%.0s' $(seq $depth))z; "
          "done");
    struct rlimit usual;
    ck_assert_int_eq(getrlimit(RLIMIT_NOFILE, &usual), 0);
    ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &(struct rlimit){100, usual.rlim_max}), 0);
    ck_assert(rig_save());
    ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &usual), 0);
    expect_restorable();
    expect_exportable();
}
END_TEST

START_TEST(a_walk_does_not_return_into_another_directory)
{
    shell("mkdir -p data/$(printf 'd/%%.0s' $(seq %d))", DESCENT_OPEN_LEVELS + 1);
    struct descent descent = {.directory = rig.directory};
    struct descent_step steps[DESCENT_OPEN_LEVELS + 1];
    EACH_IN (struct descent_step, step, steps, G_N_ELEMENTS(steps))
        *step = descent_enter(&descent, openat(descent.directory, "d", O_RDONLY | O_CLOEXEC));
    shell("mv data/$(printf 'd/%%.0s' $(seq %d)) moved", DESCENT_OPEN_LEVELS + 1);
    for (size_t level = G_N_ELEMENTS(steps); level-- > 0;)
        ck_assert_int_eq(descent_leave(&descent, steps[level]), level < DESCENT_OPEN_LEVELS);
    ck_assert_int_eq(descent.directory, rig.directory);
}
END_TEST

START_TEST(a_directory_above_a_limit_is_not_saved)
{
    GError *error = NULL;
    shell("truncate -s 9T data/sparse");
    ck_assert(!rig_try_save(&error));
    expect_error(&error, ERROR_TOO_LARGE, "with their holes");
    shell("rm data/sparse && mkdir -p data/$(printf '\\377%%0250d/' $(seq 17))");
    ck_assert(!rig_try_save(&error));
    expect_error(&error, ERROR_TOO_LARGE, "longer than 4095 bytes");
}
END_TEST

START_TEST(a_removed_directory_is_not_saved_as_an_empty_one)
{
    GError *error = NULL;
    write_random("data/db", 0, 10);
    ck_assert(rig_save());
    shell("rm -r data");
    ck_assert(!rig_try_save(&error));
    ck_assert_ptr_nonnull(error);
    g_error_free(error);
}
END_TEST

START_TEST(a_file_that_the_user_cannot_read_is_not_saved)
{
    if (geteuid() != 0) return;
    GError *error = NULL;
    shell("chown %d:%d data && echo public >data/public", NOBODY, NOBODY);
    ck_assert(rig_save());
    shell("echo secret >shadow && chmod 640 shadow && ln shadow data/link && rm shadow");
    ck_assert(!rig_try_save(&error));
    expect_error(&error, ERROR_FAILED, "'link' belongs to user 0");
}
END_TEST

static void *swap_with_links(void *is_done)
{
    while (!*(atomic_bool *)is_done) {
        renameat2(AT_FDCWD, "data/directory", AT_FDCWD, "data/directory-link", RENAME_EXCHANGE);
        renameat2(AT_FDCWD, "data/file", AT_FDCWD, "data/file-link", RENAME_EXCHANGE);
        renameat2(AT_FDCWD, "data/file", AT_FDCWD, "data/fifo", RENAME_EXCHANGE);
    }
    return NULL;
}

START_TEST(a_link_that_appears_during_a_capture_is_not_followed)
{
    shell("mkdir outside data/directory && echo secret >outside/file && cd data && "
          "echo public | tee file >directory/file && mkfifo fifo && "
          "ln -s ../outside directory-link && ln -s ../outside/file file-link");
    ck_assert(rig_save());
    atomic_bool is_done = false;
    GThread *swapper = g_thread_new("swapper", swap_with_links, &is_done);
    for (int i = 0; i < 500; i++) {
        struct file_capture *capture;
        struct capture_object object;
        g_autoptr(GError) error = NULL;
        if (!file_capture_take(rig.index, rig.directory, &rig.options, &capture, &error))
            ck_assert_msg(error_is(error, ERROR_AGAIN), "%s", error->message);
        if (capture == NULL) continue;
        char packed[4096], plain[4096];
        ck_assert(file_capture_finish(capture, &rig.options, &object, NULL));
        uint64_t packed_size = MIN(object.spool->size, sizeof packed);
        ck_assert(file_spool_read(object.spool, 0, packed, (size_t)packed_size, NULL));
        size_t size = ZSTD_decompress(plain, sizeof plain, packed, (size_t)packed_size);
        ck_assert(!ZSTD_isError(size));
        ck_assert_ptr_null(memmem(plain, size, "secret", 6));
        file_capture_free(capture);
    }
    is_done = true;
    g_thread_join(swapper);
}
END_TEST

/* False without the privilege. */
static bool mount_small_disk(const char *path)
{
    if (unshare(CLONE_NEWNS) != 0 || mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0)
        return false;
    ck_assert_int_eq(mkdir(path, 0700), 0);
    ck_assert_int_eq(mount("tmpfs", path, "tmpfs", 0, "size=2m"), 0);
    /* The descriptor belongs to the old namespace. */
    rig_reopen();
    return true;
}

START_TEST(mounts_are_left_out)
{
    if (!mount_small_disk("data/disk")) return;
    shell("echo a >data/disk/a && echo secret >outside && touch data/bound data/kept");
    ck_assert_int_eq(mount("outside", "data/bound", NULL, MS_BIND, NULL), 0);
    ck_assert(rig_save());
    ck_assert(rig_filter(UNPACKER_EXPORT, 1, "exported", NULL));
    shell("test $(tar -tf exported) = kept");
    ck_assert(umount("data/disk") == 0 && umount("data/bound") == 0);
}
END_TEST

START_TEST(a_full_disk_fails_only_large_saves_and_restores)
{
    GError *error = NULL;
    if (!mount_small_disk("small")) return;
    write_random("data/db", 0, 5 << 20);
    rig.options.scratch = "small";
    ck_assert(!rig_try_save(&error));
    expect_error(&error, ERROR_NO_SPACE, "space");
    rig.options.scratch = ".";
    ck_assert(rig_save());
    rig.options.scratch = "small";
    write_random("data/db", 0, 3 << 20);
    ck_assert(rig_save());

    ck_assert(!rig_filter(UNPACKER_EXPORT, 2, "small/archive", &error));
    expect_error(&error, ERROR_NO_SPACE, "space");
    shell("rm small/archive && ln -s ../link-0 ../link-1 small");
    ck_assert_int_eq(chdir("small"), 0);
    ck_assert_ptr_null(rig_try_restore(NULL, &error));
    expect_error(&error, ERROR_NO_SPACE, "space");
    ck_assert(chdir("..") == 0 && umount("small") == 0);
}
END_TEST

START_TEST(every_step_can_be_cancelled)
{
    GError *error = NULL;
    atomic_bool cancelled = false;
    struct file_capture *capture;
    bool differs;
    rig.options.cancelled = &cancelled;
    write_random("data/db", 0, 10);
    ck_assert(rig_save());
    write_random("data/db", 0, 10);
    ck_assert(file_capture_take(rig.index, rig.directory, &rig.options, &capture, NULL));
    cancelled = true;
    ck_assert(!file_capture_finish(capture, &rig.options, &(struct capture_object){0}, &error));
    expect_error(&error, ERROR_AGAIN, "cancelled");
    file_capture_free(capture);
    ck_assert(!file_check(rig.index, rig.directory, &rig.options, &differs, &error));
    expect_error(&error, ERROR_AGAIN, "cancelled");
    ck_assert(!rig_try_save(&error));
    expect_error(&error, ERROR_AGAIN, "cancelled");
    ck_assert_ptr_null(rig_try_restore(NULL, &error));
    expect_error(&error, ERROR_AGAIN, "cancelled");
    ck_assert_int_eq(waitpid(-1, NULL, WNOHANG), -1);
}
END_TEST

/* ---------------------------------------------------------------- objects */

static const struct {
    const char *command; /* makes "base" in a directory that has "f" and "l", a link to outside */
    enum error_code code;
    const char *text;
} bad_archives[] = {
    {"echo text >base", ERROR_INVALID, "cannot read the archive"},
    {": >base", ERROR_INVALID, "cannot read the archive"},
    {"tar -cf base f && truncate -s 3000 base", ERROR_INVALID, "cannot read the archive"},
    {"echo >a && tar -cf base a f && truncate -s 1024 base", ERROR_INVALID, "its end is missing"},
    {"tar --zstd -cf base f && truncate -s 3000 base", ERROR_INVALID, "cannot read the archive"},
    {"tar -Pcf base --transform s,f,../outside/f, f", ERROR_INVALID, "not inside"},
    {"tar -Pcf base --transform s,f,$PWD/outside/f, f", ERROR_INVALID, "not inside"},
    {"tar -cf base --transform s,^f,l/f, l f", ERROR_INVALID, "not a directory"},
    {"tar -cf base --transform s,^f,l, l f", ERROR_INVALID, "occurs twice"},
    {"ln f h && tar -Pcf base --transform s,^f,../f,RS f h", ERROR_INVALID, "hard link"},
    {"truncate -s 9T s && tar -Scf base s", ERROR_TOO_LARGE, "with their holes"},
    {"cat f f f >g && tar -cf base g", ERROR_TOO_LARGE, "larger than"},
};

START_TEST(a_bad_archive_is_not_imported)
{
    GError *error = NULL;
    write_random("f", 0, 10000);
    shell("mkdir outside && ln -s ../outside l && %s", bad_archives[_i].command);
    rig.max_bytes = 25000;
    ck_assert(!rig_import("base", NULL, &error));
    expect_error(&error, bad_archives[_i].code, bad_archives[_i].text);
    ck_assert_int_eq(rmdir("outside"), 0);
}
END_TEST

#define LINK {.type = ENTRY_SYMBOLIC_LINK, .path = "l", .target = "../outside"}

static const struct {
    struct entry entries[3];
    const char *text;
} bad_streams[] = {
    {{{.type = ENTRY_FILE, .path = "../outside/f"}}, "not inside"},
    {{{.type = ENTRY_FILE, .path = "/f"}}, "not inside"},
    {{LINK, {.type = ENTRY_FILE, .path = "l/f"}}, "not a directory"},
    {{LINK, {.type = ENTRY_DIRECTORY, .path = "l"}}, "'l' "},
    {{LINK, {.type = ENTRY_HARD_LINK, .path = "m", .target = "l"}}, "hard link"},
    {{{.type = ENTRY_HARD_LINK, .path = "m", .target = "../base"}}, "hard link"},
    {{{.type = ENTRY_FILE, .path = "f", .mode = 04755}}, "invalid mode"},
    {{{.type = ENTRY_SYMBOLIC_LINK, .path = "l"}}, "invalid target"},
    {{{.type = 77, .path = "f"}}, "invalid type"},
    {{{.type = ENTRY_FILE, .path = "f", .size = UINT64_MAX}}, "invalid size"},
};

/* A file's content is said to be in the parent. */
static GByteArray *stream_of(const struct entry *entries)
{
    GByteArray *bytes = g_byte_array_new();
    struct byte_sink sink = {.write = byte_array_write, .data = bytes};
    entry_stream_write_start(&sink);
    for (const struct entry *entry = entries;; entry++) {
        g_autoptr(GArray) runs = g_array_new(false, false, sizeof(struct run));
        runs_extend(runs, RUN_OLD, entry->size);
        entry_write(&sink, entry);
        runs_write(&sink, runs);
        if (entry->type == ENTRY_END) break;
    }
    byte_sink_flush(&sink, NULL);
    return bytes;
}

static void use_difference(const struct entry *entries)
{
    g_autoptr(GByteArray) stream = stream_of(entries);
    char packed[1024];
    size_t size = ZSTD_compress(packed, sizeof packed, stream->data, stream->len, 1);
    ck_assert(g_file_set_contents("link-1", packed, (gssize)size, NULL));
    rig.link_count = 2;
}

START_TEST(a_bad_stream_is_refused_as_a_difference_and_from_a_subverted_helper)
{
    GError *error = NULL;
    shell("mkdir outside && touch data/a");
    ck_assert(rig_save());
    use_difference(bad_streams[_i].entries);
    ck_assert_ptr_null(rig_try_restore(NULL, &error));
    expect_error(&error, ERROR_INVALID, bad_streams[_i].text);

    g_autoptr(GByteArray) stream = stream_of(bad_streams[_i].entries);
    ck_assert(g_file_set_contents("stream", (char *)stream->data, stream->len, NULL));
    shell("printf '#!/bin/sh\\n/bin/cat stream; echo 0 >&2' >helper && chmod +x helper");
    rig.unpacker = "./helper";
    ck_assert_ptr_null(rig_try_restore(NULL, &error));
    expect_error(&error, ERROR_INVALID, bad_streams[_i].text);
    ck_assert_int_eq(rmdir("outside"), 0);
}
END_TEST

START_TEST(a_damaged_difference_is_refused)
{
    GError *error = NULL;
    write_random("data/db", 0, 10000);
    ck_assert(rig_save());
    write_random("data/db", 0, 10);
    ck_assert(rig_save());
    shell("cp link-1 good && truncate -s -1 link-1");
    ck_assert_ptr_null(rig_try_restore(NULL, &error));
    expect_error(&error, ERROR_INVALID, "truncated");
    shell("cp good link-1");
    write_random("link-1", 2000, 8);
    ck_assert_ptr_null(rig_try_restore(NULL, &error));
    expect_error(&error, ERROR_INVALID, "checksum");
    use_difference((struct entry[2]){{.type = ENTRY_FILE, .path = "db", .size = 10001}});
    ck_assert_ptr_null(rig_try_restore(NULL, &error));
    expect_error(&error, ERROR_INVALID, "does not fit its parent");
}
END_TEST

START_TEST(a_damaged_index_is_refused)
{
    GError *error = NULL;
    ck_assert_ptr_null(file_index_read("index", &error));
    expect_error(&error, ERROR_NOT_FOUND, "index");
    write_random("data/db", 0, 100000);
    ck_assert(rig_save());
    ck_assert(file_index_store(rig.index, "index", false, NULL));
    write_random("data/db", 0, 10);
    ck_assert(rig_save());
    ck_assert(file_index_store(rig.index, "index", false, NULL));
    shell("truncate -s -1 index");
    struct file_index *older = file_index_read("index", NULL);
    ck_assert_uint_eq(file_index_content(older), 1);
    file_index_free(older);
    write_random("index", 150, 8);
    ck_assert_ptr_null(file_index_read("index", &error));
    expect_error(&error, ERROR_INVALID, "damaged");
}
END_TEST

/* The write exceeds the pipe's buffer, so it returns only after the helper has begun to read. */
START_TEST(the_helper_is_confined_before_it_reads)
{
    static const char bytes[4 << 20];
    shell("truncate -s 5M f && tar -cf header f && truncate -s 512 header");
    g_autofree char *header = NULL;
    ck_assert(g_file_get_contents("header", &header, NULL, NULL));
    shell("printf '#!/bin/sh\\necho $$ >pid; exec %s \"$@\"' >helper && chmod +x helper",
          UNPACKER_PATH);
    int ends[2];
    ck_assert_int_eq(pipe2(ends, O_CLOEXEC), 0);
    struct unpacker_options options = {.program = "./helper",
                                       .mode = UNPACKER_IMPORT,
                                       .input = ends[0],
                                       .output = open("/dev/null", O_WRONLY | O_CLOEXEC),
                                       .max_bytes = 1 << 30};
    struct unpacker *unpacker = unpacker_start(&options, NULL);
    close(ends[0]);
    ck_assert_int_eq(write(ends[1], header, 512), 512);
    ck_assert_int_eq(write(ends[1], bytes, sizeof bytes), sizeof bytes);
    shell("cd /proc/$(cat pid) && grep -q '^Max open files *0 *0' limits && "
          "grep -q '^NoNewPrivs:.1' status && grep -q '^CapPrm:.0*$' status && "
          "! grep -q '^Uid:.0' status");
    unpacker_free(unpacker);
    close(options.output);
}
END_TEST

TCase *case_hostile(void)
{
    TCase *tests = rig_case("hostile");
    tcase_add_test(tests, a_deep_directory_is_saved_with_few_descriptors);
    tcase_add_test(tests, a_walk_does_not_return_into_another_directory);
    tcase_add_test(tests, a_directory_above_a_limit_is_not_saved);
    tcase_add_test(tests, a_removed_directory_is_not_saved_as_an_empty_one);
    tcase_add_test(tests, a_file_that_the_user_cannot_read_is_not_saved);
    tcase_add_test(tests, a_link_that_appears_during_a_capture_is_not_followed);
    tcase_add_test(tests, mounts_are_left_out);
    tcase_add_test(tests, a_full_disk_fails_only_large_saves_and_restores);
    tcase_add_test(tests, every_step_can_be_cancelled);
    tcase_add_loop_test(tests, a_bad_archive_is_not_imported, 0, G_N_ELEMENTS(bad_archives));
    tcase_add_loop_test(tests, a_bad_stream_is_refused_as_a_difference_and_from_a_subverted_helper,
                        0, G_N_ELEMENTS(bad_streams));
    tcase_add_test(tests, a_damaged_difference_is_refused);
    tcase_add_test(tests, a_damaged_index_is_refused);
    tcase_add_test(tests, the_helper_is_confined_before_it_reads);
    return tests;
}
