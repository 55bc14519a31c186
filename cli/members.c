#include "cli/members.h"
#include "cli/command.h"
#include "model/brood.pb-c.h"
#include "model/json.h"
#include <stdio.h>
#include <string.h>

#define AGAIN_MS 200

struct members {
    const struct members_request *request;
    struct api *api;
    struct reply reply; /* the last one */
    int64_t deadline_ms;
};

/* The server of that id in the last answer about the cluster; NULL: it is not there. */
static const cJSON *find_server(const struct members *members, const char *id)
{
    const cJSON *server = NULL;
    cJSON_ArrayForEach(server, cJSON_GetObjectItemCaseSensitive(members->reply.json, "servers"))
    {
        g_autofree char *text = g_strdup_printf("%.0f", json_number(server, "id"));
        if (strcmp(text, id) == 0) return server;
    }
    return NULL;
}

static bool look(struct members *members)
{
    reply_clear(&members->reply);
    return api_get(members->api, "/v1/cluster", &members->reply);
}

static bool is_voter(const cJSON *server)
{
    return server != NULL && g_strcmp0(json_text(server, "role"), "voter") == 0;
}

static int out_of_time(const struct members *members, const char *id, const char *what)
{
    const cJSON *server = find_server(members, id), *alarm = NULL;
    const char *role = json_text(server, "role");
    command_fail(EXIT_TIMED_OUT, "waited in vain for server %s to %s: it is %s", id, what,
                 server == NULL                 ? "not there"
                 : json_true(server, "awaited") ? "announced, but was not started"
                 : role == NULL                 ? "there"
                                                : role);
    cJSON_ArrayForEach(alarm, cJSON_GetObjectItemCaseSensitive(members->reply.json, "alarms"))
    {
        const char *detail = json_text(alarm, "detail");
        if (detail != NULL) fprintf(stderr, "brood: alarm: %s\n", detail);
    }
    return EXIT_TIMED_OUT;
}

/* Until it is a voter, or has gone. A moment without a leader is waited for, too. */
static int wait_until(struct members *members, const char *id, bool voter)
{
    if (!members->request->wait) return EXIT_DONE;
    for (;;) {
        bool answered = look(members);
        const cJSON *server = answered ? find_server(members, id) : NULL;
        if (answered && (voter ? is_voter(server) : server == NULL)) {
            printf("server %s: %s\n", id, voter ? "voter" : "removed");
            return EXIT_DONE;
        }
        if (monotonic_ms() >= members->deadline_ms) {
            return answered ? out_of_time(members, id, voter ? "become a voter" : "go")
                            : reply_fail(&members->reply);
        }
        g_usleep(AGAIN_MS * 1000);
    }
}

/* Asks again while another change is under way. */
static int ask(struct members *members, const char *method, const char *path, const char *body)
{
    struct question question = {
        .method = method, .path = path, .body = body, .body_size = body == NULL ? 0 : strlen(body)};
    for (;;) {
        reply_clear(&members->reply);
        if (api_ask(members->api, &question, &members->reply)) return EXIT_DONE;
        bool again = members->request->wait && members->reply.status == 409 &&
                     json_true(members->reply.json, "retryable");
        if (!again || monotonic_ms() >= members->deadline_ms) return reply_fail(&members->reply);
        g_usleep(AGAIN_MS * 1000);
    }
}

static int remove_server(struct members *members, const char *id)
{
    g_autofree char *part = encoded(id);
    g_autofree char *path = g_strconcat("/v1/cluster/servers/", part, NULL);
    int exit_code = ask(members, "DELETE", path, NULL);
    return exit_code != EXIT_DONE ? exit_code : wait_until(members, id, false);
}

static bool read_id(const char *text, uint64_t *id)
{
    if (g_ascii_string_to_unsigned(text, 10, 1, G_MAXINT32, id, NULL)) return true;
    command_fail(EXIT_USAGE, "'%s' is no server's id: a number is needed", text);
    return false;
}

/* Announces it, unless it has come by itself, and waits until it votes. */
static int add_server(struct members *members, const char *text)
{
    const struct members_request *request = members->request;
    Brood__ServerRequest asked = BROOD__SERVER_REQUEST__INIT;
    size_t size;
    int exit_code;
    if (!read_id(text, &asked.id)) return EXIT_USAGE;
    if (!look(members)) return reply_fail(&members->reply);
    if (find_server(members, text) == NULL && request->raft != NULL) {
        asked.has_id = true;
        asked.raft = (char *)request->raft;
        asked.http = (char *)request->http;
        g_autofree char *body = json_encode_text(&asked.base, &size);
        exit_code = ask(members, "POST", "/v1/cluster/servers", body);
        if (exit_code != EXIT_DONE) return exit_code;
    }
    if (!is_voter(find_server(members, text))) {
        fprintf(stderr, "server %s is expected; start it with: brood server --id %s --join …\n",
                text, text);
    }
    return wait_until(members, text, true);
}

/* One that lives is removed last, so that there are never fewer voters than before; one that is
 * dead, or whose address the new one takes, first. */
static int replace_server(struct members *members)
{
    const struct members_request *request = members->request;
    const char *old = request->ids[0], *new = request->ids[1];
    if (!look(members)) return reply_fail(&members->reply);
    const cJSON *server = find_server(members, old);
    bool there = server != NULL;
    bool dead = cJSON_IsFalse(cJSON_GetObjectItemCaseSensitive(server, "reachable"));
    bool same = there && (g_strcmp0(json_text(server, "raft"), request->raft) == 0 ||
                          g_strcmp0(json_text(server, "http"), request->http) == 0);
    bool first = there && (dead || same);
    int exit_code = first ? remove_server(members, old) : EXIT_DONE;
    if (exit_code == EXIT_DONE) exit_code = add_server(members, new);
    if (exit_code == EXIT_DONE && there && !first) exit_code = remove_server(members, old);
    return exit_code;
}

static int check(const struct members_request *request)
{
    bool replaces = strcmp(request->verb, "replace") == 0;
    uint64_t id;
    for (char **text = request->ids; *text != NULL; text++)
        if (!read_id(*text, &id)) return EXIT_USAGE;
    if (g_strv_length(request->ids) != (replaces ? 2u : 1u)) {
        return command_fail(EXIT_USAGE, "cluster %s needs %s", request->verb,
                            replaces ? "two ids: the old and the new one" : "one id");
    }
    if ((request->raft == NULL) != (request->http == NULL))
        return command_fail(EXIT_USAGE, "--raft and --http go together");
    if (strcmp(request->verb, "add") == 0 && request->raft == NULL)
        return command_fail(EXIT_USAGE, "cluster add needs --raft and --http");
    if (replaces && strcmp(request->ids[0], request->ids[1]) == 0)
        return command_fail(EXIT_USAGE, "a server is replaced by one with a new id");
    return EXIT_DONE;
}

int members_change(const struct members_request *request)
{
    int exit_code = check(request);
    if (exit_code != EXIT_DONE) return exit_code;
    struct members members = {.request = request,
                              .deadline_ms = monotonic_ms() + request->timeout_ms};
    members.api = api_open(&exit_code);
    if (members.api == NULL) return exit_code;
    if (strcmp(request->verb, "replace") == 0) exit_code = replace_server(&members);
    else if (strcmp(request->verb, "remove") == 0)
        exit_code = remove_server(&members, request->ids[0]);
    else exit_code = add_server(&members, request->ids[0]);
    reply_clear(&members.reply);
    api_close(members.api);
    return exit_code;
}
