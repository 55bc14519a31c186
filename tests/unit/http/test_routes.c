#include "http/routes.h"
#include "tests/unit/http/suites.h"

#include <glib.h>
#include <string.h>

static enum route_match find(enum http_method method, const char *path, const struct route **route,
                             char allow[64])
{
    static char buffer[256];
    static const char *arguments[TARGET_ARGUMENTS];
    struct target target;

    g_strlcpy(buffer, path, sizeof buffer);
    ck_assert(target_parse(buffer, &target, NULL));
    return routes_find(&routes, method, &target, route, arguments, allow);
}

START_TEST(every_route_is_found_by_its_own_pattern)
{
    const struct route *route = NULL;
    char allow[64];
    ck_assert_int_eq(find(routes.rows[_i].method, routes.rows[_i].pattern, &route, allow),
                     ROUTE_FOUND);
    ck_assert_msg(route == &routes.rows[_i], "%s is hidden by %s", routes.rows[_i].pattern,
                  route->pattern);
}
END_TEST

START_TEST(every_blocking_route_declares_its_interest)
{
    for (size_t i = 0; i < routes.count; i++) {
        bool reads = routes.rows[i].method == HTTP_GET &&
                     (routes.rows[i].where != HERE ||
                      g_str_has_suffix(routes.rows[i].pattern, "/assignments"));
        /* Problems and outcomes also change with the time, Prometheus polls for its targets, and a
         * name is resolved only once. Downloads, searches and machines do not block either. */
        bool is_polled = routes.rows[i].cannot_forward ||
                         g_str_has_suffix(routes.rows[i].pattern, "/state") ||
                         g_str_has_suffix(routes.rows[i].pattern, "/inbox") ||
                         g_str_equal(routes.rows[i].pattern, "/v1/problems") ||
                         g_str_equal(routes.rows[i].pattern, "/v1/status") ||
                         g_str_equal(routes.rows[i].pattern, "/v1/resolve") ||
                         g_str_equal(routes.rows[i].pattern, "/v1/search") ||
                         g_str_equal(routes.rows[i].pattern, "/v1/traffic") ||
                         g_str_has_prefix(routes.rows[i].pattern, "/v1/machines") ||
                         g_str_has_suffix(routes.rows[i].pattern, "/outcome") ||
                         g_str_has_prefix(routes.rows[i].pattern, "/v1/targets/");
        ck_assert_msg((reads && !is_polled) == (routes.rows[i].interest != NULL), "%s",
                      routes.rows[i].pattern);
        ck_assert_msg(routes.rows[i].interest == NULL || routes.rows[i].method == HTTP_GET, "%s",
                      routes.rows[i].pattern);
    }
}
END_TEST

START_TEST(every_route_declares_its_location_and_required_right)
{
    for (const struct route *route = routes.rows; route < routes.rows + routes.count; route++) {
        const char *path = route->pattern;
        ck_assert_msg(route->where != 0 && route->right != 0 && route->handle != NULL, "%s", path);
        ck_assert_msg((route->right == RIGHT_AGENT) == g_str_has_prefix(path, "/v1/agents/"), "%s",
                      path);
        ck_assert_msg((route->right == RIGHT_JOIN) == g_str_equal(path, "/v1/join"), "%s", path);
        ck_assert_msg(route->scope != 0 &&
                          (route->scope == SCOPE_NONE) == (route->right >= RIGHT_PUBLIC),
                      "%s", path);
        if (route->right == RIGHT_PUBLIC)
            ck_assert_msg(route->where == HERE &&
                              (!g_str_has_prefix(path, "/v1/") || g_str_equal(path, "/v1/ca") ||
                               g_str_equal(path, "/v1/cluster/era")),
                          "%s", path);
        if (route->method == HTTP_GET) {
            ck_assert_msg(route->upgrades ||
                              g_strv_contains(routes_common_parameters(route), "stale"),
                          "%s refuses ?stale", path);
            continue;
        }
        bool is_copy = g_str_has_suffix(path, "/copy") || g_str_has_prefix(path, "/v1/objects/");
        if (route->right == RIGHT_SERVER && is_copy) { /* to each one's disk */
            ck_assert_int_eq(route->where, HERE);
            continue;
        }
        bool stores_nothing =
            route->delivers || g_str_equal(path, "/v1/session") ||
            g_str_equal(path, "/v1/proxy/routes") || g_str_equal(path, "/v1/cluster/forwarded") ||
            g_str_equal(path, "/v1/cluster/key") || g_str_equal(path, "/v1/cluster/era");
        ck_assert_msg(route->where == (stores_nothing ? HERE : ON_LEADER), "%s", path);
        ck_assert_msg((route->right == RIGHT_READ) == g_str_has_suffix(path, "/check"), "%s", path);
    }
}
END_TEST

START_TEST(an_unknown_path_is_distinguished_from_a_wrong_method)
{
    const struct route *route = NULL;
    char allow[64];

    ck_assert_int_eq(find(HTTP_GET, "/v1/child", &route, allow), ROUTE_UNKNOWN);
    ck_assert_int_eq(find(HTTP_GET, "/v1/children/a/b/c", &route, allow), ROUTE_UNKNOWN);
    ck_assert_int_eq(find(HTTP_POST, "/v1/children/a", &route, allow), ROUTE_WRONG_METHOD);
    ck_assert_str_eq(allow, "GET, HEAD, PUT, DELETE");
    ck_assert_int_eq(find(HTTP_DELETE, "/v1/children/a", &route, allow), ROUTE_FOUND);
    ck_assert_str_eq(allow, ""); /* whatever else is wrong with it, it is not the method */
    ck_assert_int_eq(find(HTTP_METHODS, "/v1/apply", &route, allow), ROUTE_WRONG_METHOD);
    ck_assert_str_eq(allow, "POST");
}
END_TEST

START_TEST(methods_have_names)
{
    ck_assert_int_eq(http_method_from_name("HEAD"), HTTP_GET);
    ck_assert_int_eq(http_method_from_name("get"), HTTP_METHODS);
    ck_assert_int_eq(http_method_from_name("BREW"), HTTP_METHODS);
    for (int method = 0; method < HTTP_METHODS; method++)
        ck_assert_int_eq(http_method_from_name(http_method_name((enum http_method)method)), method);
}
END_TEST

TCase *routes_tests(void)
{
    TCase *tests = tcase_create("routes");
    tcase_add_loop_test(tests, every_route_is_found_by_its_own_pattern, 0, (int)routes.count);
    tcase_add_test(tests, every_blocking_route_declares_its_interest);
    tcase_add_test(tests, every_route_declares_its_location_and_required_right);
    tcase_add_test(tests, an_unknown_path_is_distinguished_from_a_wrong_method);
    tcase_add_test(tests, methods_have_names);
    return tests;
}
