#include "cli/output/show.h"
#include "cli/output/table.h"
#include "cli/output/terminal_filter.h"
#include "tests/unit/cli/suites.h"
#include <glib.h>

static const char *const headings[] = {"NAME", "STATE", "REASON", NULL};

static void expect_table(struct table *table, bool coloured, unsigned width, const char *expected)
{
    g_autofree char *text = table_format(table, coloured, width);
    ck_assert_str_eq(text, expected);
    table_free(table);
}

START_TEST(columns_are_aligned_and_the_last_one_is_not_padded)
{
    struct table *table = table_new(headings);
    table_add(table, "web-1"), table_add(table, "running"), table_add(table, NULL);
    table_add(table, "x"), table_add(table, "failed"), table_add_format(table, "code %d", 3);
    expect_table(table, false, 0,
                 "NAME   STATE    REASON\n"
                 "web-1  running  -\n"
                 "x      failed   code 3\n");
}
END_TEST

START_TEST(an_empty_table_has_its_headings)
{
    expect_table(table_new(headings), true, 80, "NAME  STATE  REASON\n");
}
END_TEST

START_TEST(colours_do_not_disturb_the_columns)
{
    struct table *table = table_new(headings);
    table_add(table, "a"), table_add_coloured(table, "failed", 31), table_add(table, "r");
    expect_table(table, true, 0,
                 "NAME  STATE   REASON\n"
                 "a     \033[31mfailed\033[0m  r\n");
}
END_TEST

START_TEST(wide_letters_take_two_columns)
{
    struct table *table = table_new(headings);
    table_add(table, "日本"), table_add(table, "é"), table_add(table, "r");
    table_add(table, "abcd"), table_add(table, "e"), table_add(table, "r");
    expect_table(table, false, 0,
                 "NAME  STATE  REASON\n"
                 "日本  é      r\n"
                 "abcd  e      r\n");
}
END_TEST

START_TEST(the_last_column_is_cut_at_the_screen)
{
    struct table *table = table_new(headings);
    table_add(table, "a"), table_add(table, "b"), table_add(table, "a rather long reason");
    expect_table(table, false, 24,
                 "NAME  STATE  REASON\n"
                 "a     b      a rather l…\n");
}
END_TEST

START_TEST(nothing_in_a_cell_can_drive_the_terminal)
{
    g_autofree char *text = text_for_terminal("a\033[31mb\nc\td\xff\x7f\u202e");
    ck_assert_str_eq(text, "a\uFFFD[31mb c d\uFFFD\uFFFD\uFFFD");
}
END_TEST

static char *filter_in_pieces(const char *bytes, size_t size, size_t piece)
{
    struct terminal_filter filter = {0};
    GString *output = g_string_new(NULL);
    for (size_t at = 0; at < size; at += piece)
        terminal_filter_feed(&filter, bytes + at, MIN(piece, size - at), output);
    terminal_filter_finish(&filter, output);
    return g_string_free(output, false);
}

START_TEST(a_stream_is_filtered_alike_wherever_it_is_split)
{
    static const char bytes[] =
        "\033[1;31m\033[Kré\033(B\033[0m\t€\r\n\033[2J\033]8;;\a\rb\0\x9b\xc2\x9b\u202e"
        "\u200d\xe2\x82!\xe2\0\033\033[m\033[3";
    for (size_t piece = 1; piece < sizeof bytes; piece++) {
        g_autofree char *text = filter_in_pieces(bytes, sizeof bytes - 1, piece);
        ck_assert_str_eq(text, "ré\t€\n\\x1b[2J\\x1b]8;;\\x07\\rb\\x00\\x9b\\u009b\\u202e"
                               "\u200d\\xe2\\x82!\\xe2\\x00\\x1b\\x1b[3");
    }
}
END_TEST

START_TEST(no_random_stream_yields_a_control_character)
{
    static const char alphabet[] = "\033\033[[1111111111;m\r\n\0\x7f\x80\x9b\xc2\xe2\xae\xf0\xfc";
    g_autoptr(GRand) random = g_rand_new_with_seed(1);
    for (int round = 0; round < 2000; round++) {
        char bytes[100];
        memset(stpcpy(bytes, "\033["), '1', sizeof bytes - 2);
        for (size_t i = (size_t)round % sizeof bytes; i < sizeof bytes; i++)
            bytes[i] = alphabet[g_rand_int_range(random, 0, sizeof alphabet - 1)];
        g_autofree char *text = filter_in_pieces(bytes, sizeof bytes, 7);
        bool is_clean = g_utf8_validate(text, -1, NULL);
        for (const char *at = text; is_clean && *at != '\0'; at = g_utf8_next_char(at))
            is_clean = *at == '\n' || !g_unichar_iscntrl(g_utf8_get_char(at));
        ck_assert_msg(is_clean, "round %d", round);
    }
}
END_TEST

START_TEST(maps_and_words_are_written_on_one_line)
{
    message_autofree Brood__ChildSpec *spec =
        decode_response(&brood__child_spec__descriptor,
                        "{'ports':{'http':31001,'admin':2},'meta':{'zone':'a'},"
                        "'limits':{'pids':5},'command':['/bin/sh','-c','echo $X','']}");
    g_autofree char *ports = ports_text(spec->ports, spec->n_ports);
    g_autofree char *pairs = pairs_text(spec->meta, spec->n_meta);
    g_autofree char *limits = settings_text(spec->limits);
    g_autofree char *line = words_text(spec->command, spec->n_command);
    g_autofree char *nothing = pairs_text(NULL, 0);
    ck_assert_str_eq(ports, "admin=2 http=31001");
    ck_assert_str_eq(pairs, "zone=a");
    ck_assert_str_eq(limits, "pids=5");
    ck_assert_str_eq(line, "/bin/sh -c 'echo $X' ''");
    ck_assert_str_eq(nothing, "");
}
END_TEST

START_TEST(an_event_is_a_line)
{
    message_autofree Brood__Event *event =
        decode_response(&brood__event__descriptor,
                        "{\"index\":12,\"at\":\"2026-01-31T12:00:00.250Z\",\"topic\":\"child\","
                        "\"type\":\"state\",\"name\":\"web\",\"state\":\"backoff\","
                        "\"previous_state\":\"running\",\"node\":\"n1\",\"reason\":\"exit "
                        "code 1\\nboom\",\"pid\":null}");
    g_autofree char *line = event_line(event);
    ck_assert_str_eq(line, "2026-01-31T12:00:00.250Z  child      web                  state  "
                           "running -> backoff on n1: exit code 1 boom");
    message_autofree Brood__Event *empty = decode_response(&brood__event__descriptor, "{}");
    g_autofree char *other = event_line(empty);
    ck_assert_ptr_nonnull(other);
}
END_TEST

START_TEST(problem_states_sort_first)
{
    ck_assert_uint_lt(state_rank("failed"), state_rank("pending"));
    ck_assert_uint_lt(state_rank("pending"), state_rank("running"));
    ck_assert_uint_lt(state_rank("silent"), state_rank("ready"));
    ck_assert_uint_eq(state_rank("a new state"), 0);
    ck_assert_uint_eq(state_colour("failed"), 31);
    ck_assert_uint_eq(state_colour(NULL), 0);
}
END_TEST

START_TEST(ages_count_from_the_time_given)
{
    g_autofree char *age = age_text(10000, 15500);
    g_autofree char *none = age_text(0, 15500);
    ck_assert_str_eq(age, "5s");
    ck_assert_str_eq(none, "");
}
END_TEST

START_TEST(uptime_is_shown_only_for_running_children)
{
    static const Brood__ChildState others[] = {
        BROOD__CHILD_STATE__STOPPED, BROOD__CHILD_STATE__PENDING, BROOD__CHILD_STATE__FAILED};
    message_autofree Brood__Child *child = message_new(&brood__child__descriptor);
    child->started_at = 10000;
    child->state = BROOD__CHILD_STATE__RUNNING;
    g_autofree char *running = running_text(child, 15500);
    ck_assert_str_eq(running, "5s");
    for (size_t i = 0; i < G_N_ELEMENTS(others); i++) {
        child->state = others[i];
        g_autofree char *text = running_text(child, 15500);
        ck_assert_str_eq(text, "");
    }
}
END_TEST

Suite *table_suite(void)
{
    Suite *suite = suite_create("table");
    TCase *all = tcase_create("all");
    tcase_add_test(all, columns_are_aligned_and_the_last_one_is_not_padded);
    tcase_add_test(all, an_empty_table_has_its_headings);
    tcase_add_test(all, colours_do_not_disturb_the_columns);
    tcase_add_test(all, wide_letters_take_two_columns);
    tcase_add_test(all, the_last_column_is_cut_at_the_screen);
    tcase_add_test(all, nothing_in_a_cell_can_drive_the_terminal);
    tcase_add_test(all, a_stream_is_filtered_alike_wherever_it_is_split);
    tcase_add_test(all, no_random_stream_yields_a_control_character);
    tcase_add_test(all, maps_and_words_are_written_on_one_line);
    tcase_add_test(all, an_event_is_a_line);
    tcase_add_test(all, problem_states_sort_first);
    tcase_add_test(all, ages_count_from_the_time_given);
    tcase_add_test(all, uptime_is_shown_only_for_running_children);
    suite_add_tcase(suite, all);
    return suite;
}
