/* files_rig.c — see the header. */
#include "tests/integration/files_rig.h"
#include "lib/base/clock.h"
#include "tests/lib/timeout.h"

#include <stdlib.h>
#include <string.h>

uv_loop_t files_loop;

static int machine_apply(struct raft_fsm *fsm, const struct raft_buffer *buffer, void **result)
{
    struct files_server *server = fsm->data;
    ck_assert_uint_lt(server->count, NUMBERS_MAX);
    memcpy(&server->numbers[server->count++], buffer->base, sizeof(uint64_t));
    *result = NULL;
    return 0;
}

static int machine_snapshot(struct raft_fsm *fsm, struct raft_buffer *buffers[], unsigned *count)
{
    const struct files_server *server = fsm->data;
    size_t size = sizeof server->numbers + sizeof server->count;
    *buffers = raft_malloc(sizeof **buffers);
    (*buffers)[0] = (struct raft_buffer){.base = raft_malloc(size), .len = size};
    memcpy((*buffers)[0].base, server->numbers, size);
    *count = 1;
    return 0;
}

static int machine_restore(struct raft_fsm *fsm, struct raft_buffer *buffer)
{
    struct files_server *server = fsm->data;
    memcpy(server->numbers, buffer->base, sizeof server->numbers + sizeof server->count);
    server->restored = true;
    raft_free(buffer->base);
    return 0;
}

static void record_frozen(void *data, const char *why)
{
    ((struct files_server *)data)->failure = strdup(why);
}

static void bootstrap(struct files_server *server, raft_id id, const char *address)
{
    struct raft_configuration members;
    raft_configuration_init(&members);
    ck_assert_int_eq(raft_configuration_add(&members, id, address, RAFT_VOTER), 0);
    int status = raft_bootstrap(&server->raft, &members);
    ck_assert(status == 0 || status == RAFT_CANTBOOTSTRAP);
    raft_configuration_close(&members);
}

void files_open(struct files_server *server, const char *directory, raft_id id, const char *address,
                bool voter)
{
    struct raft_guard_hooks hooks = {.data = server, .frozen = record_frozen};
    memset(server, 0, sizeof *server);
    server->fsm = (struct raft_fsm){.version = 1,
                                    .data = server,
                                    .apply = machine_apply,
                                    .snapshot = machine_snapshot,
                                    .restore = machine_restore};
    ck_assert_int_eq(raft_uv_tcp_init(&server->transport, &files_loop), 0);
    ck_assert_int_eq(raft_uv_init(&server->io, &files_loop, directory, &server->transport), 0);
    raft_uv_set_segment_size(&server->io, 1024 * 1024);
    raft_uv_set_connect_retry_delay(&server->io, 50);
    raft_uv_set_auto_recovery(&server->io, false);
    int status = raft_init(&server->raft, &server->io, &server->fsm, id, address);
    ck_assert_msg(status == 0, "open: %s", server->io.errmsg);
    server->guard = raft_guard_new(&server->raft, &server->io, &hooks);
    raft_set_election_timeout(&server->raft, 300);
    raft_set_heartbeat_timeout(&server->raft, 30);
    raft_set_pre_vote(&server->raft, true);
    if (voter) bootstrap(server, id, address);
    status = raft_start(&server->raft);
    ck_assert_msg(status == 0, "start: %s", raft_errmsg(&server->raft));
    raft_guard_check(server->guard);
}

static void record_closed(struct raft *raft)
{
    struct files_server *server =
        (struct files_server *)((char *)raft - offsetof(struct files_server, raft));
    server->closed = true;
}

void files_begin_close(struct files_server *server)
{
    raft_close(&server->raft, record_closed);
}

void files_end_close(struct files_server *server)
{
    while (!server->closed)
        uv_run(&files_loop, UV_RUN_ONCE);
    raft_uv_close(&server->io);
    raft_uv_tcp_close(&server->transport);
    raft_guard_free(server->guard);
    free(server->failure);
}

void files_close(struct files_server *server)
{
    files_begin_close(server);
    files_end_close(server);
}

static void time_is_up(uv_timer_t *timer)
{
    *(bool *)timer->data = true;
}

bool files_turn_until(const bool *reached, unsigned limit_ms)
{
    uv_timer_t limit;
    bool over = false;
    uv_timer_init(&files_loop, &limit);
    limit.data = &over;
    uv_timer_start(&limit, time_is_up, limit_ms, 0);
    while (!*reached && !over)
        uv_run(&files_loop, UV_RUN_ONCE);
    uv_close((uv_handle_t *)&limit, NULL);
    uv_run(&files_loop, UV_RUN_NOWAIT);
    return *reached;
}

void files_await_ready(const struct files_server *server)
{
    uint64_t end_ms = clock_boot_ms() + TEST_TIMEOUT_MS;
    while (!raft_guard_is_ready(server->guard) && clock_boot_ms() < end_ms)
        uv_run(&files_loop, UV_RUN_ONCE);
    ck_assert(raft_guard_is_ready(server->guard));
}

static void record_applied(struct raft_apply *request, int status, void *result)
{
    (void)result;
    *(int *)request->data = status;
    free(request);
}

int files_write(struct files_server *server, uint64_t number, size_t size, int *status)
{
    struct raft_apply *request = calloc(1, sizeof *request);
    struct raft_buffer buffer = {.base = raft_calloc(1, size), .len = size};
    request->data = status;
    *status = -1;
    memcpy(buffer.base, &number, sizeof number);
    int refused = raft_guard_apply(server->guard, request, &buffer, 1, record_applied);
    if (refused != 0) {
        raft_free(buffer.base);
        free(request);
    }
    return refused;
}

bool files_has(const struct files_server *server, uint64_t number)
{
    for (uint64_t i = 0; i < server->count; i++)
        if (server->numbers[i] == number) return true;
    return false;
}
