/* The client on a loop that it shares, while libcurl says at each turn that it has more to do at
 * once. */
#include "lib/client/client.h"
#include "tests/unit/lib/client/suites.h"
#include <curl/curl.h>
#include <dlfcn.h>
#include <stdarg.h>

static curl_multi_timer_callback timer_function;
static void *timer_data;
static bool busy; /* libcurl, until the other one has been heard */

/* These two interpose libcurl's own. */
#undef curl_multi_setopt
CURLMcode curl_multi_setopt(CURLM *multi, CURLMoption option, ...)
{
    CURLMcode (*own)(CURLM *, CURLMoption, ...) = NULL;
    *(void **)&own = dlsym(RTLD_NEXT, "curl_multi_setopt");
    va_list arguments;
    va_start(arguments, option);
    void *value = va_arg(arguments, void *);
    va_end(arguments);
    if (option == CURLMOPT_TIMERFUNCTION) *(void **)&timer_function = value;
    if (option == CURLMOPT_TIMERDATA) timer_data = value;
    return own(multi, option, value);
}

CURLMcode curl_multi_socket_action(CURLM *multi, curl_socket_t fd, int events, int *running)
{
    CURLMcode (*own)(CURLM *, curl_socket_t, int, int *) = NULL;
    *(void **)&own = dlsym(RTLD_NEXT, "curl_multi_socket_action");
    CURLMcode code = own(multi, fd, events, running);
    if (busy) timer_function(multi, 0, timer_data);
    return code;
}

static void on_other(uv_async_t *other)
{
    busy = false;
    uv_close((uv_handle_t *)other, NULL);
}

static void on_done(const struct client_response *response, void *data)
{
    (void)response, (void)data;
}

START_TEST(a_busy_libcurl_does_not_starve_the_event_loop)
{
    uv_loop_t loop;
    uv_async_t other;
    ck_assert_int_eq(uv_loop_init(&loop), 0);
    struct client *client = client_open(&loop, NULL);
    struct client_request request = {
        .method = "GET", .url = "http://127.0.0.1:1/", .done = on_done};
    busy = true;
    client_send(client, &request);
    uv_async_init(&loop, &other, on_other);
    uv_async_send(&other);
    while (busy)
        uv_run(&loop, UV_RUN_ONCE);
    client_close(client, NULL, NULL);
    ck_assert_int_eq(uv_run(&loop, UV_RUN_DEFAULT), 0);
    ck_assert_int_eq(uv_loop_close(&loop), 0);
}
END_TEST

Suite *turns_suite(void)
{
    Suite *suite = suite_create("turns");
    TCase *all = tcase_create("all");
    tcase_add_test(all, a_busy_libcurl_does_not_starve_the_event_loop);
    suite_add_tcase(suite, all);
    return suite;
}
