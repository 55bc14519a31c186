/* Requests to servers: failover, and the exit code of each outcome. */
#include "cli/api.h"
#include "cli/command.h"
#include "cli/output/field_text.h"
#include "cli/pages.h"
#include "cli/wait/job.h"
#include "lib/base/message.h"
#include "tests/lib/stepped_clock.h"
#include "tests/unit/cli/suites.h"
#include "tests/unit/lib/client/http_peer.h"
#include <netinet/in.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

static int silent_fd;
static unsigned silent_port;

/* Besides the server a port that is taken, and that nobody listens on. */
static void open_peers(void)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof address;
    http_peer_open();
    silent_fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    ck_assert_int_eq(bind(silent_fd, (struct sockaddr *)&address, size), 0);
    ck_assert_int_eq(getsockname(silent_fd, (struct sockaddr *)&address, &size), 0);
    silent_port = ntohs(address.sin_port);
}

static void close_peers(void)
{
    stepped_clock_end();
    close(silent_fd);
    http_peer_close();
}

static struct api *open_api(bool with_server)
{
    int exit_code = EXIT_DONE;
    global_options.server = with_server ? g_strdup_printf("127.0.0.1:%u,http://127.0.0.1:%u",
                                                          silent_port, http_peer_port())
                                        : g_strdup_printf("127.0.0.1:%u", silent_port);
    struct api *api = api_open(&exit_code);
    ck_assert_ptr_nonnull(api);
    return api;
}

/* The limit leaves no time for a pause between rounds. It cuts no attempt short, because the clock
 * is stopped. */
static void try_each_server_once(struct api *api)
{
    stepped_clock_begin();
    api_limit(api, 1);
}

static void close_api(struct api *api, struct api_response *response)
{
    api_response_clear(response);
    api_close(api);
    g_clear_pointer(&global_options.server, g_free);
}

START_TEST(the_next_server_is_asked_when_one_is_away)
{
    struct api *api = open_api(true);
    struct api_response response = {0};
    ck_assert(api_get(api, "/v1/children", &response));
    ck_assert_int_eq(response.exit_code, EXIT_DONE);
    ck_assert_str_eq(response.body, "GET /v1/children [] ");
    ck_assert_uint_eq(response.index, 17);
    ck_assert_ptr_null(response.error);
    close_api(api, &response);
}
END_TEST

START_TEST(a_write_reaches_the_next_server_with_its_body)
{
    struct api *api = open_api(true);
    struct api_response response = {0};
    struct api_request request = {.method = "POST", .path = "/x", .body = "{}", .body_size = 2};
    ck_assert(api_send(api, &request, &response));
    ck_assert_str_eq(response.body, "POST /x [application/json] {}");
    close_api(api, &response);
}
END_TEST

START_TEST(no_server_at_all_is_exit_code_8)
{
    struct api *api = open_api(false);
    struct api_response response = {0};
    ck_assert(!api_get(api, "/v1/children", &response));
    ck_assert_int_eq(response.exit_code, EXIT_NO_SERVER);
    ck_assert_uint_eq(response.status, 0);
    ck_assert_ptr_nonnull(strstr(response.error, "cannot reach http://127.0.0.1:"));
    close_api(api, &response);
}
END_TEST

START_TEST(an_error_response_is_preferred_to_a_connection_error)
{
    int exit_code = EXIT_DONE;
    struct api_response response = {0};
    global_options.server =
        g_strdup_printf("127.0.0.1:%u,127.0.0.1:%u", http_peer_port(), silent_port);
    struct api *api = api_open(&exit_code);
    g_autofree char *wanted = g_strdup_printf(
        "http://127.0.0.1:%u responded: none is known (no_leader)", http_peer_port());
    try_each_server_once(api);
    ck_assert(!api_get(api, "/leaderless", &response));
    ck_assert_int_eq(response.exit_code, EXIT_NO_SERVER);
    ck_assert_uint_eq(response.status, 503);
    ck_assert_str_eq(response.error, wanted);
    close_api(api, &response);
}
END_TEST

START_TEST(an_error_that_is_no_problem_document_has_its_status)
{
    struct api *api = open_api(true);
    struct api_response response = {0};
    ck_assert(!api_get(api, "/missing", &response));
    ck_assert_int_eq(response.exit_code, EXIT_NOT_FOUND);
    ck_assert_str_eq(response.error, "the server responded with status 404");
    close_api(api, &response);
}
END_TEST

START_TEST(a_retried_delete_treats_not_found_as_success)
{
    struct api *api = open_api(true);
    struct api_response response = {0};
    ck_assert(
        !api_send(api, &(struct api_request){.method = "DELETE", .path = "/missing"}, &response));
    ck_assert_int_eq(response.exit_code, EXIT_NOT_FOUND);
    ck_assert(
        api_send(api, &(struct api_request){.method = "DELETE", .path = "/vanishing"}, &response));
    ck_assert_ptr_null(response.error);
    close_api(api, &response);
}
END_TEST

START_TEST(an_error_after_a_lost_response_mentions_the_unknown_outcome)
{
    struct api *api = open_api(true);
    struct api_response response = {0};
    ck_assert(
        !api_send(api, &(struct api_request){.method = "POST", .path = "/vanishing"}, &response));
    ck_assert_int_eq(response.exit_code, EXIT_NOT_FOUND);
    ck_assert_str_eq(response.error,
                     "the server responded with status 404; the outcome of an earlier "
                     "attempt is unknown, so the request may have been applied");
    close_api(api, &response);
}
END_TEST

static void count_bytes(const char *bytes, size_t size, void *data)
{
    (void)bytes;
    *(size_t *)data += size;
}

START_TEST(a_stream_is_passed_on_as_it_comes)
{
    struct api *api = open_api(true);
    struct api_response response = {0};
    size_t total = 0;
    api_stream(api, &(struct api_request){.method = "GET", .path = "/long"}, count_bytes, &total,
               &response);
    ck_assert_int_eq(response.exit_code, EXIT_DONE);
    ck_assert_uint_eq(total, HTTP_PEER_LONG_BODY);
    api_stream(api, &(struct api_request){.method = "GET", .path = "/missing"}, count_bytes, &total,
               &response);
    ck_assert_int_eq(response.exit_code, EXIT_NOT_FOUND);
    ck_assert_str_eq(response.body, "no such thing");
    ck_assert_uint_eq(total, HTTP_PEER_LONG_BODY);
    close_api(api, &response);
}
END_TEST

START_TEST(a_foreign_response_is_an_error)
{
    static const char *const paths[] = {"/proxy/200", "/proxy/302", "/proxy/404"};
    struct api *api = open_api(true);
    struct api_response response = {0};
    size_t total = 0;
    ck_assert(
        !api_send(api, &(struct api_request){.method = "DELETE", .path = paths[_i]}, &response));
    ck_assert_int_eq(response.exit_code, EXIT_NO_SERVER);
    ck_assert_uint_eq(response.status, 0);
    ck_assert_ptr_null(response.json);
    ck_assert_ptr_nonnull(strstr(response.error, "is not from a brood server"));
    api_stream(api, &(struct api_request){.method = "GET", .path = paths[_i]}, count_bytes, &total,
               &response);
    ck_assert_int_eq(response.exit_code, EXIT_NO_SERVER);
    ck_assert(response.foreign);
    ck_assert_uint_eq(total, 0);
    close_api(api, &response);
}
END_TEST

START_TEST(a_read_leaves_a_server_that_hangs)
{
    ck_assert_int_eq(listen(silent_fd, 1), 0);
    struct api *api = open_api(true);
    struct api_response response = {0};
    api_limit(api, 19000); /* less than the timeout of one attempt */
    ck_assert(api_get(api, "/v1/children", &response));
    close_api(api, &response);
}
END_TEST

START_TEST(a_stream_cut_before_its_first_byte_counts_as_begun)
{
    struct api *api = open_api(true);
    struct api_response response = {0};
    size_t total = 0;
    try_each_server_once(api);
    api_stream(api, &(struct api_request){.method = "GET", .path = "/cut"}, count_bytes, &total,
               &response);
    ck_assert_int_eq(response.exit_code, EXIT_NO_SERVER);
    ck_assert(response.begun);
    api_stream(api, &(struct api_request){.method = "GET", .path = "/leaderless"}, count_bytes,
               &total, &response);
    ck_assert_int_eq(response.exit_code, EXIT_NO_SERVER);
    ck_assert_uint_eq(response.status, 503);
    ck_assert(!response.begun);
    ck_assert_uint_eq(total, 0);
    close_api(api, &response);
}
END_TEST

START_TEST(a_log_that_cannot_be_read_is_not_followed_in_silence)
{
    char *argv[] = {"logs", "mute", "--follow", NULL};
    int argc = 3;
    ck_assert_int_eq(options_parse(logs_command.options[0], &argc, argv, NULL), OPTIONS_PARSED);
    struct invocation call = {.arguments = argv + 1, .count = 1, .api = open_api(true)};
    ck_assert_int_eq(logs_command.run(&call), EXIT_NO_SERVER);
    close_api(call.api, &(struct api_response){0});
}
END_TEST

/* Nobody knows of it at first, and later its response is cut. */
START_TEST(a_job_s_output_is_shown_whole)
{
    char shown[64] = "";
    struct api *api = open_api(true);
    struct api_response response = {.json = cJSON_Parse("{\"name\":\"late\",\"spec\":{}}")};
    FILE *file = tmpfile();
    int before = dup(STDOUT_FILENO);
    fflush(stdout);
    dup2(fileno(file), STDOUT_FILENO);
    int exit_code = job_await(api, "late", &response, -1, true, false);
    dup2(before, STDOUT_FILENO);
    close(before);
    rewind(file);
    ck_assert_uint_gt(fread(shown, 1, sizeof shown - 1, file), 0);
    ck_assert_str_eq(shown, "old\nat\nla\nlast\n");
    ck_assert_int_eq(exit_code, EXIT_DONE);
    fclose(file);
    close_api(api, &response);
}
END_TEST

START_TEST(fields_of_another_type_count_as_absent)
{
    cJSON *json = cJSON_Parse("{\"text\":\"x\",\"number\":5,\"yes\":true}");
    ck_assert_str_eq(json_string(json, "text"), "x");
    ck_assert_ptr_null(json_string(json, "number"));
    ck_assert_ptr_null(json_string(NULL, "text"));
    ck_assert(json_number(json, "number") == 5);
    ck_assert(json_number(json, "text") == 0);
    ck_assert(json_true(json, "yes") && !json_true(json, "number") && !json_true(NULL, "yes"));
    g_autofree char *part = url_encode("a/b c?&=é");
    ck_assert_str_eq(part, "a%2Fb%20c%3F%26%3D%C3%A9");
    cJSON_Delete(json);
}
END_TEST

/* A successful response. `text` is JSON with single quotes. */
static struct api_response response_of(const char *text)
{
    char *body = g_strdelimit(g_strdup(text), "'", '"');
    return (struct api_response){.body = body, .size = strlen(body), .json = cJSON_Parse(body)};
}

void *decode_response(const ProtobufCMessageDescriptor *type, const char *text)
{
    g_auto(api_response) response = response_of(text);
    void *message = api_decode(&response, type);
    ck_assert_msg(message != NULL, "%s", response.error);
    return message;
}

#define LATER_CHILD                                                                                \
    "{'name':'web','new':[1],'state':'hibernating','pid':null,'epoch':7,"                          \
    "'spec':{'new':{},'secrets':{'A':{'set':true,'new':1}}}}"

START_TEST(decoding_ignores_the_additions_of_a_later_release)
{
    g_auto(api_response) response = response_of(LATER_CHILD);
    message_autofree Brood__Child *child = api_decode(&response, &brood__child__descriptor);
    ck_assert_msg(child != NULL, "%s", response.error);
    ck_assert_str_eq(child->name, "web");
    ck_assert_uint_eq(child->epoch, 7);
    ck_assert(!child->has_state && !child->has_pid);
    ck_assert_uint_eq(child->spec->n_secrets, 1);
}
END_TEST

START_TEST(an_unknown_enum_value_is_not_taken_for_a_known_one)
{
    message_autofree Brood__Selection *required =
        decode_response(&brood__selection__descriptor, "{'kind':'volume','name':'a'}");
    ck_assert_str_eq(ENUM_TEXT(required, kind), "?");
    message_autofree Brood__Child *child =
        decode_response(&brood__child__descriptor, "{'name':'a','spec':{'restart':'often'}}");
    ck_assert_str_eq(ENUM_TEXT(child->spec, restart), "?");
    ck_assert_str_eq(ENUM_TEXT(child->spec, partition), "auto");
    ck_assert_str_eq(ENUM_TEXT(child, failure), "");
}
END_TEST

START_TEST(a_huge_counter_does_not_make_a_response_unreadable)
{
    message_autofree Brood__Node *node = decode_response(
        &brood__node__descriptor, "{'resources':{'total_inodes':18446744073709551615}}");
    ck_assert_uint_eq(node->resources->total_inodes, UINT64_MAX);
}
END_TEST

START_TEST(a_malformed_page_is_an_error_and_not_an_empty_list)
{
    g_auto(api_response) no_list = response_of("{}");
    ck_assert_ptr_null(page_decode(&no_list, &brood__child__descriptor));
    ck_assert_int_eq(no_list.exit_code, EXIT_FAILED);
    g_auto(api_response) no_spec = response_of("{'items':[{'name':'a'}]}");
    ck_assert_ptr_null(page_decode(&no_spec, &brood__child__descriptor));
    ck_assert_ptr_nonnull(strstr(no_spec.error, "/spec"));
}
END_TEST

START_TEST(a_decoding_error_names_the_field)
{
    g_auto(api_response) one = response_of("{'pid':'7'}"), html = response_of("<html>");
    ck_assert_ptr_null(api_decode(&one, &brood__child__descriptor));
    ck_assert_int_eq(one.exit_code, EXIT_FAILED);
    ck_assert_ptr_nonnull(strstr(one.error, ": /pid: must be an integer"));
    ck_assert_ptr_null(api_decode(&html, &brood__child__descriptor));
    ck_assert_int_eq(html.exit_code, EXIT_FAILED);
}
END_TEST

START_TEST(decoding_keeps_the_exit_code_of_a_failed_request)
{
    g_auto(api_response) response = response_of("{'items':[]}");
    response.exit_code = EXIT_NOT_FOUND;
    ck_assert_ptr_null(api_decode(&response, &brood__child__descriptor));
    ck_assert_int_eq(response.exit_code, EXIT_NOT_FOUND);
}
END_TEST

Suite *api_suite(void)
{
    Suite *suite = suite_create("api");
    TCase *all = tcase_create("all");
    tcase_add_checked_fixture(all, open_peers, close_peers);
    tcase_set_timeout(all, 20);
    tcase_add_test(all, the_next_server_is_asked_when_one_is_away);
    tcase_add_test(all, a_write_reaches_the_next_server_with_its_body);
    tcase_add_test(all, no_server_at_all_is_exit_code_8);
    tcase_add_test(all, an_error_response_is_preferred_to_a_connection_error);
    tcase_add_test(all, an_error_that_is_no_problem_document_has_its_status);
    tcase_add_test(all, a_retried_delete_treats_not_found_as_success);
    tcase_add_test(all, an_error_after_a_lost_response_mentions_the_unknown_outcome);
    tcase_add_test(all, a_stream_is_passed_on_as_it_comes);
    tcase_add_loop_test(all, a_foreign_response_is_an_error, 0, 3);
    tcase_add_test(all, a_read_leaves_a_server_that_hangs);
    tcase_add_test(all, a_stream_cut_before_its_first_byte_counts_as_begun);
    tcase_add_test(all, a_log_that_cannot_be_read_is_not_followed_in_silence);
    tcase_add_test(all, a_job_s_output_is_shown_whole);
    tcase_add_test(all, fields_of_another_type_count_as_absent);
    tcase_add_test(all, decoding_ignores_the_additions_of_a_later_release);
    tcase_add_test(all, an_unknown_enum_value_is_not_taken_for_a_known_one);
    tcase_add_test(all, a_huge_counter_does_not_make_a_response_unreadable);
    tcase_add_test(all, a_malformed_page_is_an_error_and_not_an_empty_list);
    tcase_add_test(all, a_decoding_error_names_the_field);
    tcase_add_test(all, decoding_keeps_the_exit_code_of_a_failed_request);
    suite_add_tcase(suite, all);
    return suite;
}
