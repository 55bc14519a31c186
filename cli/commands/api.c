/* api: sends any request to the REST API. */
#include "cli/command.h"
#include "lib/model/limits.h"
#include <stdio.h>
#include <string.h>

static struct {
    char **headers;
} options;

static const struct cli_option api_options[] = {
    {"header", 'H', OPTION_TEXTS(&options.headers, "NAME: VALUE"),
     "Add a request header (repeatable)"},
    {0},
};

static const char *const methods[] = {"GET", "PUT", "POST", "PATCH", "DELETE", "HEAD", NULL};

/* Tracks the output, so that a final newline can be added to JSON that lacks one. */
struct printed {
    bool is_json;
    char last;
};

static void print_bytes(const char *bytes, size_t size, void *data)
{
    struct printed *printed = data;
    if (size == 0) return;
    if (printed->last == '\0') printed->is_json = bytes[0] == '{' || bytes[0] == '[';
    printed->last = bytes[size - 1];
    fwrite(bytes, 1, size, stdout);
    fflush(stdout);
}

/* The response to a GET is printed as it arrives, because it may be an endless stream. */
static int send_and_print(struct api *api, const struct api_request *request)
{
    g_auto(api_response) response = {0};
    struct printed printed = {0};
    if (strcmp(request->method, "GET") == 0)
        api_stream(api, request, print_bytes, &printed, &response);
    else api_send(api, request, &response);
    if (response.exit_code != EXIT_DONE || strcmp(request->method, "GET") != 0)
        print_bytes(response.body, response.size, &printed);
    if (printed.is_json && printed.last != '\n') putchar('\n');
    fflush(stdout);
    if (response.exit_code != EXIT_DONE) return api_fail(&response);
    return EXIT_DONE;
}

static int run_api(const struct invocation *call)
{
    g_autofree char *method = g_ascii_strup(call->arguments[0], -1);
    const char *path = call->arguments[1], *body = call->arguments[2];
    if (!g_strv_contains(methods, method))
        return command_fail(EXIT_USAGE,
                            "invalid method '%s': must be GET, PUT, POST, PATCH, DELETE or HEAD",
                            method);
    g_autofree char *full_path = path[0] == '/' ? g_strdup(path) : g_strconcat("/", path, NULL);
    g_autoptr(GString) input = NULL;
    if (body != NULL && strcmp(body, "-") == 0) {
        input = read_standard_input(LIMIT_MANIFEST_BYTES);
        body = input->str;
    }
    struct api_request request = {
        .method = method,
        .path = full_path,
        .body = body,
        .body_size = input != NULL ? input->len : 0,
        .headers = (const char *const *)options.headers,
        /* The server may delay its response for as long as the query allows: ?wait_ms=,
           ?timeout_ms=. */
        .wait_ms = LIMIT_WAIT_MS,
    };
    return send_and_print(call->api, &request);
}

const struct command api_command = {
    .name = "cluster api",
    .summary = "Send any request to the REST API",
    .usage = "METHOD PATH [BODY|-]",
    .description = "Sends a request to the REST API and prints the response.\n\n"
                   "  brood cluster api GET '/v1/children?pretty'",
    .arguments = {2, 3},
    .options = {api_options},
    .run = run_api,
};
