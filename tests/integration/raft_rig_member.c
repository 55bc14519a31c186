/* raft_rig_member.c — the process that runs a node. */
#include "raft_fsm/snapshot/snapshot.h"
#include "raft_fsm/store/state.h"
#include "tests/integration/raft_rig.h"

#include <inttypes.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

void mask_signals(int how)
{
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGUSR1);
    sigaddset(&signals, SIGUSR2);
    sigprocmask(how, &signals, NULL);
}

struct member {
    uv_loop_t loop;
    struct raft_node *node;
    uv_timer_t writer, reporter;
    uv_signal_t terminate, silence, transfer;
    uint64_t id, proposer, sequence;
    bool writing, ended;
    int pipe;
    const char *dump, *heir;
};

static void member_say(const struct member *member, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
static void member_say(const struct member *member, const char *format, ...)
{
    char line[1024]; /* below PIPE_BUF: lines of several members do not mix */
    va_list arguments;
    va_start(arguments, format);
    int size = vsnprintf(line, sizeof line, format, arguments);
    va_end(arguments);
    g_assert(size < (int)sizeof line);
    if (write(member->pipe, line, (size_t)size) != size) _exit(3);
}

static void member_applied(void *data, const struct entry_header *header,
                           struct apply_result *result)
{
    const struct member *member = data;
    if (header->proposer == member->proposer && result->fault.code == FAULT_NONE)
        member_say(member, "ack w-%" PRIx64 "-%" PRIu64 "\n", header->proposer, header->sequence);
}

static void member_report(uv_timer_t *timer)
{
    const struct member *member = timer->data;
    bool quiet = !member->writing && !raft_node_batch_in_flight(member->node);
    member_say(member, "status %" PRIu64 " %d %d %d %" PRIu64 " %" PRIu64 "\n", member->id,
               (int)getpid(), (int)raft_node_role(member->node), quiet,
               state_index(raft_node_state(member->node)), raft_node_term(member->node));
}

static void member_failed(void *data, const char *why)
{
    const struct member *member = data;
    member_say(member, "failed %" PRIu64 " %s\n", member->id, why);
}

static void member_recovered(void *data)
{
    (void)data;
    _exit(RECOVERED_STATUS);
}

uint8_t *put_entry(uint64_t proposer, uint64_t sequence, size_t *size)
{
    Brood__Command command = BROOD__COMMAND__INIT;
    Brood__PutChild put = BROOD__PUT_CHILD__INIT;
    Brood__ChildSpec spec = BROOD__CHILD_SPEC__INIT;
    char name[64];
    char *words[] = {(char *)"/bin/true"};
    snprintf(name, sizeof name, "w-%" PRIx64 "-%" PRIu64, proposer, sequence);
    spec.name = name;
    spec.command = words;
    spec.n_command = 1;
    put.spec = &spec;
    command.kind_case = BROOD__COMMAND__KIND_PUT_CHILD;
    command.put_child = &put;
    *size = entry_size(&command);
    uint8_t *entry = raft_node_entry_new(*size);
    entry_pack(&command, proposer, sequence, entry);
    return entry;
}

static void member_write(uv_timer_t *timer)
{
    struct member *member = timer->data;
    uint8_t *entries[BATCH];
    size_t sizes[BATCH];
    if (!member->writing || !raft_node_is_ready(member->node) ||
        raft_node_batch_in_flight(member->node)) {
        return;
    }
    for (size_t i = 0; i < BATCH; i++)
        entries[i] = put_entry(member->proposer, ++member->sequence, &sizes[i]);
    raft_node_propose(member->node, entries, sizes, BATCH);
}

static void member_closed(void *data)
{
    struct member *member = data;
    member->ended = true;
    uv_close((uv_handle_t *)&member->writer, NULL);
    uv_close((uv_handle_t *)&member->reporter, NULL);
    uv_close((uv_handle_t *)&member->terminate, NULL);
    uv_close((uv_handle_t *)&member->silence, NULL);
    uv_close((uv_handle_t *)&member->transfer, NULL);
}

static void member_terminate(uv_signal_t *handle, int number)
{
    struct member *member = handle->data;
    (void)number;
    uv_timer_stop(&member->writer);
    uv_timer_stop(&member->reporter);
    raft_node_close(member->node, member_closed, member);
}

static void member_silence(uv_signal_t *handle, int number)
{
    struct member *member = handle->data;
    (void)number;
    member->writing = false;
}

static void member_transfer(uv_signal_t *handle, int number)
{
    const struct member *member = handle->data;
    g_autofree char *heir = NULL;
    (void)number;
    g_file_get_contents(member->heir, &heir, NULL, NULL);
    raft_node_transfer_to(member->node, heir != NULL ? g_ascii_strtoull(heir, NULL, 10) : 0);
}

static void member_dump(const struct member *member)
{
    struct snapshot *snapshot = snapshot_take(raft_node_state(member->node));
    GByteArray *bytes = snapshot_serialise(snapshot);
    g_file_set_contents(member->dump, (const char *)bytes->data, (gssize)bytes->len, NULL);
    g_byte_array_unref(bytes);
    snapshot_free(snapshot);
}

void member_run(const struct cluster *cluster, size_t i)
{
    uint64_t id = i + 1;
    const char *directory = cluster->directories[i];
    g_autofree char *dump = g_build_filename(directory, "dump", NULL);
    g_autofree char *heir = g_build_filename(directory, "heir", NULL);
    g_autoptr(GError) error = NULL;
    struct member member = {
        .id = id, .pipe = cluster->pipe[1], .writing = true, .dump = dump, .heir = heir};
    struct raft_node_hooks hooks = {.data = &member,
                                    .applied = member_applied,
                                    .failed = member_failed,
                                    .recovered = member_recovered};
    signal(SIGPIPE, SIG_IGN);
    signal(SIGXFSZ, SIG_IGN); /* a write past the limit that the test sets fails instead */
    member.proposer = ((uint64_t)getpid() << 8) | id;
    uv_loop_init(&member.loop);
    struct raft_node_options options = {.loop = &member.loop,
                                        .data_dir = directory,
                                        .id = id,
                                        .address = cluster->addresses[i],
                                        .election_timeout_ms = cluster->election_timeout_ms,
                                        .heartbeat_ms = 30,
                                        .snapshot_threshold = cluster->snapshot_threshold,
                                        .snapshot_trailing = 64,
                                        .bootstrap = cluster->members,
                                        .bootstrap_count = MEMBERS};
    if (peer_files_open(&cluster->peers[i], &options.peers, &error))
        member.node = raft_node_open(&options, &hooks, &error);
    if (member.node == NULL) {
        member_say(&member, "failed %" PRIu64 " %s\n", id, error->message);
        _exit(2);
    }
    member.writer.data = member.reporter.data = member.terminate.data = member.silence.data =
        &member;
    uv_timer_init(&member.loop, &member.writer);
    uv_timer_init(&member.loop, &member.reporter);
    uv_timer_start(&member.writer, member_write, 1, 2);
    uv_timer_start(&member.reporter, member_report, 20, 20);
    uv_signal_init(&member.loop, &member.terminate);
    uv_signal_init(&member.loop, &member.silence);
    uv_signal_init(&member.loop, &member.transfer);
    member.transfer.data = &member;
    uv_signal_start(&member.terminate, member_terminate, SIGTERM);
    uv_signal_start(&member.silence, member_silence, SIGUSR1);
    uv_signal_start(&member.transfer, member_transfer, SIGUSR2);
    mask_signals(SIG_UNBLOCK);
    uv_run(&member.loop, UV_RUN_DEFAULT);
    if (!member.ended) _exit(4);
    member_dump(&member);
    raft_node_free(member.node);
    tls_watch_close(options.peers.credentials);
    if (uv_loop_close(&member.loop) != 0) _exit(5);
    exit(0);
}
