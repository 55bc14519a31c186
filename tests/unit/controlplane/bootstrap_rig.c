#include "tests/unit/controlplane/bootstrap_rig.h"
#include "lib/model/json/json.h"
#include <check.h>
#include <glib.h>
#include <string.h>

struct server servers[SERVERS_MAX];
size_t server_count;

struct server *server_at(size_t i)
{
    ck_assert_uint_lt(i, server_count);
    return &servers[i];
}

struct server *add_server(uint64_t id, unsigned expect)
{
    struct server *server = &servers[server_count++];
    ck_assert_uint_le(server_count, SERVERS_MAX);
    memset(server, 0, sizeof *server);
    server->id = id;
    server->expect = expect;
    server->raft = g_strdup_printf("10.0.0.%zu:4701", server_count);
    server->http = g_strdup_printf("10.0.0.%zu:4700", server_count);
    return server;
}

void crash(struct server *server)
{
    if (server->self != NULL) brood__server_self__free_unpacked(server->self, NULL);
    server->self = NULL;
    g_clear_pointer(&server->shown, g_free);
}

void clear_servers(void)
{
    for (size_t i = 0; i < server_count; i++) {
        crash(&servers[i]);
        g_free(servers[i].raft);
        g_free(servers[i].http);
        g_free(servers[i].disk);
        g_free(servers[i].members);
    }
    server_count = 0;
}

char *encode(const Brood__ServerSelf *document)
{
    size_t size;
    return json_encode_text(&document->base, &size);
}

static Brood__ServerSelf *decode(const char *text)
{
    struct fault fault;
    ProtobufCMessage *document =
        json_decode_text(&brood__server_self__descriptor, text, strlen(text), &fault);
    ck_assert_msg(document != NULL, "%s", fault.detail);
    return (Brood__ServerSelf *)document;
}

Brood__ServerSelf *new_document(const struct server *server, const char *phase)
{
    Brood__ServerSelf *document = g_new(Brood__ServerSelf, 1);
    brood__server_self__init(document);
    document->has_id = true;
    document->id = server->id;
    document->raft = g_strdup(server->raft);
    document->http = g_strdup(server->http);
    document->phase = g_strdup(phase);
    return document;
}

void boot(struct server *server)
{
    if (server->self != NULL) return;
    server->written = server->disk != NULL;
    server->self =
        server->written ? decode(server->disk) : new_document(server, BOOTSTRAP_PREPARED);
    if (server->written) {
        server->shown = g_strdup(server->disk);
    } else {
        Brood__ServerSelf bare = *server->self;
        bare.phase = NULL;
        server->shown = encode(&bare);
    }
}

static char *members_text(const Brood__ServerSelf *document)
{
    GString *text = g_string_new(NULL);
    for (size_t i = 0; i < document->n_members; i++) {
        const Brood__Server *member = document->members[i];
        g_string_append_printf(text, "%" G_GUINT64_FORMAT " %s %s;", member->id, member->raft,
                               member->http);
    }
    return g_string_free(text, FALSE);
}

static void write_disk(struct server *server)
{
    g_free(server->disk);
    server->disk = encode(server->self);
}

static void show_disk(struct server *server)
{
    server->written = true;
    g_free(server->shown);
    server->shown = g_strdup(server->disk);
}

/* Starting leaves the mark of it on the disk before Raft runs. */
static void start(struct server *server)
{
    g_autofree char *members = members_text(server->self);
    if (server->members != NULL) ck_assert_str_eq(server->members, members);
    g_free(server->members);
    server->members = g_strdup(members);
    server->started = true;
    g_free(server->self->phase);
    server->self->phase = g_strdup(BOOTSTRAP_INITIALISED);
    write_disk(server);
    show_disk(server);
}

bool hears_all(const struct server *asker, const struct server *other)
{
    (void)asker, (void)other;
    return true;
}

bool hears_nobody(const struct server *asker, const struct server *other)
{
    (void)asker, (void)other;
    return false;
}

enum bootstrap_decision step(struct server *server, hears_function hears,
                             enum crash_point crash_point)
{
    boot(server);
    if (server->started || server->refused) return BOOTSTRAP_WAIT;
    Brood__ServerSelf *answers[SERVERS_MAX] = {NULL};
    size_t count = 0;
    for (size_t i = 0; i < server_count; i++) {
        const char *shown = servers[i].shown;
        if (shown != NULL && hears(server, &servers[i])) answers[count++] = decode(shown);
    }
    enum bootstrap_decision decision =
        bootstrap_decide(server->self, server->written, server->expect, answers, count,
                         server->reason, sizeof server->reason);
    for (size_t i = 0; i < count; i++)
        brood__server_self__free_unpacked(answers[i], NULL);
    if (decision == BOOTSTRAP_REFUSE) server->refused = true;
    if (crash_point == BEFORE_WRITE) {
        crash(server);
        return decision;
    }
    if (decision == BOOTSTRAP_PREPARE || decision == BOOTSTRAP_AGREE) write_disk(server);
    if (crash_point == AFTER_WRITE) {
        crash(server);
        return decision;
    }
    if (decision == BOOTSTRAP_PREPARE || decision == BOOTSTRAP_AGREE) show_disk(server);
    if (decision == BOOTSTRAP_START) start(server);
    return decision;
}

void settle(void)
{
    for (int round = 0; round < 20; round++)
        for (size_t i = 0; i < server_count; i++)
            step(&servers[i], hears_all, NO_CRASH);
}

size_t count_started(void)
{
    size_t started = 0;
    for (size_t i = 0; i < server_count; i++)
        started += servers[i].members != NULL;
    return started;
}

void check_same_members(void)
{
    const char *members = NULL;
    for (size_t i = 0; i < server_count; i++) {
        if (servers[i].members == NULL) continue;
        if (members == NULL) members = servers[i].members;
        ck_assert_str_eq(members, servers[i].members);
    }
}

void check_all_started(void)
{
    ck_assert_uint_eq(count_started(), server_count);
    check_same_members();
}

void check_refused(const struct server *server, const char *why)
{
    ck_assert_msg(server->refused, "server %u was not refused", (unsigned)server->id);
    ck_assert_msg(strstr(server->reason, why) != NULL, "'%s' is not in: %s", why, server->reason);
}
