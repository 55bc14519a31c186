/* What a process said at its end, picked out of what runtimes and daemons really print. */
#include "agent/logs/decide/error_line.h"
#include "tests/unit/agent/suites.h"
#include <glib.h>
#include <string.h>

static char *words_of(const char *text, size_t piece)
{
    struct error_line words = {.size = 0};
    size_t size = strlen(text);
    for (size_t at = 0; at < size; at += piece)
        error_line_add(&words, text + at, MIN(piece, size - at));
    return error_line_text(&words);
}

/* endings.txt: "== who", what is to be told, "--", and what was printed. */
START_TEST(the_exception_message_is_extracted_from_a_stack_trace)
{
    g_autofree char *text = NULL;
    ck_assert(g_file_get_contents(ENDINGS, &text, NULL, NULL));
    g_auto(GStrv) endings = g_strsplit(text + strlen("== "), "\n== ", -1);
    ck_assert_uint_ge(g_strv_length(endings), 30);
    for (char **ending = endings; *ending != NULL; ending++) {
        g_auto(GStrv) parts = g_strsplit(*ending, "\n", 4);
        ck_assert_str_eq(parts[2], "--");
        for (size_t piece = 7; piece < 70000; piece *= 100) { /* as it comes out of a pipe */
            g_autofree char *expected = words_of(parts[3], piece);
            ck_assert_msg(g_strcmp0(expected, parts[1]) == 0, "%s: %s", parts[0], expected);
        }
    }
}
END_TEST

START_TEST(an_exception_followed_by_more_output_is_ignored)
{
    GString *text = g_string_new("panic: not this one\n\ngoroutine 1 [running]:\nmain.main()\n\n");
    for (int i = 0; i < 11; i++)
        g_string_append_printf(text, "served request %d\n", i);
    g_autofree char *expected = words_of(text->str, text->len);
    ck_assert_str_eq(expected, "served request 10");
    g_string_free(text, TRUE);
}
END_TEST

START_TEST(without_an_exception_the_sanitized_last_line_is_used)
{
    g_autofree char *plain = words_of("one\ntwo three\n\n  \n", 9);
    ck_assert_str_eq(plain, "two three");
    g_autofree char *strange = words_of("a\n\033[31mred\t\xff end\r\n", 100);
    ck_assert_str_eq(strange, "[31mred \xef\xbf\xbd end");
    g_autofree char *indented = words_of("  usage: web PORT\n", 100);
    ck_assert_str_eq(indented, "usage: web PORT");
    ck_assert_ptr_null(words_of("\n \n", 1));
    struct error_line zero = {.size = 0};
    error_line_add(&zero, "a\0b\n", 4);
    g_autofree char *with_zero = error_line_text(&zero);
    ck_assert_str_eq(with_zero, "a b");
}
END_TEST

START_TEST(a_long_line_keeps_its_beginning)
{
    for (int shift = 0; shift < 3; shift++) { /* it is cut within an ä, or before it */
        GString *text = g_string_new_len("no database", 11);
        for (int i = 0; i < shift; i++)
            g_string_append_c(text, '.');
        for (int i = 0; i < 1000; i++)
            g_string_append(text, "ä");
        g_autofree char *line = words_of(text->str, 1000);
        ck_assert(g_str_has_prefix(line, "no database"));
        ck_assert(g_str_has_suffix(line, "ä…"));
        ck_assert_uint_le(strlen(line), ERROR_LINE_BYTES + strlen("…"));
        g_string_free(text, TRUE);
    }
}
END_TEST

Suite *suite_error_line(void)
{
    Suite *suite = suite_create("error_line");
    TCase *tests = tcase_create("error_line");
    tcase_add_test(tests, the_exception_message_is_extracted_from_a_stack_trace);
    tcase_add_test(tests, an_exception_followed_by_more_output_is_ignored);
    tcase_add_test(tests, without_an_exception_the_sanitized_last_line_is_used);
    tcase_add_test(tests, a_long_line_keeps_its_beginning);
    suite_add_tcase(suite, tests);
    return suite;
}
