/* Which deleted files count as replaced code. */
#include "lib/base/replaced_code.h"
#include "tests/unit/lib/base/suites.h"

#include <fcntl.h>
#include <glib.h>
#include <sys/mman.h>
#include <unistd.h>

#define CODE (PROT_READ | PROT_EXEC)

static const struct {
    const char *deleted, *created;
    int protection;
    const char *reported; /* NULL: nothing */
} cases[] = {
    {"a program", "a program", CODE, "/a program"},
    {"tab\there", "tab\there", CODE, "/tab\\there"},
    {"libz.so.1.2", "libz.so.1", CODE, "/libz.so.1.2"},
    {"jni-123.so", "jni-456.so", CODE, NULL},
    {"cache", "cache", PROT_READ, NULL},
};

static void *map_and_close(int file, int protection)
{
    void *memory = mmap(NULL, 1, protection, MAP_PRIVATE, file, 0);
    ck_assert_ptr_ne(memory, MAP_FAILED);
    close(file);
    return memory;
}

START_TEST(deleted_code_is_reported_only_if_it_has_a_successor)
{
    char directory[] = "replaced-XXXXXX"; /* not in /tmp, which may be mounted with noexec */
    ck_assert_ptr_nonnull(g_mkdtemp(directory));
    g_autofree char *deleted = g_build_filename(directory, cases[_i].deleted, NULL);
    g_autofree char *created = g_build_filename(directory, cases[_i].created, NULL);
    void *memory = map_and_close(open(deleted, O_CREAT | O_CLOEXEC, 0700), cases[_i].protection);
    char path[REPLACED_PATH_SIZE];
    ck_assert(!replaced_code_find(getpid(), path));

    unlink(deleted);
    close(open(created, O_CREAT | O_CLOEXEC, 0700));
    ck_assert_int_eq(replaced_code_find(getpid(), path), cases[_i].reported != NULL);
    if (cases[_i].reported != NULL) ck_assert(g_str_has_suffix(path, cases[_i].reported));
    munmap(memory, 1);
    unlink(created);
    rmdir(directory);
}
END_TEST

START_TEST(code_in_a_memfd_is_not_reported)
{
    void *memory = map_and_close(memfd_create("jit", MFD_CLOEXEC), CODE);
    char path[REPLACED_PATH_SIZE];
    ck_assert(!replaced_code_find(getpid(), path));
    munmap(memory, 1);
}
END_TEST

TCase *replaced_code_tests(void)
{
    TCase *tests = tcase_create("replaced_code");
    tcase_add_loop_test(tests, deleted_code_is_reported_only_if_it_has_a_successor, 0,
                        G_N_ELEMENTS(cases));
    tcase_add_test(tests, code_in_a_memfd_is_not_reported);
    return tests;
}
