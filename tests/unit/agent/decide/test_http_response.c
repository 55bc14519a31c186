#include "agent/decide/formats/http_response.h"
#include "tests/unit/agent/suites.h"
#include <glib.h>

static const struct {
    const char *answer, *words;
} pages[] = {
    {"HTTP/1.1 503 No\r\n\r\nthe replica is\r\n300 s behind\r\n", "the replica is  300 s behind"},
    {"HTTP/1.1 503 No\r\nTransfer-Encoding: Chunked\r\n\r\n6;x=y\r\nbehind\r\n0\r\n\r\n", "behind"},
    {"HTTP/1.1 503 No\r\nTransfer-Encoding: chunked\r\n\r\nffffffffff\r\nbe", "be"},
    {"HTTP/1.1 503 No\r\nTransfer-Encoding: chunked\r\n\r\nff", NULL},
    {"HTTP/1.1 503 No\r\nContent-Encoding: gzip\r\n\r\nbehind", NULL},
    {"HTTP/1.1 503 No\r\n\r\n \n<html>behind", NULL},
    {"HTTP/1.1 503 No\r\n\r\n", NULL},
    {"HTTP/1.1 503 No\r\n", NULL},
};

START_TEST(a_page_that_a_person_can_read_is_part_of_the_reason)
{
    struct http_answer answer = {.size = 0};
    unsigned status = 0;
    http_answer_add(&answer, "HTTP", 4);
    ck_assert(!http_answer_has_status(&answer, &status));
    http_answer_add(&answer, pages[_i].answer + 4, strlen(pages[_i].answer) - 4);
    ck_assert(http_answer_has_status(&answer, &status));
    ck_assert_uint_eq(status, 503);
    g_autofree char *words = http_answer_words(&answer);
    ck_assert_pstr_eq(words, pages[_i].words);
    g_autofree char *long_page = g_strnfill(2 * HTTP_ANSWER_BYTES, 'x');
    http_answer_add(&answer, long_page, strlen(long_page));
    ck_assert(http_answer_is_full(&answer));
}
END_TEST

Suite *suite_http_answer(void)
{
    Suite *suite = suite_create("http_answer");
    TCase *all = tcase_create("all");
    tcase_set_timeout(all, 60);
    tcase_add_loop_test(all, a_page_that_a_person_can_read_is_part_of_the_reason, 0,
                        (int)G_N_ELEMENTS(pages));
    suite_add_tcase(suite, all);
    return suite;
}
