#include "agent/local_data/tree.h"
#include "lib/base/files/folder.h"
#include "tests/unit/agent/suites.h"

START_TEST(measuring_a_tree_stops_at_the_deadline)
{
    g_autofree char *directory = g_dir_make_tmp("brood-tree-XXXXXX", NULL);
    g_autofree char *text = g_strnfill(65536, 'x');
    for (int i = 0; i < 2; i++) {
        g_autofree char *path = g_strdup_printf("%s/%d", directory, i);
        ck_assert(g_file_set_contents(path, text, -1, NULL));
    }
    ck_assert_uint_lt(tree_bytes(directory, 0), tree_bytes(directory, UINT64_MAX));
    ck_assert(folder_remove(directory, NULL));
}
END_TEST

Suite *suite_tree(void)
{
    Suite *suite = suite_create("tree");
    TCase *tests = tcase_create("tree");
    tcase_set_timeout(tests, 60);
    tcase_add_test(tests, measuring_a_tree_stops_at_the_deadline);
    suite_add_tcase(suite, tests);
    return suite;
}
