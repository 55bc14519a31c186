#include "cli/notify/delivery.h"
#include "cli/foreground.h"
#include "lib/base/error.h"
#include "lib/client/client.h"
#include <string.h>

struct delivery {
    char **command; /* NULL for a webhook */
    uv_loop_t *loop;
    /* Not the client of the API, which would send the cluster's token and certificate. */
    struct client *client;
    char *url, *host;
};

/* Sets `*host`, for g_free. No error quotes the URL, which may contain a secret. */
static bool parse_url(const char *url, char **host, GError **error)
{
    g_autofree char *scheme = NULL;
    if (strpbrk(url, " \t\r\n") != NULL)
        return error_set(error, ERROR_INVALID, "expected one URL, without white space");
    g_uri_split_network(url, G_URI_FLAGS_ENCODED, &scheme, host, NULL, NULL);
    if (g_strcmp0(scheme, "http") != 0 && g_strcmp0(scheme, "https") != 0)
        return error_set(error, ERROR_INVALID,
                         "expected one URL that begins with http:// or https://");
    if (**host == '\0') return error_set(error, ERROR_INVALID, "the URL has no host");
    return true;
}

struct delivery *delivery_open_webhook(uv_loop_t *loop, const char *url, GError **error)
{
    g_autofree char *host = NULL;
    if (!parse_url(url, &host, error)) return NULL;
    struct client *client = client_open(loop, error);
    if (client == NULL) return NULL;
    struct delivery *delivery = g_new(struct delivery, 1);
    *delivery = (struct delivery){
        .loop = loop, .client = client, .url = g_strdup(url), .host = g_steal_pointer(&host)};
    return delivery;
}

struct delivery *delivery_open_program(char **command, GError **error)
{
    g_autofree char *path = g_find_program_in_path(command[0]);
    if (path == NULL) {
        error_set(error, ERROR_INVALID, "command '%s' was not found or is not executable",
                  command[0]);
        return NULL;
    }
    struct delivery *delivery = g_new0(struct delivery, 1);
    delivery->command = command;
    return delivery;
}

void delivery_close(struct delivery *delivery)
{
    client_close(delivery->client, NULL, NULL);
    g_free(delivery->url);
    g_free(delivery->host);
    g_free(delivery);
}

struct webhook_call {
    const char *host;
    GError **error;
    bool done, succeeded;
};

static void on_response(const struct client_response *response, void *data)
{
    struct webhook_call *call = data;
    call->done = true;
    if (response->outcome != CLIENT_RESPONDED) {
        /* libcurl names the host, which is the secret part for some providers. */
        g_autoptr(GString) reason = g_string_new(response->error);
        g_string_replace(reason, call->host, "HOST", 0);
        error_set(call->error, ERROR_AGAIN, "cannot call the webhook: %s", reason->str);
    } else if (response->status / 100 != 2) { /* the body may quote the URL */
        error_set(call->error, ERROR_FAILED, "cannot call the webhook: HTTP status %u",
                  response->status);
    } else {
        call->succeeded = true;
    }
}

static bool call_webhook(struct delivery *delivery, const cJSON *message, int64_t timeout_ms,
                         GError **error)
{
    /* Chat servers interpret these characters, so a child's output could forge a link. */
    g_autoptr(GString) text = g_string_new(json_string(message, "text"));
    g_string_replace(text, "&", "&amp;", 0);
    g_string_replace(text, "<", "&lt;", 0);
    g_string_replace(text, ">", "&gt;", 0);
    g_autoptr(cJSON) escaped = cJSON_Duplicate(message, true);
    json_put(escaped, "text", cJSON_CreateString(text->str));
    g_autofree char *body = cJSON_PrintUnformatted(escaped);
    struct webhook_call call = {.host = delivery->host, .error = error};
    client_send(delivery->client,
                &(struct client_request){.method = "POST",
                                         .url = delivery->url,
                                         .is_external = true,
                                         .body = body,
                                         .body_size = strlen(body),
                                         .connect_timeout_ms = (uint64_t)timeout_ms,
                                         .timeout_ms = (uint64_t)timeout_ms,
                                         .data = &call,
                                         .done = on_response});
    while (!call.done)
        uv_run(delivery->loop, UV_RUN_ONCE);
    return call.succeeded;
}

static bool run_program(char **command, const cJSON *message, int64_t timeout_ms, GError **error)
{
    static const char *const keys[] = {"id",   "status",       "title",  "text",
                                       "code", "subject_type", "subject"};
    g_auto(GStrv) environment = g_environ_unsetenv(g_get_environ(), "BROOD_TOKEN");
    for (size_t i = 0; i < G_N_ELEMENTS(keys); i++) {
        g_autofree char *suffix = g_ascii_strup(keys[i], -1);
        g_autofree char *name = g_strconcat("BROOD_NOTIFY_", suffix, NULL);
        environment =
            g_environ_setenv(environment, name, json_string_or_empty(message, keys[i]), TRUE);
    }
    g_autofree char *json = cJSON_PrintUnformatted(message);
    g_autofree char *line = g_strconcat(json, "\n", NULL);
    return foreground_run(&(struct foreground_program){.command = command,
                                                       .environment = environment,
                                                       .input = line,
                                                       .timeout_ms = timeout_ms,
                                                       .delays_stop = true},
                          error);
}

bool delivery_send(struct delivery *delivery, const cJSON *message, int64_t timeout_ms,
                   GError **error)
{
    if (delivery->command != NULL)
        return run_program(delivery->command, message, timeout_ms, error);
    return call_webhook(delivery, message, timeout_ms, error);
}
