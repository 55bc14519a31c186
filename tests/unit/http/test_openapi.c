/* The description says what is there: every route is in it, and every operation in it is called
 * of a real server, with its example, and responds as it says. */
#include "http/routes.h"
#include "tests/unit/http/api_fixture.h"
#include "tests/unit/http/suites.h"
#include "web/web_files.h"

#include <glib.h>
#include <string.h>

static cJSON *description;

static void set_up(void)
{
    const struct web_file *file = web_file_find("openapi.json");
    description = cJSON_ParseWithLength((const char *)file->content, file->size);
    ck_assert_ptr_nonnull(description);
}

static void set_up_server(void)
{
    set_up();
    api_open();
}

static void tear_down(void)
{
    cJSON_Delete(description);
}

static void tear_down_server(void)
{
    api_close();
    tear_down();
}

/* The routes call their argument {name} or {file}; so does the description. */
static const cJSON *operation_of(const struct route *route)
{
    g_autofree char *method = g_ascii_strdown(http_method_name(route->method), -1);
    const cJSON *paths = cJSON_GetObjectItemCaseSensitive(description, "paths");
    return cJSON_GetObjectItemCaseSensitive(cJSON_GetObjectItemCaseSensitive(paths, route->pattern),
                                            method);
}

START_TEST(every_route_is_described_and_nothing_else)
{
    const cJSON *path = NULL;
    size_t described = 0;

    for (size_t i = 0; i < routes.count; i++) {
        ck_assert_msg(operation_of(&routes.rows[i]) != NULL, "%s %s",
                      http_method_name(routes.rows[i].method), routes.rows[i].pattern);
    }
    cJSON_ArrayForEach(path, cJSON_GetObjectItemCaseSensitive(description, "paths"))
    {
        described += (size_t)cJSON_GetArraySize(path);
    }
    ck_assert_uint_eq(described, routes.count);
}
END_TEST

/* What a reference points at, or the item itself. */
static const cJSON *resolve(const cJSON *item)
{
    const char *reference = cJSON_GetStringValue(cJSON_GetObjectItemCaseSensitive(item, "$ref"));
    const cJSON *found = description;
    if (reference == NULL) return item;
    g_auto(GStrv) parts = g_strsplit(reference, "/", -1);
    for (char **part = parts + 1; *part != NULL; part++) {
        found = cJSON_GetObjectItemCaseSensitive(found, *part);
        ck_assert_msg(found != NULL, "nothing at %s", reference);
    }
    return found;
}

static bool is_in(const char *const *list, const char *name)
{
    for (; *list != NULL; list++)
        if (strcmp(*list, name) == 0) return true;
    return false;
}

START_TEST(every_query_parameter_is_described)
{
    for (size_t i = 0; i < routes.count; i++) {
        const cJSON *parameters =
            cJSON_GetObjectItemCaseSensitive(operation_of(&routes.rows[i]), "parameters");
        const cJSON *item = NULL;
        size_t own = 0;
        while (routes.rows[i].parameters[own] != NULL)
            own++;
        cJSON_ArrayForEach(item, parameters)
        {
            const cJSON *parameter = resolve(item);
            const char *name = text_of(parameter, "name");
            if (strcmp(text_of(parameter, "in"), "query") != 0) continue;
            if (is_in(routes.rows[i].parameters, name)) {
                own--;
            } else {
                ck_assert_msg(is_in(routes_common_parameters(&routes.rows[i]), name),
                              "%s does not take '%s'", routes.rows[i].pattern, name);
            }
        }
        ck_assert_msg(own == 0, "%s: %zu parameters are not described", routes.rows[i].pattern,
                      own);
    }
}
END_TEST

static void check_references(const cJSON *item)
{
    const cJSON *inner = NULL;
    resolve(item);
    cJSON_ArrayForEach(inner, item)
    {
        check_references(inner);
    }
}

START_TEST(every_reference_points_at_something)
{
    check_references(description);
}
END_TEST

/* `path` says where `item` is, for the message. */
static void check_conventions(const cJSON *item, const char *path)
{
    const cJSON *inner = NULL;

    if (g_strcmp0(text_of(item, "type"), "integer") == 0)
        ck_assert_msg(g_strcmp0(text_of(item, "format"), "int64") == 0, "%s is not int64", path);
    bool is_default_keyword =
        g_str_has_suffix(path, "/default") && !g_str_has_suffix(path, "/properties/default");
    ck_assert_msg(!g_str_has_prefix(path, "/components/schemas/") || !is_default_keyword,
                  "%s: write x-default", path);
    ck_assert_msg(!g_str_has_suffix(path, "/oneOf"), "%s: write x-one-of or x-schema-with", path);
    cJSON_ArrayForEach(inner, item)
    {
        g_autofree char *below = g_strconcat(path, "/", inner->string, NULL);
        check_conventions(inner, below);
    }
}

/* The top of docs/openapi.yaml gives the reasons. */
START_TEST(the_schemas_suit_generated_clients)
{
    check_conventions(description, "");
}
END_TEST

/* The path with its example, and what to send with it. */
static char *target_of(const char *pattern, const cJSON *operation)
{
    const char *query = text_of(operation, "x-try-query");
    GString *path = g_string_new(pattern);
    const cJSON *item = NULL;
    cJSON_ArrayForEach(item, cJSON_GetObjectItemCaseSensitive(operation, "parameters"))
    {
        const char *example = text_of(item, "example");
        if (example == NULL) continue;
        g_autofree char *braces = g_strdup_printf("{%s}", text_of(item, "name"));
        g_autofree char *escaped = g_uri_escape_string(example, NULL, FALSE);
        g_string_replace(path, braces, escaped, 1);
    }
    if (query != NULL) g_string_append_printf(path, "?%s", query);
    return g_string_free(path, FALSE);
}

static void try_operation(const char *pattern, const char *method, const cJSON *operation)
{
    g_autofree char *path = target_of(pattern, operation);
    g_autofree char *upper = g_ascii_strup(method, -1);
    const cJSON *content = cJSON_GetObjectItemCaseSensitive(
        cJSON_GetObjectItemCaseSensitive(operation, "requestBody"), "content");
    const cJSON *example = cJSON_GetObjectItemCaseSensitive(
        cJSON_GetObjectItemCaseSensitive(content, "application/json"), "example");
    char *body = example == NULL ? NULL : cJSON_PrintUnformatted(example);
    const char *bytes =
        text_of(cJSON_GetObjectItem(content, "application/octet-stream"), "example");
    struct response *response = send_request(upper, path, "Content-Type: application/json\r\n",
                                             body != NULL ? body : bytes);
    g_autofree char *status = g_strdup_printf("%u", response->status);

    ck_assert_msg(
        cJSON_HasObjectItem(cJSON_GetObjectItemCaseSensitive(operation, "responses"), status),
        "%s %s: %s is not described:\n%s", upper, path, status, response->body);
    ck_assert_msg(response->status != 400, "%s %s: its example is refused:\n%s", upper, path,
                  response->body);
    ck_assert_msg(response->status != 404 || response->json != NULL, "%s %s", upper, path);
    cJSON_free(body);
}

START_TEST(every_operation_responds_as_described)
{
    const cJSON *path = NULL, *operation = NULL;
    for (int removing = 0; removing < 2; removing++) { /* what removes comes last */
        cJSON_ArrayForEach(path, cJSON_GetObjectItemCaseSensitive(description, "paths"))
        {
            cJSON_ArrayForEach(operation, path)
            {
                if ((strcmp(operation->string, "delete") == 0) == (removing == 1))
                    try_operation(path->string, operation->string, operation);
            }
        }
    }
}
END_TEST

TCase *openapi_tests(void)
{
    TCase *tests = tcase_create("openapi");
    tcase_add_checked_fixture(tests, set_up, tear_down);
    tcase_add_test(tests, every_route_is_described_and_nothing_else);
    tcase_add_test(tests, every_query_parameter_is_described);
    tcase_add_test(tests, every_reference_points_at_something);
    tcase_add_test(tests, the_schemas_suit_generated_clients);
    return tests;
}

TCase *openapi_server_tests(void)
{
    TCase *tests = tcase_create("openapi examples");
    tcase_set_timeout(tests, 60);
    tcase_add_checked_fixture(tests, set_up_server, tear_down_server);
    tcase_add_test(tests, every_operation_responds_as_described);
    return tests;
}
