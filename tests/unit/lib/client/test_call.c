/* Requests to the API: what is decoded from a response, its headers and its problem document. */
#include "lib/base/message.h"
#include "lib/client/call.h"
#include "lib/model/schema/api.pb-c.h"
#include "tests/unit/lib/client/http_peer.h"
#include "tests/unit/lib/client/suites.h"

/* A copy of the last response. */
static struct {
    struct call_response response; /* its pointers are valid only where they are copied below */
    char *body, *error, *field;
    void *message;
    bool no_leader;
    GString *stream;
} seen;

static void setup(void)
{
    http_peer_open();
    seen.stream = g_string_new(NULL);
}

static void teardown(void)
{
    g_free(seen.body);
    g_free(seen.error);
    g_free(seen.field);
    message_free(seen.message);
    g_string_free(seen.stream, TRUE);
    memset(&seen, 0, sizeof seen);
    http_peer_close();
}

static void on_body(const char *bytes, size_t size, void *data)
{
    (void)data;
    g_string_append_len(seen.stream, bytes, (gssize)size);
}

static void on_done(struct call_response *response, void *done)
{
    seen.response = *response;
    seen.body = g_strdup(response->body);
    seen.error = g_strdup(response->error);
    seen.field = g_strdup(response->problem.field);
    seen.message = g_steal_pointer(&response->message);
    seen.no_leader = call_failed_with(response, FAULT_NO_LEADER);
    *(bool *)done = true;
}

/* Sends one request to the peer, by default a GET, and waits for the response. */
static void perform(struct call_request request)
{
    uv_loop_t loop;
    bool done = false;
    g_autofree char *server = g_strdup_printf("127.0.0.1:%u", http_peer_port());
    ck_assert_int_eq(uv_loop_init(&loop), 0);
    struct client *client = client_open(&loop, NULL);
    if (request.method == NULL) request.method = "GET";
    request.server = server;
    request.data = &done;
    request.done = on_done;
    call_send(client, &request);
    while (!done)
        uv_run(&loop, UV_RUN_ONCE);
    client_close(client, NULL, NULL);
    uv_run(&loop, UV_RUN_DEFAULT);
    ck_assert_int_eq(uv_loop_close(&loop), 0);
}

START_TEST(a_message_is_sent_as_json)
{
    Brood__Group group = BROOD__GROUP__INIT;
    group.name = (char *)"web";
    perform((struct call_request){.method = "PUT", .path = "/x", .message = &group.base});
    ck_assert_ptr_null(seen.error);
    ck_assert(g_str_has_prefix(seen.body, "PUT /x [application/json] {\"name\":\"web\""));
    ck_assert_uint_eq(seen.response.index, 17);
    ck_assert(!seen.response.leaderless);
}
END_TEST

START_TEST(a_response_is_decoded_and_unknown_fields_are_ignored)
{
    perform((struct call_request){.path = "/stale", .response_type = &brood__group__descriptor});
    ck_assert_ptr_null(seen.error);
    ck_assert_str_eq(((Brood__Group *)seen.message)->name, "web");
    ck_assert(seen.response.leaderless);
    ck_assert_uint_eq(seen.response.last_contact_ms, 2500);
}
END_TEST

START_TEST(a_body_of_another_type_is_an_error)
{
    perform((struct call_request){.path = "/x", .response_type = &brood__group__descriptor});
    ck_assert_uint_eq(seen.response.status, 200);
    ck_assert_ptr_null(seen.message);
    ck_assert(g_str_has_prefix(seen.error, "invalid response: "));
}
END_TEST

START_TEST(a_problem_document_is_decoded_even_if_the_request_streams)
{
    perform((struct call_request){.path = "/leaderless", .on_body = _i == 0 ? NULL : on_body});
    ck_assert_uint_eq(seen.response.status, 503);
    ck_assert_str_eq(seen.error, "none is known");
    ck_assert(seen.no_leader);
    ck_assert(!seen.response.begun);
    ck_assert_uint_eq(seen.stream->len, 0);
}
END_TEST

START_TEST(a_problem_without_a_detail_is_described_by_its_title)
{
    perform((struct call_request){.path = "/busy", .response_type = &brood__group__descriptor});
    ck_assert_str_eq(seen.error, "Busy");
    ck_assert_str_eq(seen.field, "/name");
    ck_assert(seen.response.problem.retryable);
    ck_assert(!seen.no_leader);
    ck_assert_ptr_null(seen.message);
}
END_TEST

START_TEST(an_error_without_a_problem_document_is_described_by_its_status)
{
    perform((struct call_request){.path = "/missing"});
    ck_assert_str_eq(seen.error, "unexpected HTTP status 404");
    ck_assert_ptr_null(seen.response.problem.code);
}
END_TEST

START_TEST(a_successful_body_is_streamed)
{
    perform((struct call_request){.path = "/long", .on_body = on_body});
    ck_assert_ptr_null(seen.error);
    ck_assert_uint_eq(seen.stream->len, HTTP_PEER_LONG_BODY);
    ck_assert_str_eq(seen.body, "");
}
END_TEST

START_TEST(a_broken_response_keeps_its_headers)
{
    perform((struct call_request){.path = "/cut"});
    ck_assert_int_eq(seen.response.outcome, CLIENT_BROKEN);
    ck_assert_uint_eq(seen.response.status, 0);
    ck_assert_ptr_nonnull(seen.error);
    ck_assert(seen.response.begun);
    ck_assert_uint_eq(seen.response.index, 17);
}
END_TEST

Suite *call_suite(void)
{
    Suite *suite = suite_create("call");
    TCase *all = tcase_create("all");
    tcase_add_checked_fixture(all, setup, teardown);
    tcase_add_test(all, a_message_is_sent_as_json);
    tcase_add_test(all, a_response_is_decoded_and_unknown_fields_are_ignored);
    tcase_add_test(all, a_body_of_another_type_is_an_error);
    tcase_add_loop_test(all, a_problem_document_is_decoded_even_if_the_request_streams, 0, 2);
    tcase_add_test(all, a_problem_without_a_detail_is_described_by_its_title);
    tcase_add_test(all, an_error_without_a_problem_document_is_described_by_its_status);
    tcase_add_test(all, a_successful_body_is_streamed);
    tcase_add_test(all, a_broken_response_keeps_its_headers);
    suite_add_tcase(suite, all);
    return suite;
}
