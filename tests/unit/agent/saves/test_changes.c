/* How changes are found: by the kernel's events, among the files that are held, and with clones. */
#include "agent/saves/file_clone.h"
#include "lib/base/error.h"
#include "tests/unit/agent/saves/files_rig.h"
#include <fcntl.h>
#include <sched.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

/* It comes last, because with glibc 2.34 its MS_RDONLY conflicts with that of mount(2). */
#include <linux/aio_abi.h>

/* Returns false if the temporary directory is on a file system that is never watched. */
static bool save_many_files(void)
{
    shell("cd data && mkdir d e && (cd d && touch $(seq 500)) && echo old >e/file");
    rig_age_files();
    ck_assert(rig_save());
    ck_assert(!rig_differs());
    rig.examined = 0;
    return file_system_is_local(rig.directory);
}

static void hold(int file, bool is_mapped)
{
    struct stat status;
    ck_assert_int_eq(fstat(file, &status), 0);
    uint64_t inode = status.st_ino;
    g_array_append_val(rig.held.open, inode);
    if (is_mapped) g_array_append_val(rig.held.mapped, inode);
}

START_TEST(neither_a_check_nor_a_small_save_walks_the_directory)
{
    if (!save_many_files()) return;
    shell("cat data/d/1 data/e/file >/dev/null");
    ck_assert(!rig_differs());
    ck_assert_uint_lt(rig.examined, 10);
    rig.examined = 0;
    shell("cd data && echo new >d/7 && echo new >d/new && rm d/8 && mv e f");
    ck_assert(rig_save());
    ck_assert_uint_lt(rig.examined, 30);
    shell("echo newer >data/f/file");
    ck_assert(rig_save());
    expect_restorable();
}
END_TEST

START_TEST(a_write_through_another_name_is_noticed)
{
    static const char *const commands[] = {
        "cd data && ln e/file link && echo new >>link && rm link",
        "ln data/e/file outside && echo new >>outside && rm outside",
        "mv data/e outside && echo new >>outside/file && mv outside data/e",
    };
    save_many_files();
    shell("%s", commands[_i]);
    ck_assert(rig_differs());
    ck_assert(rig_save());
    expect_restorable();
}
END_TEST

START_TEST(a_write_to_a_file_that_was_created_without_a_name_is_noticed)
{
    save_many_files();
    int file = open("data", O_TMPFILE | O_WRONLY | O_CLOEXEC, 0644);
    if (file < 0) return;
    g_autofree char *path = g_strdup_printf("/proc/self/fd/%d", file);
    ck_assert_int_eq(linkat(AT_FDCWD, path, AT_FDCWD, "data/named", AT_SYMLINK_FOLLOW), 0);
    ck_assert(rig_save());
    ck_assert_int_eq(write(file, "new", 3), 3);
    ck_assert(rig_save());
    close(file);
    expect_restorable();
}
END_TEST

START_TEST(writes_without_events_are_noticed_in_the_files_that_are_held)
{
    save_many_files();
    int file = open("data/e/file", O_RDWR | O_CLOEXEC);
    char *page = _i == 0 ? mmap(NULL, 4, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0) : NULL;
    aio_context_t context = 0;
    if (_i == 1 && syscall(SYS_io_setup, 1, &context) != 0) return;
    hold(file, _i == 0);
    for (char letter = 'a'; letter < 'f'; letter++) {
        struct iocb one = {.aio_lio_opcode = IOCB_CMD_PWRITE,
                           .aio_fildes = (uint32_t)file,
                           .aio_buf = (uintptr_t)&letter,
                           .aio_nbytes = 1};
        struct iocb *all = &one;
        rig.clock_step_seconds = 0;
        if (_i == 0) {
            page[0] = letter;
        } else if (_i == 1) {
            ck_assert_int_eq(syscall(SYS_io_submit, context, 1, &all), 1);
            ck_assert_int_eq(syscall(SYS_io_getevents, context, 1, 1, &(struct io_event){0}, NULL),
                             1);
        } else { /* the mapping does not last until the check */
            page = mmap(NULL, 4, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
            page[0] = letter;
            munmap(page, 4);
        }
        ck_assert(rig_differs());
        ck_assert(rig_save());
        expect_all_saved();
    }
}
END_TEST

/* As if its process had been exiting while the held files were listed. */
START_TEST(a_mapped_write_is_noticed_before_the_event_of_its_close)
{
    save_many_files();
    int file = open("data/e/file", O_RDWR | O_CLOEXEC);
    char *page = mmap(NULL, 4, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    page[0] = 'n';
    ck_assert(rig_differs());
}
END_TEST

START_TEST(a_write_to_a_mapping_that_is_writable_only_meanwhile_is_noticed)
{
    save_many_files();
    int file = open("data/e/file", O_RDWR | O_CLOEXEC);
    char *page = mmap(NULL, 4, PROT_READ, MAP_SHARED, file, 0);
    hold(file, false);
    g_array_append_vals(rig.held.guarded, rig.held.open->data, 1);
    for (char letter = 'a'; letter < 'f'; letter++) {
        ck_assert_int_eq(mprotect(page, 4, PROT_READ | PROT_WRITE), 0);
        page[0] = letter;
        ck_assert_int_eq(mprotect(page, 4, PROT_READ), 0);
        rig_age_files();
        ck_assert(rig_save());
        expect_all_saved();
    }
}
END_TEST

static void rename_job(const char *name)
{
    if (g_str_equal(name, "job.tmp")) rename("data/job.tmp", "data/job");
}

START_TEST(a_new_file_that_is_renamed_during_the_check_is_noticed)
{
    save_many_files();
    shell("echo new >data/job.tmp");
    rig.on_examining = rename_job;
    ck_assert(rig_differs());
    ck_assert(rig_save());
    expect_restorable();
}
END_TEST

START_TEST(a_file_that_has_left_the_directory_is_no_longer_watched)
{
    save_many_files();
    shell("mv data/e/file outside");
    ck_assert(rig_save());
    shell("echo new >outside");
    ck_assert(!file_watch_has_writes(rig.options.watch));
}
END_TEST

/* This process is stopped while the kernel's queue overflows. */
START_TEST(lost_events_cause_a_walk)
{
    if (!save_many_files()) return;
    shell("limit=$(cat /proc/sys/fs/inotify/max_queued_events) && kill -STOP %d && "
          "{ for i in $(seq $((limit / 500 + 1))); do chmod u+r data/d/*; done; "
          "echo new >data/e/file; kill -CONT %d; }",
          getpid(), getpid());
    ck_assert(rig_save());
    expect_restorable();
}
END_TEST

START_TEST(without_enough_watches_a_directory_is_walked_until_there_are)
{
    if (!file_system_is_local(rig.directory)) return;
    file_watch_free(g_steal_pointer(&rig.options.watch));
    file_watcher_free(rig.watcher);
    rig.watcher = file_watcher_new(1200);
    rig.options.watch = file_watch_new(rig.watcher, false);
    shell("mkdir other && cd other && touch $(seq 500)");
    struct capture_options options = rig.options;
    options.watch = file_watch_new(rig.watcher, true);
    struct file_index *index = file_index_new();
    struct file_capture *capture;
    int other = open("other", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    ck_assert(file_capture_take(index, other, &options, &capture, NULL));
    save_many_files();
    ck_assert_uint_eq(file_watcher_count_blind(rig.watcher), 1);
    shell("echo new >data/e/file");
    ck_assert(rig_save());
    file_capture_free(capture);
    file_index_free(index);
    file_watch_free(options.watch);
    close(other);
    ck_assert(!rig_differs());
    ck_assert_uint_eq(file_watcher_count_blind(rig.watcher), 0);
    shell("echo newer >data/e/file");
    rig.examined = 0;
    ck_assert(rig_save());
    ck_assert_uint_lt(rig.examined, 30);
    expect_restorable();
}
END_TEST

START_TEST(excluded_paths_are_not_saved)
{
    rig.options.excluded = (char *[]){"cache", "**/*.tmp", "logs/*.log"};
    rig.options.excluded_count = 3;
    shell("cd data && mkdir -p cache logs/old deep/cache && "
          "touch a.tmp deep/b.tmp deep/cache/c logs/d.log logs/old/e.log");
    write_random("data/cache/large", 0, 200000);
    ck_assert(rig_save());
    shell("cd data && echo new >cache/new && echo new >a.tmp && echo new >logs/d.log");
    ck_assert(!rig_differs());
    file_index_free(rig_try_restore(NULL, NULL));
    shell("test \"$(echo $(find restored -type f | sort))\" = "
          "'restored/deep/cache/c restored/logs/old/e.log'");
}
END_TEST

START_TEST(a_large_directory_leaves_watches_for_a_small_one)
{
    if (!file_system_is_local(rig.directory)) return;
    file_watch_free(g_steal_pointer(&rig.options.watch));
    file_watcher_free(rig.watcher);
    rig.watcher = file_watcher_new(100);
    rig.options.watch = file_watch_new(rig.watcher, true);
    shell("mkdir other && touch $(seq -f other/%%g 95) $(seq -f data/%%g 20)");
    struct capture_options options = rig.options;
    options.watch = file_watch_new(rig.watcher, true);
    struct file_index *index = file_index_new();
    struct file_capture *capture;
    int other = open("other", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    ck_assert(file_capture_take(index, other, &options, &capture, NULL));
    ck_assert(rig_save());
    file_watch_free(options.watch);
    ck_assert_uint_eq(file_watcher_count_blind(rig.watcher), 0);
    file_capture_free(capture);
    file_index_free(index);
    close(other);
}
END_TEST

/* False without the privilege, or the program. */
static bool use_file_system(const char *type)
{
    g_autofree char *name = g_strconcat("mkfs.", type, NULL);
    g_autofree char *program = g_find_program_in_path(name);
    if (program == NULL || access("/dev/loop-control", W_OK) != 0 || unshare(CLONE_NEWNS) != 0 ||
        mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL) != 0)
        return false;
    shell("truncate -s 400M image && %s -q image >/dev/null && mkdir disk && mount -o loop image "
          "disk && "
          "rmdir data && mkdir disk/data && ln -s disk/data data",
          program);
    rig.options.scratch = "disk";
    rig_reopen();
    return true;
}

START_TEST(with_reflinks_only_the_changed_parts_of_a_file_are_read)
{
    if (!use_file_system(_i == 0 ? "xfs" : "btrfs")) return;
    g_autoptr(GRand) random = g_rand_new_with_seed(1);
    const size_t size = 4 * CLONE_BYTES_MIN;
    write_random("data/db", 0, size + 100000);
    int file = open("data/db", O_RDWR | O_CLOEXEC);
    char *pages = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    hold(file, true);
    ck_assert(rig_save());
    for (int round = 0; round < 40; round++) {
        off_t offset = g_rand_int_range(random, 0, (int)size - 20000);
        switch (round % 5) {
        case 0: write_random("data/db", (uint64_t)offset, 10000); break;
        case 1: pages[offset]++; break;
        case 2: pages[4097]++; break; /* the same page again and again */
        case 3:
            ck_assert_int_eq(
                fallocate(file, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, offset, 20000), 0);
            break;
        default: ck_assert_int_eq(ftruncate(file, (off_t)size + offset % 200000), 0);
        }
        uint64_t before = bytes_read();
        ck_assert(rig_differs());
        ck_assert(rig_save());
        ck_assert(!rig_differs());
        /* A write through a mapping makes a whole folio dirty, which may have 2 MiB. */
        ck_assert_uint_lt(bytes_read() - before, size / 3);
        expect_all_saved();
    }
    expect_restorable();
    ck_assert_int_eq(umount2("disk", MNT_DETACH), 0);
}
END_TEST

/* The watcher's thread may be holding its mutex. */
static bool becomes_quiet(void)
{
    gint64 until_us = g_get_monotonic_time() + G_USEC_PER_SEC / 2;
    while (!file_watch_is_quiet(rig.options.watch))
        if (g_get_monotonic_time() > until_us) return false;
    return true;
}

START_TEST(the_watch_of_an_empty_directory_is_quiet_until_anything_happens_to_it)
{
    static const char *const changes[] = {"touch data/file", "mkdir data/sub", "ln -s x data/link",
                                          "mv data moved"};
    ck_assert(!file_watch_is_quiet(rig.options.watch));
    ck_assert(!rig_differs());
    ck_assert(becomes_quiet());
    shell("%s", changes[_i]);
    ck_assert(!becomes_quiet());
}
END_TEST

TCase *case_changes(void)
{
    TCase *tests = rig_case("changes");
    tcase_add_test(tests, neither_a_check_nor_a_small_save_walks_the_directory);
    tcase_add_loop_test(tests, a_write_through_another_name_is_noticed, 0, 3);
    tcase_add_test(tests, a_write_to_a_file_that_was_created_without_a_name_is_noticed);
    tcase_add_loop_test(tests, writes_without_events_are_noticed_in_the_files_that_are_held, 0, 3);
    tcase_add_test(tests, a_mapped_write_is_noticed_before_the_event_of_its_close);
    tcase_add_test(tests, a_write_to_a_mapping_that_is_writable_only_meanwhile_is_noticed);
    tcase_add_test(tests, a_new_file_that_is_renamed_during_the_check_is_noticed);
    tcase_add_test(tests, a_file_that_has_left_the_directory_is_no_longer_watched);
    tcase_add_test(tests, lost_events_cause_a_walk);
    tcase_add_loop_test(
        tests, the_watch_of_an_empty_directory_is_quiet_until_anything_happens_to_it, 0, 4);
    tcase_add_test(tests, without_enough_watches_a_directory_is_walked_until_there_are);
    tcase_add_test(tests, excluded_paths_are_not_saved);
    tcase_add_test(tests, a_large_directory_leaves_watches_for_a_small_one);
    tcase_add_loop_test(tests, with_reflinks_only_the_changed_parts_of_a_file_are_read, 0, 2);
    return tests;
}
