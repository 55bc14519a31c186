/* fixed.c — the most that libmicrohttpd can answer on this machine: every GET gets the same bytes,
 * by a daemon that a libuv loop drives, as brood's own HTTP threads do. It is what look-ups are
 * compared with. fixed PORT BYTES */
#include <arpa/inet.h>
#include <microhttpd.h>
#include <netinet/in.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <uv.h>

enum { CONNECTIONS_MAX = 2048, RUNS_MAX = 8 };

static struct MHD_Response *response;

static enum MHD_Result answer(void *data, struct MHD_Connection *connection, const char *url,
                              const char *method, const char *version, const char *upload,
                              size_t *upload_size, void **state)
{
    static int seen;
    (void)data, (void)url, (void)method, (void)version, (void)upload;
    if (*state == NULL) {
        *state = &seen;
        return MHD_YES;
    }
    if (*upload_size > 0) {
        *upload_size = 0;
        return MHD_YES;
    }
    return MHD_queue_response(connection, MHD_HTTP_OK, response);
}

static void run_daemon(struct MHD_Daemon *daemon)
{
    for (int i = 0; i < RUNS_MAX; i++) {
        MHD_UNSIGNED_LONG_LONG timeout_ms;
        MHD_run(daemon);
        if (MHD_get_timeout(daemon, &timeout_ms) != MHD_YES || timeout_ms != 0) break;
    }
}

static void on_ready(uv_poll_t *poll, int status, int events)
{
    (void)status, (void)events;
    run_daemon(poll->data);
}

static void on_tick(uv_timer_t *timer)
{
    run_daemon(timer->data);
}

static void on_signal(uv_signal_t *handle, int number)
{
    (void)number;
    uv_stop(handle->loop);
}

static void serve(struct MHD_Daemon *daemon)
{
    uv_loop_t loop;
    uv_poll_t poll;
    uv_timer_t timer;
    uv_signal_t end;
    int epoll_fd = MHD_get_daemon_info(daemon, MHD_DAEMON_INFO_EPOLL_FD)->epoll_fd;
    uv_loop_init(&loop);
    uv_poll_init(&loop, &poll, epoll_fd);
    uv_timer_init(&loop, &timer);
    uv_signal_init(&loop, &end);
    poll.data = timer.data = daemon;
    uv_poll_start(&poll, UV_READABLE, on_ready);
    uv_timer_start(&timer, on_tick, 100, 100);
    uv_signal_start(&end, on_signal, SIGTERM);
    uv_run(&loop, UV_RUN_DEFAULT);
}

int main(int argc, char **argv)
{
    if (argc != 3) {
        fprintf(stderr, "usage: fixed PORT BYTES\n");
        return 2;
    }
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_port = htons((uint16_t)atoi(argv[1])),
                                  .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    size_t size = strtoul(argv[2], NULL, 10);
    char *body = malloc(size + 1);
    if (body == NULL) return 1;
    memset(body, 'x', size);
    response = MHD_create_response_from_buffer(size, body, MHD_RESPMEM_PERSISTENT);
    MHD_add_response_header(response, "Content-Type", "application/json");
    struct MHD_Daemon *daemon = MHD_start_daemon(
        MHD_USE_EPOLL | MHD_USE_TURBO, 0, NULL, NULL, answer, NULL, MHD_OPTION_SOCK_ADDR, &address,
        MHD_OPTION_CONNECTION_LIMIT, (unsigned)CONNECTIONS_MAX, MHD_OPTION_END);
    if (daemon == NULL) {
        fprintf(stderr, "cannot listen on port %s\n", argv[1]);
        return 1;
    }
    serve(daemon);
    MHD_stop_daemon(daemon);
    MHD_destroy_response(response);
    free(body);
    return 0;
}
