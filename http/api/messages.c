/* messages.c — messages and calls to a name, and to all members of a group. */
#include "http/api/delivery.h"
#include "http/api/handlers.h"
#include "http/http_thread.h"
#include "http/response.h"
#include "model/json.h"
#include "model/limits.h"

#include <string.h>

/* ------------------------------------------------------------------ to one */

static enum fault_code code_from_name(const char *name)
{
    for (int code = FAULT_NONE + 1; name != NULL && code < FAULT_CODES; code++)
        if (strcmp(fault_code_name((enum fault_code)code), name) == 0) return (enum fault_code)code;
    return FAULT_INTERNAL;
}

static void answer_failure(struct sending *sending)
{
    struct json_text reply = sending_reply(sending, 0);
    cJSON *tree = cJSON_ParseWithLength(reply.text, reply.size);
    const char *code = cJSON_GetStringValue(cJSON_GetObjectItemCaseSensitive(tree, "code"));
    const char *detail = cJSON_GetStringValue(cJSON_GetObjectItemCaseSensitive(tree, "detail"));

    response_problem(sending_request(sending), code_from_name(code), "", "'%s': %s",
                     sending_child(sending, 0)->name, detail == NULL ? "it failed" : detail);
    cJSON_Delete(tree);
}

static void one_finished(struct sending *sending)
{
    struct request *request = sending_request(sending);
    struct json_text body;
    char *text = NULL;

    if (!sending_succeeded(sending, 0)) {
        answer_failure(sending);
    } else if (!sending_is_call(sending)) {
        text = g_strdup_printf("{\"name\":\"%s\"}", sending_child(sending, 0)->name);
        response_json(request, MHD_HTTP_ACCEPTED, text, strlen(text));
    } else if (json_text_member(sending_reply(sending, 0), "body", &body)) {
        response_json(request, MHD_HTTP_OK, g_strndup(body.text, body.size), body.size);
    } else {
        response_json(request, MHD_HTTP_OK, g_strdup("null"), 4);
    }
}

static void to_one(struct request *request, bool call)
{
    const char *name = request->arguments[0];
    struct sending *sending = sending_open(request, call);
    const struct state *state = NULL;
    const struct child *child = NULL;
    bool registered = false;

    if (sending == NULL) return;
    state = request_read_lock(request);
    child = state_child(state, name);
    registered = state_name(state, name) != NULL;
    if (child != NULL)
        sending_add(sending, child, child->node == NULL ? NULL : state_node(state, child->node));
    request_read_unlock(request);
    if (registered) {
        response_problem(request, FAULT_CONFLICT, "",
                         "'%s' is registered for what brood does not run, so it has no channel",
                         name);
    } else if (child == NULL) {
        response_problem(request, FAULT_NOT_FOUND, "", "nothing has the name '%s'", name);
    } else {
        sending_start(sending, one_finished);
    }
}

void names_send(struct request *request)
{
    to_one(request, false);
}

void names_call(struct request *request)
{
    to_one(request, true);
}

/* ------------------------------------------------------------------ to a group */

static void append_replies(const struct sending *sending, bool failed_only, GString *text)
{
    bool first = true;

    for (size_t i = 0; i < sending_count(sending); i++) {
        struct json_text reply = sending_reply(sending, i);

        if (failed_only && sending_succeeded(sending, i)) continue;
        if (!first) g_string_append_c(text, ',');
        g_string_append_len(text, reply.text, (gssize)reply.size);
        first = false;
    }
}

static void group_finished(struct sending *sending)
{
    GString *text = g_string_new(NULL);
    size_t count = 0, size = 0;

    if (sending_is_call(sending)) {
        g_string_append(text, "{\"replies\":[");
        append_replies(sending, false, text);
    } else {
        for (size_t i = 0; i < sending_count(sending); i++)
            count += sending_succeeded(sending, i);
        g_string_append_printf(text, "{\"count\":%zu,\"failed\":[", count);
        append_replies(sending, true, text);
    }
    g_string_append(text, "]}");
    size = text->len;
    response_json(sending_request(sending),
                  sending_is_call(sending) ? MHD_HTTP_OK : MHD_HTTP_ACCEPTED,
                  g_string_free(text, FALSE), size);
}

struct scan {
    struct sending *sending;
    const struct state *state;
};

static bool add_member(const struct child *child, void *data)
{
    struct scan *scan = data;

    sending_add(scan->sending, child,
                child->node == NULL ? NULL : state_node(scan->state, child->node));
    return true;
}

static void to_group(struct request *request, bool call)
{
    const char *group = request->arguments[0];
    struct scan scan = {.sending = sending_open(request, call)};
    size_t members = 0;

    if (scan.sending == NULL) return;
    scan.state = request_read_lock(request);
    members = state_member_count(scan.state, group);
    if (members <= LIMIT_CALL_MEMBERS)
        state_each_member(scan.state, group, NULL, add_member, &scan);
    request_read_unlock(request);
    if (members <= LIMIT_CALL_MEMBERS) {
        sending_start(scan.sending, group_finished);
    } else {
        response_problem(request, FAULT_LIMIT, "",
                         "the group '%s' has %zu members; a message goes to at most %d at once",
                         group, members, LIMIT_CALL_MEMBERS);
    }
}

void groups_send(struct request *request)
{
    to_group(request, false);
}

void groups_call(struct request *request)
{
    to_group(request, true);
}
