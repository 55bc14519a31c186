#include "tests/unit/agent/checks/checks_rig.h"
#include "agent/launch/runner_request.h"
#include "lib/base/clock.h"
#include "lib/base/files/folder.h"
#include "tests/lib/stepped_clock.h"
#include <check.h>
#include <errno.h>
#include <glib.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

uv_loop_t loop;
struct child_checks *checks;
static struct launch *launch;
char *directory;
Brood__ChildSpec spec;
Brood__Ready readiness;
Brood__Health health;
Brood__Assignment assignment;
Brood__ChildStatus status;
Brood__PortEntry port;
static Brood__PortEntry *ports[1] = {&port};
struct manager_watched watched;
unsigned ready_count, unhealthy_count, text_count;
char last[512];
/* What is the loop's must outlive a test that an assertion has left from within the loop: where
 * tests share a process, the same stack is the next one's. */
static uv_tcp_t listener;
static bool serving;
const char *response;      /* NULL: it hangs */
const char *expected_host; /* NULL: localhost, with the port */
unsigned resets;           /* askers that hung up before they had read all */
unsigned requests;

static struct manager_watched watched_of(const char *name, void *data)
{
    (void)name;
    (void)data;
    return watched;
}

/* As the agent does: what the manager makes of it is looked at in the same step. */
static void on_event(const struct manager_event *event, void *data)
{
    (void)data;
    ck_assert_str_eq(event->name, "web");
    ck_assert_uint_eq(event->incarnation, watched.incarnation);
    switch (event->kind) {
    case EVENT_READY:
        ready_count += 1;
        watched.watch = WATCH_HEALTH;
        break;
    case EVENT_UNHEALTHY:
        unhealthy_count += 1;
        g_strlcpy(last, event->failure.reason, sizeof last);
        watched.watch = WATCH_QUIETLY;
        break;
    case EVENT_STATUS_TEXT:
        text_count += 1;
        g_strlcpy(last, event->text, sizeof last);
        return;
    case EVENT_READY_ANNOUNCED: return; /* it matters only in a reload */
    default: ck_abort_msg("an event of kind %d", event->kind);
    }
    child_checks_update(checks, "web");
}

static void on_probing(const char *name, void *data)
{
    (void)name, (void)data;
}

void checks_rig_set_up(void)
{
    stepped_clock_begin();
    struct child_checks_hooks hooks = {
        .watched = watched_of, .feed = on_event, .probing = on_probing};
    directory = g_dir_make_tmp("brood-checks-XXXXXX", NULL);
    uv_loop_init(&loop);
    runner_request_locate(WARDEN_PATH); /* no cgroups here, so a runner starts each command */
    launch = launch_new("n1", directory, NULL, PORT_RANGE_DEFAULT, false);
    static const struct warden_facts without_cgroups;
    checks = child_checks_open(&loop, &without_cgroups, launch, &hooks);
    brood__child_spec__init(&spec);
    brood__ready__init(&readiness);
    brood__health__init(&health);
    brood__assignment__init(&assignment);
    brood__child_status__init(&status);
    brood__port_entry__init(&port);
    port.key = "http";
    spec.name = status.name = "web";
    spec.ready = &readiness;
    assignment.spec = &spec;
    status.ports = ports;
    status.n_ports = 1;
    status.pid = getpid();
    status.incarnation = 1;
    watched = (struct manager_watched){.watch = WATCH_READINESS,
                                       .epoch = 5,
                                       .incarnation = 1,
                                       .started_ms = clock_boot_ms(),
                                       .assignment = &assignment,
                                       .status = &status};
    ready_count = unhealthy_count = text_count = 0;
    last[0] = '\0';
    response = expected_host = NULL;
}

/* A cancelled command has only been signalled, and may write to the directory until its runner
 * has exited. */
static void wait_for_runners(void)
{
    while (wait(NULL) > 0)
        continue;
    ck_assert_int_eq(errno, ECHILD);
}

void checks_rig_tear_down(void)
{
    stepped_clock_end();
    child_checks_close(checks);
    if (serving) uv_close((uv_handle_t *)&listener, NULL);
    serving = false;
    uv_run(&loop, UV_RUN_DEFAULT);
    ck_assert_int_eq(uv_loop_close(&loop), 0);
    launch_free(launch);
    wait_for_runners();
    ck_assert(folder_remove(directory, NULL));
    g_free(directory);
}

void run_for(uint64_t duration_ms)
{
    uint64_t end_ms = clock_boot_ms() + duration_ms;
    for (; clock_boot_ms() < end_ms; stepped_clock_sleep(1))
        uv_run(&loop, UV_RUN_NOWAIT);
}

/* Until `counter` has a value of at least `wanted`. */
void run_until(const unsigned *counter, unsigned wanted, const char *what)
{
    uint64_t end_ms = clock_boot_ms() + TEST_TIMEOUT_MS;
    while (*counter < wanted && clock_boot_ms() < end_ms)
        run_for(1);
    ck_assert_msg(*counter >= wanted, "not in time: %s; last: %s", what, last);
}

/* ---------------------------------------------------------------- a server */

static void on_gone(uv_handle_t *handle)
{
    g_free(handle);
}

static void on_capacity(uv_handle_t *handle, size_t size, uv_buf_t *buffer)
{
    static char bytes[4096];
    (void)handle;
    (void)size;
    *buffer = uv_buf_init(bytes, sizeof bytes - 1);
}

static void on_request(uv_stream_t *stream, ssize_t size, const uv_buf_t *buffer)
{
    if (size < 0) {
        if (size == UV_ECONNRESET) resets += 1;
        uv_close((uv_handle_t *)stream, on_gone);
        return;
    }
    if (size == 0 || response == NULL) return;
    buffer->base[size] = '\0';
    g_autofree char *local = g_strdup_printf("localhost:%u", port.value);
    g_autofree char *beginning = g_strdup_printf("GET /healthz HTTP/1.1\r\nHost: %s\r\n",
                                                 expected_host != NULL ? expected_host : local);
    ck_assert(g_str_has_prefix(buffer->base, beginning));
    uv_buf_t bytes = uv_buf_init((char *)(uintptr_t)response, (unsigned)strlen(response));
    uv_try_write(stream, &bytes, 1);
    requests += 1;
    int fd;
    ck_assert_int_eq(uv_fileno((uv_handle_t *)stream, &fd), 0);
    shutdown(fd, SHUT_WR); /* and then the asker's end is waited for */
}

static void on_connection(uv_stream_t *server, int failed)
{
    uv_tcp_t *connection = g_new0(uv_tcp_t, 1);
    ck_assert_int_eq(failed, 0);
    uv_tcp_init(&loop, connection);
    ck_assert_int_eq(uv_accept(server, (uv_stream_t *)connection), 0);
    uv_read_start((uv_stream_t *)connection, on_capacity, on_request);
}

/* False: this machine has no such address. */
bool serve_at(const char *host, const char *text)
{
    struct sockaddr_storage address;
    int size = sizeof address;
    response = text;
    requests = resets = 0;
    uv_tcp_init(&loop, &listener);
    serving = true;
    if (strchr(host, ':') != NULL) uv_ip6_addr(host, 0, (struct sockaddr_in6 *)&address);
    else uv_ip4_addr(host, 0, (struct sockaddr_in *)&address);
    if (uv_tcp_bind(&listener, (const struct sockaddr *)&address, 0) != 0 ||
        uv_listen((uv_stream_t *)&listener, 16, on_connection) != 0)
        return false;
    uv_tcp_getsockname(&listener, (struct sockaddr *)&address, &size);
    port.value = ntohs(((struct sockaddr_in *)&address)->sin_port); /* in both at one place */
    return true;
}

void serve(const char *text)
{
    ck_assert(serve_at("127.0.0.1", text));
}

void stop_serving(void)
{
    ck_assert_uint_eq(resets, 0);
    uv_close((uv_handle_t *)&listener, NULL);
    serving = false;
}

void await(Brood__Ready__Type type)
{
    readiness.type = type;
    readiness.port = "http";
    readiness.path = "/healthz";
    child_checks_update(checks, "web");
}

void watch_health(Brood__Health__Type type, int64_t timeout_ms)
{
    spec.health = &health;
    health.type = type;
    health.port = "http";
    health.path = "/healthz";
    health.interval_ms = 20;
    health.timeout_ms = timeout_ms;
    health.failures = 2;
    watched.watch = WATCH_HEALTH;
    child_checks_update(checks, "web");
}

void expect_last(const char *part)
{
    ck_assert_msg(strstr(last, part) != NULL, "'%s' has no '%s'", last, part);
}
