#include "lib/base/files/folder.h"
#include "lib/model/limits.h"
#include "tests/lib/cases.h"
#include "tests/unit/agent/saves/files_rig.h"
#include <fcntl.h>
#include <grp.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

/* ---------------------------------------------------------------- random changes */

static uint32_t below(GRand *random, uint32_t end)
{
    return (uint32_t)g_rand_int_range(random, 0, (gint32)end);
}

/* The names sort on both sides of '/'. Others are not UTF-8, not composed, or too long for a plain
 * tar header. */
static char *random_path(GRand *random)
{
    g_autofree char *long_name = g_strnfill(200, 'n');
    const char *names[] = {"a", "a", "a", "a.b", "a0", "\xff\n", "e\xcc\x81", long_name};
    GString *path = g_string_new("data");
    for (uint32_t depth = 1 + below(random, 5) / 2; depth > 0; depth--)
        g_string_append_printf(path, "/%s", names[below(random, G_N_ELEMENTS(names))]);
    return g_string_free(path, false);
}

static uint32_t random_size(GRand *random)
{
    const uint32_t ends[] = {10, 10000, 300000};
    uint32_t size = below(random, ends[below(random, G_N_ELEMENTS(ends))]);
    return g_rand_boolean(random) ? size : size / 4096 * 4096;
}

static int change_content(GRand *random, const char *path)
{
    static const char zeros[3 * 4096];
    int file = open(path, O_WRONLY | O_CREAT | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0644);
    if (file < 0) return -1;
    uint32_t offset = random_size(random), size = random_size(random), kind = below(random, 5);
    if (kind == 0) ck_assert_int_eq(ftruncate(file, offset), 0);
    else if (kind == 1) ck_assert_int_gt(pwrite(file, zeros, sizeof zeros, offset), 0);
    else write_random(path, offset, size);
    return close(file);
}

/* Fails, harmlessly, whenever the paths do not suit the change. No link leads anywhere. */
static int change_randomly(GRand *random)
{
    static const mode_t modes[] = {0700, 0755, 01777, 0741};
    g_autofree char *path = random_path(random), *other = random_path(random);
    g_autofree char *target = g_strconcat("/nonexistent/", other, NULL);
    const struct timespec times[] = {{.tv_sec = 1}, {below(random, 1 << 30), below(random, 1000)}};
    struct stat status;
    switch (below(random, 14)) {
    case 0:
    case 1: return mkdir(path, 0755);
    case 2: return symlink(target, path);
    case 3: return mkfifo(path, 0640);
    case 4: return rename(path, other);
    case 5: return folder_remove(path, NULL) ? 0 : -1;
    case 6: return chmod(path, modes[below(random, G_N_ELEMENTS(modes))]);
    case 7: return utimensat(AT_FDCWD, path, times, AT_SYMLINK_NOFOLLOW);
    case 8:
    case 9:
        if (lstat(path, &status) != 0 || !S_ISREG(status.st_mode)) return -1;
        return link(path, other);
    default: return change_content(random, path);
    }
}

/* Continues with the restored directory and its index, as another node would. */
static void move_to_another_node(void)
{
    file_index_free(rig.index);
    rig.index = rig_try_restore(NULL, NULL);
    ck_assert_ptr_nonnull(rig.index);
    expect_same_trees("data", "restored");
    rig_watch_anew();
    ck_assert(folder_remove("data", NULL));
    ck_assert_int_eq(rename("restored", "data"), 0);
    rig_reopen();
}

static void restart_agent(void)
{
    ck_assert(file_index_store(rig.index, "index", false, NULL));
    file_index_free(rig.index);
    rig.index = file_index_read("index", NULL);
    ck_assert_ptr_nonnull(rig.index);
    ck_assert_uint_eq(file_index_content(rig.index), rig.content_id);
    rig_watch_anew();
}

static void lose_a_capture(void)
{
    struct file_capture *capture;
    ck_assert(file_capture_take(rig.index, rig.directory, &rig.options, &capture, NULL));
    file_capture_free(capture);
}

START_TEST(every_version_equals_the_directory_that_was_saved)
{
    g_autoptr(GRand) random = g_rand_new_with_seed((guint32)_i);
    write_random("data/a0", 0, 50000);
    unsigned differences = 0;
    for (int round = 0; round < 25; round++) {
        for (uint32_t count = below(random, 12); count > 0;)
            if (change_randomly(random) == 0) count--;
        rig.clock_step_seconds = 0;
        if (g_rand_boolean(random)) rig_age_files();
        if (below(random, 5) == 0) lose_a_capture();
        bool differs = rig_differs();
        if (_i % 3 == 2) g_clear_pointer(&rig.options.watch, file_watch_free);
        ck_assert(rig_save() == differs);
        ck_assert(!rig_differs());
        differences += rig.link_count > 1;
        if (rig.link_count > 1 && below(random, 5) == 0)
            rig_merge(2 + below(random, (uint32_t)rig.link_count - 1));
        if (rig.link_count == 0) continue;
        if (below(random, 4) == 0) restart_agent();
        if (below(random, 4) == 0) expect_exportable();
        if (below(random, 4) == 0) move_to_another_node();
        else expect_restorable();
    }
    ck_assert_uint_gt(differences, 0);
}
END_TEST

/* A change often has a single event, so a watch that drops any cannot pass. */
START_TEST(the_watch_finds_what_the_full_comparison_does)
{
    g_autoptr(GRand) random = g_rand_new_with_seed((guint32)_i);
    for (int round = 0; round < 400; round++) {
        for (uint32_t count = 1 + below(random, 8) / 6; count > 0;)
            if (change_randomly(random) == 0) count--;
        if (below(random, 10) == 0) lose_a_capture();
        if (g_rand_boolean(random) || rig_differs()) rig_save();
        expect_all_saved();
    }
    expect_restorable();
}
END_TEST

/* ---------------------------------------------------------------- costs */

START_TEST(an_empty_directory_without_a_version_needs_no_save)
{
    ck_assert(!rig_differs());
    ck_assert(!rig_save());
}
END_TEST

START_TEST(an_emptied_directory_is_a_version)
{
    rig.options.is_forced = true;
    ck_assert(rig_save());
    expect_restorable();
    rig.options.is_forced = false;
    shell("echo a >data/a");
    ck_assert(rig_save());
    shell("rm data/a");
    ck_assert(rig_differs());
    ck_assert(rig_save());
    expect_restorable();
}
END_TEST

START_TEST(a_save_holds_only_the_changes_since_the_last_one)
{
    write_random("data/db", 0, 10 << 20);
    shell("cd data && touch $(seq 1000)");
    ck_assert(rig_save());
    for (uint64_t i = 0; i < LIMIT_FILES_LINKS; i++) {
        if (i == 20) move_to_another_node();
        write_random("data/db", i * 20480 + 24, 100);
        ck_assert(rig_save());
        ck_assert_uint_lt(rig.object_bytes, 4400);
    }
    ck_assert_uint_eq(rig.link_count, LIMIT_FILES_LINKS + 1);
    expect_restorable();
    expect_exportable();
}
END_TEST

START_TEST(old_files_are_not_read_again)
{
    struct statfs disk;
    ck_assert_int_eq(statfs("data", &disk), 0);
    if (disk.f_type == TMPFS_MAGIC) return;
    write_random("data/db", 0, 1 << 20);
    ck_assert(rig_save());
    rig_age_files();
    ck_assert(!rig_differs());
    uint64_t before = bytes_read();
    ck_assert(!rig_differs());
    write_random("data/new", 0, 1);
    ck_assert(rig_save());
    ck_assert_uint_lt(bytes_read() - before, 1 << 19);
}
END_TEST

START_TEST(holes_take_no_space)
{
    shell("truncate -s 1T data/all-hole data/some-holes");
    write_random("data/some-holes", 200 << 20, 5000);
    ck_assert(rig_save());
    write_random("data/some-holes", UINT64_C(500) << 30, 5000);
    ck_assert(rig_save());
    ck_assert_uint_lt(rig.size_bytes, 100000);
    file_index_free(rig_try_restore(NULL, NULL));
    ck_assert(rig_filter(UNPACKER_EXPORT, 2, "exported", NULL));
    shell("mkdir untarred && tar -xf exported -C untarred && for copy in restored untarred; do "
          "test $(du -sk $copy | cut -f1) -lt 2000 && "
          "test $(stat -c %%s $copy/* | uniq) = 1099511627776 && "
          "cmp -i 209700000 -n 100000 data/some-holes $copy/some-holes && "
          "cmp -i 500G -n 100000 data/some-holes $copy/some-holes || exit 1; done");
}
END_TEST

START_TEST(a_sparse_file_keeps_a_long_path)
{
    shell("cd data && long=$(printf %%0200d 0) && mkdir $long && "
          "truncate -s 1M $long/ascii $long/café café");
    ck_assert(rig_save());
    expect_restorable();
    expect_exportable();
}
END_TEST

/* ---------------------------------------------------------------- writes that leave no trace */

/* Returns a mapping of "data/db" whose page is dirty, so that further writes change no time. */
static char *map_database(uint64_t *inode)
{
    struct stat status;
    write_random("data/db", 0, 4096);
    int file = open("data/db", O_RDWR | O_CLOEXEC);
    ck_assert_int_eq(fstat(file, &status), 0);
    *inode = status.st_ino;
    char *page = mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    ck_assert_ptr_ne(page, MAP_FAILED);
    close(file);
    page[0]++;
    return page;
}

START_TEST(a_write_through_a_mapping_is_noticed_after_it_is_unmapped)
{
    uint64_t inode;
    char *page = map_database(&inode);
    rig_age_files();
    g_array_append_val(rig.held.open, inode);
    g_array_append_val(rig.held.mapped, inode);
    ck_assert(rig_save());
    g_array_set_size(rig.held.mapped, 0);
    g_array_set_size(rig.held.open, 0);
    restart_agent();
    ck_assert(!rig_differs());
    page[1]++;
    munmap(page, 4096);
    ck_assert(rig_differs());
    ck_assert(rig_save());
    expect_restorable();
}
END_TEST

START_TEST(a_write_that_changes_no_time_is_noticed_in_a_recent_file_or_by_a_thorough_check)
{
    uint64_t inode;
    char *page = map_database(&inode);
    rig.options.is_thorough = _i == 1;
    if (_i == 0) g_array_append_val(rig.held.open, inode);
    rig.clock_step_seconds = _i == 1 ? 3600 : -3600;
    ck_assert(rig_save());
    ck_assert(!rig_differs());
    rig_age_files();
    page[1]++;
    ck_assert(rig_differs());
    ck_assert(rig_save());
    expect_restorable();
}
END_TEST

START_TEST(on_tmpfs_a_short_lived_mapping_is_noticed)
{
    char folder[] = "/dev/shm/brood-files-XXXXXX";
    if (mkdtemp(folder) == NULL) return;
    shell("rmdir data && ln -s %s data", folder);
    rig_reopen();
    write_random("data/db", 0, 4096);
    rig_age_files();
    ck_assert(rig_save());
    int file = open("data/db", O_RDWR | O_CLOEXEC);
    volatile char *page = mmap(NULL, 4096, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    page[0] = (char)(page[0] + 1);
    munmap((void *)page, 4096);
    close(file);
    bool differs = rig_differs();
    ck_assert(folder_remove(folder, NULL));
    ck_assert(differs);
}
END_TEST

/* ---------------------------------------------------------------- users */

START_TEST(an_ordinary_user_saves_what_it_has_made_unreadable)
{
    bool was_root = geteuid() == 0;
    if (was_root) {
        shell("cp %s unpacker && chown -R %d:%d .", UNPACKER_PATH, NOBODY, NOBODY);
        rig.unpacker = "./unpacker";
        ck_assert(setgroups(0, NULL) == 0 && setgid(NOBODY) == 0 &&
                  setresuid(NOBODY, NOBODY, 0) == 0);
        prctl(PR_SET_DUMPABLE, 1L);
    }
    shell("cd data && mkdir -p closed/inner objects && echo a >closed/inner/a && echo b >objects/b "
          "&& ln closed/inner/a link && chmod 0 link closed/inner closed && chmod a-w -R objects");
    ck_assert(rig_differs());
    ck_assert(rig_save());
    ck_assert(!rig_save());
    for (int i = 0; i < 2; i++) /* the second one removes the first */
        file_index_free(rig_try_restore(NULL, NULL));
    shell("for copy in data restored; do (cd $copy && "
          "test \"$(echo $(stat -c %%a closed link objects))\" = '0 0 555' && "
          "chmod u+rx closed && test $(stat -c %%a closed/inner) = 0 && "
          "chmod u+rx closed/inner link) || exit 1; done");
    expect_same_trees("data", "restored");
    if (was_root) ck_assert_int_eq(seteuid(0), 0); /* TMPDIR may be writable only for root */
}
END_TEST

START_TEST(restored_files_belong_to_the_given_user_and_are_not_setuid)
{
    if (geteuid() != 0) return;
    shell("cd data && mkdir -m 777 open && touch open/a && chmod 6755 open/a && ln -s /etc etc && "
          "mknod null c 1 3");
    ck_assert(rig_save());
    file_index_free(rig_try_restore(&(struct ownership){"web", .uid = 1234, .gid = 567}, NULL));
    shell("test \"$(find restored -printf '%%U:%%G\\n' | uniq)\" = 1234:567 && "
          "test $(stat -c %%a restored/open/a) = 755 && test ! -e restored/null");
}
END_TEST

/* ---------------------------------------------------------------- uploads */

START_TEST(any_tar_archive_becomes_a_base)
{
    static const char *const commands[] = {
        "tar -H pax -cf upload -C data .",
        "tar -H pax -S -czf upload -C data z sparse link d",
        "tar -H pax --zstd -cf upload -C data z sparse link d",
    };
    shell("cd data && mkdir -p d/e && echo z >z && ln z link && ln -s /etc d/e/etc && "
          "truncate -s 1M sparse && echo end >>sparse");
    shell("%s", commands[_i]);
    uint64_t size_bytes;
    ck_assert(rig_import("upload", &size_bytes, NULL));
    ck_assert_uint_eq(size_bytes, _i == 1 ? 6 : (1 << 20) + 6); /* only -S keeps the hole */
    move_to_another_node();
    write_random("data/z", 0, 1);
    ck_assert(rig_save());
    expect_restorable();
}
END_TEST

START_TEST(missing_directories_of_an_upload_are_added)
{
    shell(
        "mkdir -p data/a/b && echo c >data/a/b/c && tar -cf upload -C data --no-recursion a/b/c a");
    ck_assert(rig_import("upload", NULL, NULL));
    file_index_free(rig_try_restore(NULL, NULL));
    shell("cmp data/a/b/c restored/a/b/c");
}
END_TEST

static TCase *case_random(void)
{
    TCase *tests = rig_case("random");
    const char *seeds = g_getenv("FILES_SEEDS");
    tcase_add_loop_test(tests, every_version_equals_the_directory_that_was_saved, 0,
                        seeds != NULL ? (int)g_ascii_strtoll(seeds, NULL, 10) : 5);
    tcase_add_loop_test(tests, the_watch_finds_what_the_full_comparison_does, 0,
                        seeds != NULL ? (int)g_ascii_strtoll(seeds, NULL, 10) : 3);
    return tests;
}

static TCase *case_versions(void)
{
    TCase *tests = rig_case("versions");
    tcase_add_test(tests, an_empty_directory_without_a_version_needs_no_save);
    tcase_add_test(tests, an_emptied_directory_is_a_version);
    tcase_add_test(tests, a_save_holds_only_the_changes_since_the_last_one);
    tcase_add_test(tests, old_files_are_not_read_again);
    tcase_add_test(tests, holes_take_no_space);
    tcase_add_test(tests, a_sparse_file_keeps_a_long_path);
    tcase_add_test(tests, a_write_through_a_mapping_is_noticed_after_it_is_unmapped);
    tcase_add_loop_test(
        tests, a_write_that_changes_no_time_is_noticed_in_a_recent_file_or_by_a_thorough_check, 0,
        2);
    tcase_add_test(tests, on_tmpfs_a_short_lived_mapping_is_noticed);
    tcase_add_test(tests, an_ordinary_user_saves_what_it_has_made_unreadable);
    tcase_add_test(tests, restored_files_belong_to_the_given_user_and_are_not_setuid);
    tcase_add_loop_test(tests, any_tar_archive_becomes_a_base, 0, 3);
    tcase_add_test(tests, missing_directories_of_an_upload_are_added);
    return tests;
}

int main(void)
{
    TCase *(*const cases[])(void) = {case_random, case_versions, case_changes, case_hostile};
    return cases_run("files", cases, G_N_ELEMENTS(cases));
}
