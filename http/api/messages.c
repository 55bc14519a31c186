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

static void answer_failure(struct delivery *delivery)
{
    struct json_text reply = delivery_reply(delivery, 0);
    cJSON *tree = cJSON_ParseWithLength(reply.text, reply.size);
    const char *code = cJSON_GetStringValue(cJSON_GetObjectItemCaseSensitive(tree, "code"));
    const char *detail = cJSON_GetStringValue(cJSON_GetObjectItemCaseSensitive(tree, "detail"));

    response_problem(delivery_request(delivery), code_from_name(code), "", "'%s': %s",
                     delivery_child(delivery, 0)->name, detail == NULL ? "it failed" : detail);
    cJSON_Delete(tree);
}

static void one_finished(struct delivery *delivery)
{
    struct request *request = delivery_request(delivery);
    struct json_text body;
    char *text = NULL;

    if (!delivery_succeeded(delivery, 0)) {
        answer_failure(delivery);
    } else if (!delivery_is_call(delivery)) {
        text = g_strdup_printf("{\"name\":\"%s\"}", delivery_child(delivery, 0)->name);
        response_json(request, MHD_HTTP_ACCEPTED, text, strlen(text));
    } else if (json_text_member(delivery_reply(delivery, 0), "body", &body)) {
        response_json(request, MHD_HTTP_OK, g_strndup(body.text, body.size), body.size);
    } else {
        response_json(request, MHD_HTTP_OK, g_strdup("null"), 4);
    }
}

static void to_one(struct request *request, bool call)
{
    const char *name = request->arguments[0];
    struct delivery *delivery = delivery_open(request, call);
    const struct state *state = NULL;
    const struct child_record *child = NULL;
    bool registered = false;

    if (delivery == NULL) return;
    state = request_read_lock(request);
    child = state_child(state, name);
    registered = state_name(state, name) != NULL;
    if (child != NULL)
        delivery_add(delivery, child, child->node == NULL ? NULL : state_node(state, child->node));
    request_read_unlock(request);
    if (registered) {
        response_problem(request, FAULT_CONFLICT, "",
                         "'%s' is registered for what brood does not run, so it has no channel",
                         name);
    } else if (child == NULL) {
        response_problem(request, FAULT_NOT_FOUND, "", "nothing has the name '%s'", name);
    } else {
        delivery_start(delivery, one_finished);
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

static void append_replies(const struct delivery *delivery, bool failed_only, GString *text)
{
    bool first = true;

    for (size_t i = 0; i < delivery_count(delivery); i++) {
        struct json_text reply = delivery_reply(delivery, i);

        if (failed_only && delivery_succeeded(delivery, i)) continue;
        if (!first) g_string_append_c(text, ',');
        g_string_append_len(text, reply.text, (gssize)reply.size);
        first = false;
    }
}

static void group_finished(struct delivery *delivery)
{
    GString *text = g_string_new(NULL);
    size_t count = 0, size = 0;

    if (delivery_is_call(delivery)) {
        g_string_append(text, "{\"replies\":[");
        append_replies(delivery, false, text);
    } else {
        for (size_t i = 0; i < delivery_count(delivery); i++)
            count += delivery_succeeded(delivery, i);
        g_string_append_printf(text, "{\"count\":%zu,\"failed\":[", count);
        append_replies(delivery, true, text);
    }
    g_string_append(text, "]}");
    size = text->len;
    response_json(delivery_request(delivery),
                  delivery_is_call(delivery) ? MHD_HTTP_OK : MHD_HTTP_ACCEPTED,
                  g_string_free(text, FALSE), size);
}

struct scan {
    struct delivery *delivery;
    const struct state *state;
};

static bool add_member(const struct child_record *child, void *data)
{
    struct scan *scan = data;

    delivery_add(scan->delivery, child,
                 child->node == NULL ? NULL : state_node(scan->state, child->node));
    return true;
}

static void to_group(struct request *request, bool call)
{
    const char *group = request->arguments[0];
    struct scan scan = {.delivery = delivery_open(request, call)};
    size_t members = 0;

    if (scan.delivery == NULL) return;
    scan.state = request_read_lock(request);
    members = state_member_count(scan.state, group);
    if (members <= LIMIT_CALL_MEMBERS)
        state_each_member(scan.state, group, NULL, add_member, &scan);
    request_read_unlock(request);
    if (members <= LIMIT_CALL_MEMBERS) {
        delivery_start(scan.delivery, group_finished);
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
