#include "tests/integration/controlplane_rig.h"
#include "lib/model/limits.h"
#include "tests/lib/ports.h"
#include "tests/lib/timeout.h"
#include "tests/unit/raft_fsm/build.h"
#include <check.h>
#include <errno.h>
#include <glib/gstdio.h>
#include <signal.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#if defined(__SANITIZE_THREAD__)
/* libuv hands descriptors from its thread pool to the loop by means that the sanitizer does not
 * see, as it is not built with it. */
const char *__tsan_default_suppressions(void);
const char *__tsan_default_suppressions(void)
{
    return "race:epoll_ctl\n";
}
#endif

void world_make(struct world *world)
{
    memset(world, 0, sizeof *world);
    world->data_dir = g_dir_make_tmp("brood-operations-XXXXXX", NULL);
    ck_assert_ptr_nonnull(world->data_dir);
    world->raft = g_strdup_printf("127.0.0.1:%u", port_reserve());
    world->members = 1;
    /* The lease outlasts every test, so no node turns silent. */
    world->options = (struct server_options){.id = 1,
                                             .data_dir = world->data_dir,
                                             .raft = world->raft,
                                             .election_timeout_ms = 100,
                                             .heartbeat_ms = 20,
                                             .snapshot_threshold = 256,
                                             .snapshot_trailing = 64,
                                             .lease_ms = LIMIT_LEASE_MAX_MS};
    pthread_rwlock_init(&world->gate, NULL);
    sem_init(&world->opened, 0, 0);
}

static void on_changed(void *data)
{
    struct world *world = data;
    atomic_fetch_add(&world->changes, 1);
}

static bool start_server(const struct world *world, struct server *server, GError **error)
{
    struct raft_node_member members[] = {
        {1, world->other, "127.0.0.1:4700"},
        {2, world->other != NULL ? world->other : "127.0.0.1:1", "127.0.0.1:4710"},
        {3, "127.0.0.1:2", "127.0.0.1:4720"}};
    members[world->options.id - 1].raft = world->raft;
    return server_start(server, members, world->members, NULL, error);
}

/* The server's life is that of `brood server`, with the test's threads in http's place. */
static void *run_world(void *data)
{
    struct world *world = data;
    g_autoptr(GError) error = NULL;
    struct server *server = server_open(&world->options, &error);
    if (server != NULL) {
        world->plane = server_controlplane(server);
        shared_state_subscribe(world->plane->state, on_changed, world);
    }
    bool started = server != NULL && start_server(world, server, &error);
    world->closed = !started;
    if (!started) world->refusal = g_strdup(error->message);
    sem_post(&world->opened);
    if (started) world->exit_code = server_run(server);
    pthread_rwlock_wrlock(&world->gate);
    world->closed = true;
    pthread_rwlock_unlock(&world->gate);
    server_close(server);
    return NULL;
}

static bool is_ready(struct world *world)
{
    struct server_status status;
    server_status_get(world->plane->status, &status);
    if (!status.leads) return false;
    const struct state *state = shared_state_read(world->plane->state);
    bool named = state_settings(state).cluster_id[0] != '\0';
    shared_state_done(world->plane->state);
    return named;
}

void world_start(struct world *world)
{
    world->closed = false;
    ck_assert_int_eq(pthread_create(&world->thread, NULL, run_world, world), 0);
    while (sem_wait(&world->opened) != 0) {}
    if (world->refusal != NULL || world->members != 1) return;
    for (int i = 0; i < TEST_TIMEOUT_MS / 10 && !is_ready(world); i++)
        g_usleep(10000);
    ck_assert_msg(is_ready(world), "the server does not lead");
}

void world_stop(struct world *world)
{
    if (world->refusal == NULL) kill(getpid(), SIGTERM);
    pthread_join(world->thread, NULL);
    ck_assert_int_eq(world->exit_code, 0);
}

static void remove_directory(const char *path)
{
    g_autoptr(GDir) directory = g_dir_open(path, 0, NULL);
    const char *name;
    while (directory != NULL && (name = g_dir_read_name(directory)) != NULL) {
        g_autofree char *inner = g_build_filename(path, name, NULL);
        if (g_file_test(inner, G_FILE_TEST_IS_DIR)) remove_directory(inner);
        else g_unlink(inner);
    }
    g_rmdir(path);
}

void world_remove(struct world *world)
{
    remove_directory(world->data_dir);
    g_free(world->data_dir);
    g_free(world->raft);
    g_free(world->refusal);
    sem_destroy(&world->opened);
    pthread_rwlock_destroy(&world->gate);
}

/* -------------------------------------------------------------------- calls */

static void on_done(struct operation *operation)
{
    struct call *call = operation->data;
    atomic_fetch_add(&call->answers, 1);
    sem_post(&call->answered);
}

void call_open(struct call *call, struct world *world)
{
    memset(call, 0, sizeof *call);
    call->world = world;
    call->operation.done = on_done;
    call->operation.data = call;
    sem_init(&call->answered, 0, 0);
}

static bool enter(struct call *call)
{
    pthread_rwlock_rdlock(&call->world->gate);
    if (!call->world->closed) return true;
    pthread_rwlock_unlock(&call->world->gate);
    return false;
}

static void leave(struct call *call)
{
    pthread_rwlock_unlock(&call->world->gate);
}

bool call_propose(struct call *call, Brood__Command *command)
{
    bool entered = enter(call);
    if (entered) {
        proposals_submit(call->world->plane->proposals, &call->operation, command);
        leave(call);
    }
    brood__command__free_unpacked(command, NULL);
    return entered;
}

bool call_barrier(struct call *call)
{
    if (!enter(call)) return false;
    proposals_barrier(call->world->plane->proposals, &call->operation);
    leave(call);
    return true;
}

bool call_renew(struct call *call, const char *node, uint64_t session)
{
    Brood__LeaseRequest asked = BROOD__LEASE_REQUEST__INIT;
    asked.has_session = true;
    asked.session = session;
    if (!enter(call)) return false;
    proposals_renew(call->world->plane->proposals, &call->operation, node, &asked);
    leave(call);
    return true;
}

enum fault_code call_wait(struct call *call)
{
    struct timespec until;
    clock_gettime(CLOCK_REALTIME, &until);
    until.tv_sec += TEST_TIMEOUT_MS / 1000;
    int status;
    while ((status = sem_timedwait(&call->answered, &until)) != 0 && errno == EINTR) {}
    ck_assert_msg(status == 0, "a call was not answered");
    return call->operation.result.fault.code;
}

void call_close(struct call *call)
{
    ck_assert_uint_eq(atomic_load(&call->answers), 1);
    apply_result_clear(&call->operation.result);
    sem_destroy(&call->answered);
}

struct apply_result propose_for(struct world *world, Brood__Command *command)
{
    struct call call;
    call_open(&call, world);
    ck_assert(call_propose(&call, command));
    call_wait(&call);
    struct apply_result result = call.operation.result;
    memset(&call.operation.result, 0, sizeof call.operation.result);
    call_close(&call);
    return result;
}

enum fault_code propose(struct world *world, Brood__Command *command)
{
    struct apply_result result = propose_for(world, command);
    enum fault_code code = result.fault.code;
    apply_result_clear(&result);
    return code;
}

bool has_child(struct world *world, const char *name)
{
    const struct state *state = shared_state_read(world->plane->state);
    bool found = state_child(state, name) != NULL;
    shared_state_done(world->plane->state);
    return found;
}

/* ------------------------------------------------------------------ writers */

static char *child_name(unsigned writer, size_t write)
{
    return g_strdup_printf("w%u-%zu", writer, write);
}

static void *run_writer(void *data)
{
    struct writer *writer = data;
    while (writer->count < writer->writes_max) {
        g_autofree char *name = child_name(writer->number, writer->count);
        struct call call;
        call_open(&call, writer->world);
        if (!call_propose(&call, put_child(name, "/bin/true"))) break;
        enum fault_code code = call_wait(&call);
        writer->codes[writer->count] = code;
        writer->indexes[writer->count] = call.operation.result.index;
        writer->count++;
        if (code == FAULT_NONE) {
            ck_assert(call.operation.result.created);
            ck_assert_str_eq(call.operation.result.child->name, name);
        }
        call_close(&call);
        if (code == FAULT_NONE && writer->acknowledge >= 0) {
            g_autofree char *line = g_strconcat(name, "\n", NULL);
            if (write(writer->acknowledge, line, strlen(line)) < 0) break;
        }
        if (code != FAULT_NONE) break;
    }
    return NULL;
}

struct writer *start_writers(struct world *world, unsigned first, size_t writes_max,
                             int acknowledge)
{
    struct writer *writers = g_new0(struct writer, WRITERS);
    for (unsigned i = 0; i < WRITERS; i++) {
        writers[i].world = world;
        writers[i].number = first + i;
        writers[i].writes_max = writes_max;
        writers[i].acknowledge = acknowledge;
        pthread_create(&writers[i].thread, NULL, run_writer, &writers[i]);
    }
    return writers;
}

void join_writers(struct writer *writers)
{
    for (unsigned i = 0; i < WRITERS; i++)
        pthread_join(writers[i].thread, NULL);
}

void check_remembered(const struct writer *writers)
{
    for (unsigned i = 0; i < WRITERS; i++) {
        for (size_t j = 0; j < writers[i].count; j++) {
            g_autofree char *name = child_name(writers[i].number, j);
            if (writers[i].codes[j] == FAULT_NONE)
                ck_assert_msg(has_child(writers[i].world, name), "'%s' was forgotten", name);
        }
    }
}
