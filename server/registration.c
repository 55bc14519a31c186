#include "server/registration.h"
#include "model/json.h"

#define ASK_TIMEOUT_MS 12000 /* a write is answered after at most ten seconds */

struct registration {
    registration_done done;
    void *data;
};

/* A problem document says by itself whether the same may be asked again. */
static enum registration_outcome read_problem(const struct client_answer *answer, char **why)
{
    struct fault fault;
    cJSON *problem = json_parse(answer->body, answer->size, &fault);
    const cJSON *detail = cJSON_GetObjectItemCaseSensitive(problem, "detail");
    bool again = problem == NULL ||
                 cJSON_IsTrue(cJSON_GetObjectItemCaseSensitive(problem, "retryable")) ||
                 answer->status >= 500;
    *why = cJSON_IsString(detail) ? g_strdup(detail->valuestring)
                                  : g_strdup_printf("it answers with status %u", answer->status);
    cJSON_Delete(problem);
    return again ? REGISTRATION_AGAIN : REGISTRATION_REFUSED;
}

static void on_answer(const struct client_answer *answer, void *data)
{
    g_autofree struct registration *registration = data;
    g_autofree char *why = NULL;
    enum registration_outcome outcome = REGISTRATION_AGAIN;
    if (answer->outcome != CLIENT_ANSWERED) why = g_strdup(answer->error);
    else if (answer->status == 200 || answer->status == 201) outcome = REGISTRATION_DONE;
    else outcome = read_problem(answer, &why);
    registration->done(registration->data, outcome, why);
}

void registration_ask(struct client *client, const char *address, const Brood__ServerSelf *self,
                      uint64_t replaces, registration_done done, void *data)
{
    static const char *const headers[] = {"Content-Type: application/json", NULL};
    g_autofree char *url = g_strdup_printf("http://%s/v1/cluster/servers", address);
    struct registration *registration = g_new0(struct registration, 1);
    Brood__ServerRequest asked = BROOD__SERVER_REQUEST__INIT;
    size_t size;
    asked.has_id = true;
    asked.id = self->id;
    asked.raft = self->raft;
    asked.http = self->http;
    asked.token = self->token;
    asked.has_replaces = replaces != 0;
    asked.replaces = replaces;
    g_autofree char *body = json_encode_text(&asked.base, &size);
    registration->done = done;
    registration->data = data;
    struct client_request request = {.method = "POST",
                                     .url = url,
                                     .headers = headers,
                                     .body = body,
                                     .body_size = size,
                                     .timeout_ms = ASK_TIMEOUT_MS,
                                     .body_size_max = 65536,
                                     .data = registration,
                                     .done = on_answer};
    client_send(client, &request);
}
