#include "cli/options/config_file.h"
#include "tests/unit/cli/suites.h"

static char *merge(const char *text, int argc, const char **argv)
{
    g_autoptr(GError) error = NULL;
    g_auto(GStrv) merged = config_file_merge(text, argc, (char *const *)argv, &error);
    if (merged == NULL) return g_strconcat("refused: ", error->message, NULL);
    return g_strjoinv(" ", merged);
}

static void expect_merged(const char *text, const char *expected)
{
    static const char *argv[] = {"server", "--id", "2", "--http=a:1"};
    g_autofree char *merged = merge(text, G_N_ELEMENTS(argv), argv);
    ck_assert_str_eq(merged, expected);
}

START_TEST(command_line_flags_override_the_config_file)
{
    expect_merged("", "server --id 2 --http=a:1");
    expect_merged("id = 1\nraft=127.0.0.1:4701\n",
                  "server --id=1 --raft=127.0.0.1:4701 --id 2 --http=a:1");
}
END_TEST

START_TEST(blanks_comments_and_foreign_line_ends_are_skipped)
{
    expect_merged("# a comment\n\n  \t\n   # another\n  lease-ms \t=  5000  \r\n",
                  "server --lease-ms=5000 --id 2 --http=a:1");
}
END_TEST

START_TEST(a_value_may_hold_an_equals_sign_and_spaces_or_be_empty)
{
    expect_merged("data-dir = /srv/a=b c\npid-file =\n",
                  "server --data-dir=/srv/a=b c --pid-file= --id 2 --http=a:1");
}
END_TEST

START_TEST(a_line_that_cannot_be_read_is_named)
{
    expect_merged("id = 1\nnonsense\n", "refused: line 2 is not of the form 'name = "
                                        "value': nonsense");
    expect_merged("= 1\n", "refused: line 1 is not of the form 'name = value': = 1");
    expect_merged("\nconfig = other\n", "refused: line 2: 'config' "
                                        "is allowed only on the command line");
}
END_TEST

START_TEST(setting_a_value_changes_only_the_line_that_counts)
{
    static const char *const cases[][2] = {
        {"", "http = new\n"},
        {"http-threads = 2", "http-threads = 2\nhttp = new\n"},
        {"# \xe9\n#http = x\nid = 1\n", "# \xe9\nhttp = new\nid = 1\n"},
        {"http = a\n http=b\n#http = x\n", "http = a\nhttp = new\n#http = x\n"},
        {"  http=new \r\n", "  http=new \r\n"},
    };
    for (size_t i = 0; i < G_N_ELEMENTS(cases); i++) {
        g_autofree char *text = config_file_set(cases[i][0], "http", "new");
        g_autofree char *value = config_file_get(text, "http");
        ck_assert_str_eq(text, cases[i][1]);
        ck_assert_str_eq(value, "new");
    }
}
END_TEST

Suite *config_file_suite(void)
{
    Suite *suite = suite_create("config file");
    TCase *file = tcase_create("file");
    tcase_add_test(file, command_line_flags_override_the_config_file);
    tcase_add_test(file, blanks_comments_and_foreign_line_ends_are_skipped);
    tcase_add_test(file, a_value_may_hold_an_equals_sign_and_spaces_or_be_empty);
    tcase_add_test(file, a_line_that_cannot_be_read_is_named);
    tcase_add_test(file, setting_a_value_changes_only_the_line_that_counts);
    suite_add_tcase(suite, file);
    return suite;
}
