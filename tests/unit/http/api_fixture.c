#include "tests/unit/http/api_fixture.h"
#include "lib/base/clock.h"
#include "lib/base/files/folder.h"

#include "controlplane/server/server.h"
#include "http/http_server.h"
#include "http/http_thread.h"
#include "raft_fsm/store/era.h"
#include "tests/lib/ports.h"
#include "tests/lib/timeout.h"

#include <arpa/inet.h>
#include <check.h>
#include <glib/gstdio.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#define SERVERS_MAX 3

struct instance {
    char *directory, *raft, *http;
    struct server_options options;
    struct server *server;
    struct http_server *http_server;
    pthread_t thread;
};

static struct instance instances[SERVERS_MAX];
static struct raft_node_member members[SERVERS_MAX];
static size_t instance_count, selected_instance;

/* ------------------------------------------------------------------ the server */

static char *self_json(void *data)
{
    (void)data;
    return g_strdup("{\"id\":1,\"phase\":\"initialised\"}");
}

static void transfer(void *server)
{
    server_transfer(server);
}

static void *run(void *data)
{
    server_run(data);
    return NULL;
}

/* Until every server knows who leads, and the leader serves. */
static void wait_for_leader(void)
{
    size_t known = 0;
    for (int i = 0; i < TEST_TIMEOUT_MS / 20; i++) {
        selected_instance = known;
        struct response *response = send_request("GET", "/v1/cluster", "", NULL);
        if (response->status != 200 || text_of(response->json, "servers/0/http") == NULL) {
            nanosleep(&(struct timespec){.tv_nsec = 20000000}, NULL);
        } else if (++known == instance_count) {
            selected_instance = (size_t)number_of(response->json, "leader/id") - 1;
            return;
        }
    }
    ck_abort_msg("no leader after %d ms", TEST_TIMEOUT_MS);
}

/* Nobody but the first leader is to lead, however slow the machine: the tests stay with it. */
static void open_instance(struct instance *instance, uint64_t id, size_t count)
{
    g_autoptr(GError) error = NULL;
    struct http_options http_options = {.listen = "127.0.0.1:0",
                                        .threads = 2,
                                        .server_id = id,
                                        .version = "test",
                                        .self_json = self_json,
                                        .transfer = transfer};

    instance->directory = g_dir_make_tmp("brood-http-XXXXXX", NULL);
    http_options.data_dir = instance->directory;
    http_options.blob_bytes_max = http_options.blob_grace_ms = UINT32_MAX;
    instance->raft = g_strdup_printf("127.0.0.1:%u", port_reserve());
    instance->options = (struct server_options){.id = id,
                                                .data_dir = instance->directory,
                                                .raft = instance->raft,
                                                .election_timeout_ms = count > 1 ? 1500 : 300,
                                                .heartbeat_ms = 50,
                                                .snapshot_threshold = 4096,
                                                .snapshot_trailing = 1024,
                                                .lease_ms = API_LEASE_MS};
    instance->server = server_open(&instance->options, &error);
    ck_assert_msg(instance->server != NULL, "%s", error != NULL ? error->message : "");
    http_options.transfer_data = instance->server;
    instance->http_server =
        http_server_open(&http_options, server_controlplane(instance->server), &error);
    ck_assert_msg(instance->http_server != NULL, "%s", error != NULL ? error->message : "");
    instance->http = g_strdup_printf("127.0.0.1:%u", http_server_port(instance->http_server));
}

static void open_servers(size_t count)
{
    g_autoptr(GError) error = NULL;

    g_log_set_fatal_mask("GLib", G_LOG_LEVEL_CRITICAL); /* a misuse of GLib fails the test */
    instance_count = count;
    selected_instance = 0;
    for (size_t i = 0; i < count; i++) {
        open_instance(&instances[i], i + 1, count);
        members[i] = (struct raft_node_member){i + 1, instances[i].raft, instances[i].http};
    }
    for (size_t i = 0; i < count; i++) {
        ck_assert_msg(server_start(instances[i].server, members, count, NULL, &error), "%s",
                      error != NULL ? error->message : "");
        ck_assert_int_eq(pthread_create(&instances[i].thread, NULL, run, instances[i].server), 0);
    }
    wait_for_leader();
}

void api_open(void)
{
    open_servers(1);
}

void api_open_three(void)
{
    open_servers(3);
}

void api_close(void)
{
    kill(getpid(), SIGTERM); /* each server's loop hears it */
    for (size_t i = 0; i < instance_count; i++) {
        struct instance *instance = &instances[i];
        pthread_join(instance->thread, NULL);
        http_server_close(instance->http_server);
        server_close(instance->server);
        http_server_free(instance->http_server);
        folder_remove(instance->directory, NULL);
        g_free(instance->directory);
        g_free(instance->raft);
        g_free(instance->http);
    }
}

void api_select_server(size_t i)
{
    selected_instance = i % instance_count;
}

size_t api_leader(void)
{
    return (size_t)number_of(send_request("GET", "/v1/cluster?stale", "", NULL)->json,
                             "leader/id") -
           1;
}

unsigned api_port(void)
{
    return http_server_port(instances[selected_instance].http_server);
}

void api_fail(const char *why)
{
    server_status_fail(server_controlplane(instances[selected_instance].server)->status, why);
    /* The HTTP threads cache the status. Tell them as the loop would, and wait until they have
     * heard, which an idle one does when a connection comes. */
    struct http_server *server = instances[selected_instance].http_server;
    for (unsigned i = 0; i < server->thread_count; i++) {
        struct http_thread *thread = &server->threads[i];
        http_thread_notify(thread);
        for (bool pending = true; pending;) {
            close(api_connect());
            g_mutex_lock(&thread->mutex);
            pending = thread->state_changed;
            g_mutex_unlock(&thread->mutex);
        }
    }
}

void api_exhaust_assignment_budget(void)
{
    struct http_server *server = instances[selected_instance].http_server;
    for (unsigned i = 0; i < server->thread_count; i++)
        server->threads[i].assignment_budget.full_at_ms = INT64_MAX;
}

static void proposed(struct operation *operation)
{
    g_async_queue_push(operation->data, operation);
}

void api_begin_era(void)
{
    struct controlplane *plane = server_controlplane(instances[selected_instance].server);
    g_autoptr(GAsyncQueue) done = g_async_queue_new();
    struct operation operation = {.done = proposed, .data = done};
    Brood__Command *command =
        era_command_new(shared_state_read(plane->state), clock_wall_ms(), NULL);

    shared_state_done(plane->state);
    proposals_submit(plane->proposals, &operation, command);
    brood__command__free_unpacked(command, NULL);
    ck_assert_ptr_nonnull(
        g_async_queue_timeout_pop(done, TEST_TIMEOUT_MS * G_GINT64_CONSTANT(1000)));
    ck_assert_int_eq(operation.result.fault.code, FAULT_NONE);
    apply_result_clear(&operation.result);
}

/* ------------------------------------------------------------------ the client */

int api_connect(void)
{
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_addr.s_addr = htonl(INADDR_LOOPBACK),
                                  .sin_port = htons((uint16_t)api_port())};
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    ck_assert_int_eq(connect(fd, (struct sockaddr *)&address, sizeof address), 0);
    return fd;
}

void send_text(int fd, const char *text)
{
    size_t size = strlen(text);
    while (size > 0) {
        ssize_t sent = send(fd, text, size, MSG_NOSIGNAL);
        if (sent <= 0) return; /* it has responded and closed: the response tells */
        text += sent;
        size -= (size_t)sent;
    }
}

/* Appends what comes; false at the end. */
static bool receive(int fd, GString *text, int patience_ms)
{
    char part[65536];
    struct pollfd ready = {.fd = fd, .events = POLLIN};
    ssize_t size = 0;

    ck_assert_msg(poll(&ready, 1, patience_ms) == 1, "nothing came; so far:\n%s", text->str);
    size = recv(fd, part, sizeof part, 0);
    if (size <= 0) return false;
    g_string_append_len(text, part, size);
    return true;
}

char *read_until(int fd, const char *wanted)
{
    GString *text = g_string_new(NULL);
    while (strstr(text->str, wanted) == NULL)
        ck_assert_msg(receive(fd, text, TEST_TIMEOUT_MS), "ended without '%s':\n%s", wanted,
                      text->str);
    return g_string_free(text, FALSE);
}

static void parse(char *text, struct response *response)
{
    char *end = strstr(text, "\r\n\r\n");

    ck_assert_msg(end != NULL, "no whole answer: %s", text);
    response->head = g_strndup(text, end + 2 - text);
    response->body = g_strdup(end + 4);
    response->json = cJSON_Parse(response->body);
    response->status = (unsigned)g_ascii_strtoull(text + strlen("HTTP/1.1 "), NULL, 10);
}

/* Takes it over, until three more were requested. The test's own thread only. */
static struct response *keep(const struct response *response)
{
    static struct response kept[4];
    static unsigned next;
    struct response *place = &kept[next++ % G_N_ELEMENTS(kept)];

    g_free(place->head);
    g_free(place->body);
    cJSON_Delete(place->json);
    *place = *response;
    return place;
}

static void send_into(struct response *response, const char *method, const char *path,
                      const char *headers, const char *body)
{
    int fd = api_connect();
    GString *text = g_string_new(NULL);
    g_autofree char *length =
        body == NULL ? g_strdup("") : g_strdup_printf("Content-Length: %zu\r\n", strlen(body));
    g_autofree char *request =
        g_strdup_printf("%s %s HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\n%s%s\r\n%s",
                        method, path, headers, length, body == NULL ? "" : body);

    send_text(fd, request);
    while (receive(fd, text, 4 * TEST_TIMEOUT_MS)) {}
    close(fd);
    parse(text->str, response);
    g_string_free(text, TRUE);
}

struct response *send_request(const char *method, const char *path, const char *headers,
                              const char *body)
{
    struct response response;
    send_into(&response, method, path, headers, body);
    return keep(&response);
}

struct response *expect(unsigned status, const char *method, const char *path, const char *body)
{
    struct response *response =
        send_request(method, path, "Content-Type: application/json\r\n", body);
    ck_assert_msg(response->status == status, "%s %s: %u, not %u:\n%s", method, path,
                  response->status, status, response->body);
    return response;
}

struct response *expect_problem(const char *code, const char *field, const char *method,
                                const char *path, const char *body)
{
    struct response *response =
        send_request(method, path, "Content-Type: application/json\r\n", body);
    ck_assert_msg(response->json != NULL, "%s %s: %s", method, path, response->body);
    ck_assert_msg(g_strcmp0(text_of(response->json, "code"), code) == 0, "%s %s: not %s:\n%s",
                  method, path, code, response->body);
    ck_assert_str_eq(header(response, "Content-Type"), "application/problem+json");
    ck_assert_uint_eq((unsigned)number_of(response->json, "status"), response->status);
    if (field != NULL) ck_assert_str_eq(text_of(response->json, "field"), field);
    ck_assert_str_ne(text_of(response->json, "detail"), "");
    return response;
}

struct async_request {
    pthread_t thread;
    char *method, *path, *body;
    struct response response;
    gint done;
};

static void *send_now(void *data)
{
    struct async_request *async = data;
    send_into(&async->response, async->method, async->path, "Content-Type: application/json\r\n",
              async->body);
    g_atomic_int_set(&async->done, 1);
    return NULL;
}

struct async_request *send_async(const char *method, const char *path, const char *body)
{
    struct async_request *async = g_new0(struct async_request, 1);
    async->method = g_strdup(method);
    async->path = g_strdup(path);
    async->body = g_strdup(body);
    ck_assert_int_eq(pthread_create(&async->thread, NULL, send_now, async), 0);
    return async;
}

void wait_for_waiting(unsigned count)
{
    static const char gauge[] = "\nbrood_http_waiting ";
    for (int i = 0; i < TEST_TIMEOUT_MS / 10; i++) {
        const struct response *response = send_request("GET", "/metrics", "", NULL);
        const char *at = strstr(response->body, gauge);
        ck_assert_ptr_nonnull(at);
        if (g_ascii_strtod(at + strlen(gauge), NULL) >= count) return;
        g_usleep(10000);
    }
    ck_abort_msg("%u requests do not wait", count);
}

bool async_is_done(struct async_request *async)
{
    return g_atomic_int_get(&async->done) == 1;
}

struct response *async_wait(struct async_request *async)
{
    struct response *response = NULL;
    pthread_join(async->thread, NULL);
    response = keep(&async->response);
    g_free(async->method);
    g_free(async->path);
    g_free(async->body);
    g_free(async);
    return response;
}

const char *header(const struct response *response, const char *name)
{
    static char value[512];
    g_autofree char *line = g_strdup_printf("\r\n%s:", name);
    const char *at = strstr(response->head, line);
    if (at == NULL) return NULL;
    at += strlen(line);
    g_strlcpy(value, at, MIN(sizeof value, strcspn(at, "\r") + 1));
    return g_strstrip(value);
}

static const cJSON *member_of(const cJSON *object, const char *path)
{
    g_auto(GStrv) names = g_strsplit(path, "/", -1);
    for (char **name = names; *name != NULL && object != NULL; name++) {
        object = cJSON_IsArray(object) ? cJSON_GetArrayItem(object, atoi(*name))
                                       : cJSON_GetObjectItemCaseSensitive(object, *name);
    }
    return object;
}

const char *text_of(const cJSON *object, const char *path)
{
    return cJSON_GetStringValue(member_of(object, path));
}

double number_of(const cJSON *object, const char *path)
{
    return cJSON_GetNumberValue(member_of(object, path));
}

uint64_t index_of(const struct response *response)
{
    const char *value = header(response, "X-Brood-Index");
    ck_assert_ptr_nonnull(value);
    return g_ascii_strtoull(value, NULL, 10);
}
