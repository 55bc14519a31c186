/* guard_rig.c — see the header. */
#include "tests/unit/controlplane/guard_rig.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct raft_fixture fixture;
struct machine machines[SERVERS_MAX];
struct wire wires[SERVERS_MAX];
struct raft_guard *guards[SERVERS_MAX];
char *frozen[SERVERS_MAX];
static struct raft_io unguarded[SERVERS_MAX]; /* the table as the guard finds it */

/* ---- the state machine */

static int machine_apply(struct raft_fsm *fsm, const struct raft_buffer *buffer, void **result)
{
    struct machine *machine = fsm->data;
    if (machine->fail_apply) return RAFT_MALFORMED;
    ck_assert_uint_lt(machine->count, VALUES_MAX);
    memcpy(&machine->values[machine->count++], buffer->base, sizeof(uint64_t));
    if (machine->turn_began != raft_fixture_time(&fixture)) machine->turn_ms = 0;
    machine->turn_began = raft_fixture_time(&fixture);
    machine->turn_ms += machine->apply_ms;
    *result = NULL;
    return 0;
}

static int machine_snapshot(struct raft_fsm *fsm, struct raft_buffer *buffers[], unsigned *count)
{
    const struct machine *machine = fsm->data;
    size_t size = sizeof machine->values + sizeof machine->count;
    *buffers = raft_malloc(sizeof **buffers);
    (*buffers)[0] = (struct raft_buffer){.base = raft_malloc(size), .len = size};
    memcpy((*buffers)[0].base, machine->values, size);
    *count = 1;
    return 0;
}

static int machine_restore(struct raft_fsm *fsm, struct raft_buffer *buffer)
{
    struct machine *machine = fsm->data;
    if (machine->fail_restore) return RAFT_MALFORMED;
    memcpy(machine->values, buffer->base, sizeof machine->values + sizeof machine->count);
    machine->restored = true;
    raft_free(buffer->base);
    return 0;
}

/* ---- below the guard */

static unsigned server_of(const struct raft_io *io)
{
    for (unsigned i = 0; i < fixture.n; i++)
        if (&fixture.servers[i].io == io) return i;
    ck_abort_msg("an io of no server");
}

static int wire_append(struct raft_io *io, struct raft_io_append *request,
                       const struct raft_entry *entries, unsigned count, raft_io_append_cb done)
{
    struct wire *wire = &wires[server_of(io)];
    if (!wire->hold_append) return wire->append(io, request, entries, count, done);
    wire->hold_append = false;
    wire->held = request;
    wire->held_done = done;
    return 0;
}

void wire_end_append(unsigned i, int status)
{
    ck_assert_ptr_nonnull(wires[i].held);
    wires[i].held_done(wires[i].held, status);
    wires[i].held = NULL;
}

static int wire_set_term(struct raft_io *io, raft_term term)
{
    const struct wire *wire = &wires[server_of(io)];
    return wire->fail_term ? RAFT_IOERR : wire->set_term(io, term);
}

/* The fixture's own counts from the log's beginning, also after a snapshot has shortened it, and
 * reads past its end. A disk that is never read again may keep what is truncated. */
static int wire_truncate(struct raft_io *io, raft_index index)
{
    struct wire *wire = &wires[server_of(io)];
    ck_assert_msg(wire->held_put == NULL, "libraft's disk would forget this"); /* H11 */
    return wire->snapshot_index > 0 ? 0 : wire->truncate(io, index);
}

static int wire_put(struct raft_io *io, unsigned trailing, struct raft_io_snapshot_put *request,
                    const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb done)
{
    struct wire *wire = &wires[server_of(io)];
    if (trailing != 0) {
        wire->snapshot_index = snapshot->index;
        wire->snapshot_members = snapshot->configuration.n;
    } else {
        ck_assert_uint_eq(wire->installing, snapshot->index); /* told before it begins */
    }
    if (trailing != 0 ? !wire->hold_snapshot : !wire->fail_install)
        return wire->put(io, trailing, request, snapshot, done);
    wire->fail_install = wire->hold_snapshot = false;
    wire->held_put = request;
    wire->held_put_done = done;
    return 0;
}

void begin_install(unsigned i)
{
    wires[i].fail_install = true;
    raft_fixture_revive(&fixture, i);
    while (wires[i].held_put == NULL) {
        ck_assert_uint_lt(raft_fixture_time(&fixture), 60000);
        raft_fixture_step(&fixture);
    }
}

void wire_end_install(unsigned i, int status)
{
    ck_assert_ptr_nonnull(wires[i].held_put);
    wires[i].held_put_done(wires[i].held_put, status);
    wires[i].held_put = NULL;
}

static int wire_send(struct raft_io *io, struct raft_io_send *request,
                     const struct raft_message *message, raft_io_send_cb done)
{
    struct wire *wire = &wires[server_of(io)];
    if (message->type == RAFT_IO_APPEND_ENTRIES) {
        struct raft_message changed = *message;
        wire->entries_to[message->server_id - 1] = message->append_entries.n_entries;
        if (wire->hide_commit) changed.append_entries.leader_commit = 0;
        return wire->send(io, request, &changed, done);
    }
    if (message->type == RAFT_IO_APPEND_ENTRIES_RESULT) {
        wire->results++;
        if (message->server_id == 0 || message->server_address == NULL) wire->lost_results++;
    }
    return wire->send(io, request, message, done);
}

/* ---- the cluster */

void record_frozen(void *data, const char *why)
{
    unsigned i = (unsigned)(uintptr_t)data;
    ck_assert_ptr_null(frozen[i]); /* once */
    frozen[i] = strdup(why);
}

static void record_installing(void *data, uint64_t term, uint64_t index)
{
    ck_assert_uint_gt(term, 0);
    wires[(uintptr_t)data].installing = index;
}

static uint64_t turn_ms(void *data)
{
    return machines[(uintptr_t)data].turn_ms;
}

struct raft *raft_of(unsigned i)
{
    return raft_fixture_get(&fixture, i);
}

static void wire_up(unsigned i)
{
    struct raft_io *io = &fixture.servers[i].io;
    wires[i].append = io->append;
    wires[i].put = io->snapshot_put;
    wires[i].send = io->send;
    wires[i].set_term = io->set_term;
    wires[i].truncate = io->truncate;
    io->append = wire_append;
    io->snapshot_put = wire_put;
    io->send = wire_send;
    io->set_term = wire_set_term;
    io->truncate = wire_truncate;
    unguarded[i] = *io;
}

static void guard_up(unsigned i)
{
    struct raft_guard_hooks hooks = {.data = (void *)(uintptr_t)i,
                                     .frozen = record_frozen,
                                     .installing = record_installing,
                                     .turn_ms = turn_ms};
    guards[i] = raft_guard_new(raft_of(i), &fixture.servers[i].io, &hooks);
}

void open_cluster(unsigned count)
{
    open_cluster_of(count, count);
}

void open_cluster_of(unsigned voters, unsigned count)
{
    struct raft_configuration members;
    memset(&fixture, 0, sizeof fixture); /* raft_fixture_initialize leaves some of it as it is */
    memset(machines, 0, sizeof machines);
    memset(wires, 0, sizeof wires);
    ck_assert_int_eq(raft_fixture_initialize(&fixture), 0);
    for (unsigned i = 0; i < count; i++) {
        machines[i].fsm = (struct raft_fsm){.version = 1,
                                            .data = &machines[i],
                                            .apply = machine_apply,
                                            .snapshot = machine_snapshot,
                                            .restore = machine_restore};
        ck_assert_int_eq(raft_fixture_grow(&fixture, &machines[i].fsm), 0);
    }
    ck_assert_int_eq(raft_fixture_configuration(&fixture, voters, &members), 0);
    ck_assert_int_eq(raft_fixture_bootstrap(&fixture, &members), 0);
    raft_configuration_close(&members);
    for (unsigned i = 0; i < count; i++) {
        wire_up(i);
        guard_up(i);
    }
    ck_assert_int_eq(raft_fixture_start(&fixture), 0);
}

void close_cluster(void)
{
    raft_fixture_close(&fixture);
    for (unsigned i = 0; i < SERVERS_MAX; i++) {
        raft_guard_free(guards[i]);
        guards[i] = NULL;
        free(frozen[i]);
        frozen[i] = NULL;
    }
}

void restart(unsigned i)
{
    struct raft *raft = raft_of(i);
    struct raft_io *io = &fixture.servers[i].io;
    char address[8];
    snprintf(address, sizeof address, "%u", i + 1);
    raft_close(raft, NULL);
    raft_guard_free(guards[i]);
    *io = unguarded[i];
    machines[i].count = 0;
    memset(raft, 0, sizeof *raft);
    ck_assert_int_eq(raft_init(raft, io, &machines[i].fsm, i + 1, address), 0);
    raft->tracer = &fixture.servers[i].tracer;
    guard_up(i);
    ck_assert_int_eq(raft_start(raft), 0);
}

void set_election_timeout(unsigned i, unsigned ms)
{
    raft_set_election_timeout(raft_of(i), ms);
    raft_fixture_set_randomized_election_timeout(&fixture, i, ms);
}

void pass(unsigned ms)
{
    raft_fixture_step_until_elapsed(&fixture, ms);
}

static void noted_applied(struct raft_apply *request, int status, void *result)
{
    (void)result;
    int *noted = request->data;
    if (noted != NULL) *noted = status == 0 ? 1 : -1;
    free(request);
}

int write_value(unsigned i, uint64_t value, int *noted)
{
    struct raft_apply *request = calloc(1, sizeof *request);
    struct raft_buffer buffer = {.base = raft_malloc(sizeof value), .len = sizeof value};
    request->data = noted;
    memcpy(buffer.base, &value, sizeof value);
    int status = raft_guard_apply(guards[i], request, &buffer, 1, noted_applied);
    if (status != 0) {
        raft_free(buffer.base);
        free(request);
    }
    return status;
}

void silence_from(unsigned from, unsigned to)
{
    raft_fixture_saturate(&fixture, from, to);
}

void await_leader(unsigned i)
{
    ck_assert(raft_fixture_step_until_state_is(&fixture, i, RAFT_LEADER, 30000));
}

raft_term term_at(unsigned i, raft_index index)
{
    const struct raft_log *log = &raft_of(i)->log;
    ck_assert_uint_gt(index, log->offset);
    return log->entries[(log->front + (size_t)(index - log->offset - 1)) % log->size].term;
}
