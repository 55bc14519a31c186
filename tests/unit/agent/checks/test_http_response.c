#include "agent/checks/decide/http_response.h"
#include "tests/unit/agent/suites.h"
#include <glib.h>

static const struct {
    const char *response, *words;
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
    struct http_response response = {.size = 0};
    unsigned status = 0;
    http_response_add(&response, "HTTP", 4);
    ck_assert(!http_response_has_status(&response, &status));
    http_response_add(&response, pages[_i].response + 4, strlen(pages[_i].response) - 4);
    ck_assert(http_response_has_status(&response, &status));
    ck_assert_uint_eq(status, 503);
    g_autofree char *words = http_response_summary(&response);
    ck_assert_pstr_eq(words, pages[_i].words);
    g_autofree char *long_page = g_strnfill(2 * HTTP_RESPONSE_BYTES, 'x');
    http_response_add(&response, long_page, strlen(long_page));
    ck_assert(http_response_is_full(&response));
}
END_TEST

Suite *suite_http_response(void)
{
    Suite *suite = suite_create("http_answer");
    TCase *all = tcase_create("all");
    tcase_set_timeout(all, 60);
    tcase_add_loop_test(all, a_page_that_a_person_can_read_is_part_of_the_reason, 0,
                        (int)G_N_ELEMENTS(pages));
    suite_add_tcase(suite, all);
    return suite;
}
