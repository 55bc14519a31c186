#include "tests/simulation/recovery.h"
#include "lib/base/message.h"
#include "raft_fsm/child/file_copies.h"
#include "raft_fsm/fsm.h"
#include "raft_fsm/store/era.h"
#include "tests/simulation/checks.h"
#include "tests/simulation/file_checks.h"
#include "tests/simulation/node.h"
#include "tests/simulation/server.h"
#include "tests/simulation/workload.h"

#define RECOVERY_DURATION (2 * SECOND)
#define OLD_SERVERS_DURATION (8 * SECOND)

struct recovery {
    struct raft_disk disk;
    moment copied_at, duration;
    Brood__Command *era; /* NULL: there is no copy */
    void (*done)(void);
};

struct recovery *recovery_copy(unsigned number, moment lasts, moment outage)
{
    struct recovery *recovery = g_new0(struct recovery, 1);
    const struct server *server = server_get(number);
    const struct state *state = server_state(server);
    const struct server *leader = servers_leader();
    /* The real command replays the log first. Here the applied state stands for the log, so it must
     * not be behind. */
    if (state == NULL || leader == NULL || state_index(state) < state_index(server_state(leader)))
        return recovery;
    raft_disk_copy(&recovery->disk, &server->disk);
    recovery->copied_at = world_now();
    recovery->duration = outage + RECOVERY_DURATION;
    recovery->era = era_command_new(state,
                                    state_date_of(state, state_steady_ms(state)) +
                                        (lasts + recovery->duration) / MILLISECOND,
                                    NULL);
    return recovery;
}

static void recovery_free(void *data)
{
    struct recovery *recovery = data;
    if (recovery->era != NULL) {
        raft_disk_close(&recovery->disk);
        brood__command__free_unpacked(recovery->era, NULL);
    }
    g_free(recovery);
}

static void write_era(struct raft_disk *disk, const Brood__Command *era)
{
    size_t size = entry_size(era);
    g_autofree uint8_t *bytes = g_malloc0(size);
    entry_pack(era, UINT64_MAX - era->begin_era->id, 1, bytes);
    g_ptr_array_add(disk->entries, raft_disk_entry_new(bytes, size, disk->term, RAFT_COMMAND));
    disk->durable = disk->entries->len;
}

static Brood__Command *cluster_patch_new(void)
{
    Brood__Command *command = message_new(&brood__command__descriptor);
    command->kind_case = BROOD__COMMAND__KIND_PUT_CLUSTER;
    command->put_cluster = message_new(&brood__put_cluster__descriptor);
    return command;
}

/* The operator confirms the list of nodes as soon as it is complete. */
static void confirm_nodes(void *data)
{
    const struct state *state = servers_leader() != NULL ? server_state(servers_leader()) : NULL;
    if (state != NULL && state_era(state).nodes_confirmed && !state_era(state).settling) return;
    if (state != NULL && !state_era(state).nodes_confirmed &&
        state_node_count(state) == nodes_count()) {
        Brood__Command *command = cluster_patch_new();
        MESSAGE_SET(command->put_cluster, confirm_nodes, true);
        workload_submit(command, NULL, NULL);
    }
    world_in(SECOND, NULL, confirm_nodes, NULL, data);
}

static void submit_review(void *data)
{
    const struct server *leader = data;
    message_autofree Brood__Command *review = objects_review(server_state(leader));
    proposals_submit_detached(leader->plane->proposals, review);
}

/* Stands in for the leader's upkeep of the object store. */
static void review_store(void *data)
{
    const struct state *state = servers_leader() != NULL ? server_state(servers_leader()) : NULL;
    bool is_recovered = state != NULL && state_era(state).id == server_get(1)->disk.mark.era_id;
    if (is_recovered && state_has_reviewed_store(state)) return;
    /* Outside of a process, the proposal would be stamped with the real clocks. */
    if (is_recovered) world_as(&servers_leader()->process, submit_review, servers_leader());
    world_in(SECOND, NULL, review_store, NULL, data);
}

/* The newest files were only on a node. A loss of power has damaged them there, they depend on
 * objects that the store has lost, or they were purged after the backup. */
static void give_up_lost_files(const struct child_record *child)
{
    if (!child_has_unsaved_files(child) || child->rare->restore_error == NULL) return;
    if (!node_named(child_files_on(child))->disk.has_lost_power && objects_have_survived() &&
        !file_checks_was_purged(child))
        return;
    Brood__Command *command =
        workload_child(child->name, BROOD__CHILD_REQUEST__KIND__MOVE, child_files_on(child));
    MESSAGE_SET(command->child_request, rebind, true);
    workload_submit(command, NULL, NULL);
}

void recovery_assist(const struct state *state)
{
    g_autoptr(GPtrArray) strays = state_strays(state, NULL, NULL);
    for (guint i = 0; i < strays->len; i++) {
        const Brood__Stray *stray = strays->pdata[i];
        if (stray->fate != FATE(KEEP)) continue;
        Brood__Command *command = cluster_patch_new();
        command->put_cluster->stop_stray = g_strdup(stray->name);
        workload_submit(command, NULL, NULL);
    }
    EACH_CHILD (child, walk_children(state, NULL)) {
        if (state_era(state).number > 1 && workload_is_idle()) give_up_lost_files(child);
        if (!child_is_in_doubt(child) || child->removing || child->spec->service != NULL) continue;
        Brood__Command *command = message_new(&brood__command__descriptor);
        command->kind_case = BROOD__COMMAND__KIND_PUT_CHILD;
        command->put_child = message_new(&brood__put_child__descriptor);
        command->put_child->spec = spec_unpack(child->spec);
        workload_submit(command, NULL, NULL);
    }
}

/* Starts the server with the recovered log. As in raft_recovery.c, its term follows that of the
 * copy, although the old servers may have used it too. */
static void replace_disk(const struct recovery *recovery, struct server *server)
{
    server_kill(server->number);
    struct raft_disk *disk = &server->disk;
    struct raft_directory_mark mark = disk->mark;
    moment latency = disk->latency;
    raft_disk_close(disk);
    raft_disk_copy(disk, &recovery->disk);
    disk->mark = mark;
    disk->mark.era_id = recovery->era->begin_era->id;
    disk->latency = latency;
    disk->term += 1;
    disk->vote = 0;
    write_era(disk, recovery->era);
    server->is_superseded = false;
    server_boot(server->number);
}

/* A server applies nothing of a later era, and leads only with the log of its own. */
static void check_era(const struct server *server)
{
    if (!server->process.alive) return;
    uint64_t applied_id = state_era(shared_state_peek(server->plane->state)).id;
    uint64_t own_id = server->disk.mark.era_id;
    bool leads = raft_node_is_ready(server->node);
    if (applied_id > own_id || (leads && (server->is_superseded || applied_id != own_id)))
        world_fail("s%u has exchanged Raft messages with another era", server->number);
}

static void replace_old_servers(void *data)
{
    struct recovery *recovery = data;
    bool is_latest = server_get(1)->disk.mark.era_id == recovery->era->begin_era->id;
    for (unsigned i = 1; is_latest && i <= servers_count(); i++) {
        check_era(server_get(i));
        if (server_get(i)->is_superseded) replace_disk(recovery, server_get(i));
    }
    recovery->done();
    recovery_free(recovery);
}

static void recover(void *data)
{
    struct recovery *recovery = data;
    Brood__BeginEra *era = recovery->era->begin_era;
    /* The operator's clock is right, whatever faults those of the servers have. */
    era->id = MAX(era->id, server_get(1)->disk.mark.era_id + 1);
    for (unsigned i = 1; i <= servers_count(); i++)
        server_kill(i); /* the end of another fault may have started it */
    checks_forget_history(recovery->copied_at, era->id, era->index);
    unsigned majority = servers_count() / 2 + 1;
    for (unsigned i = 1; i <= majority; i++)
        replace_disk(recovery, server_get(i));
    for (unsigned i = majority + 1; i <= servers_count(); i++) {
        server_get(i)->is_superseded = true;
        server_boot(i);
    }
    confirm_nodes(NULL);
    world_in(SECOND, NULL, review_store, NULL, NULL);
    world_in(OLD_SERVERS_DURATION, NULL, replace_old_servers, recovery_free, recovery);
}

void recovery_begin(struct recovery *recovery, void (*done)(void))
{
    recovery->done = done;
    if (recovery->era == NULL) {
        done();
        recovery_free(recovery);
        return;
    }
    for (unsigned i = 1; i <= servers_count(); i++)
        server_kill(i);
    world_in(recovery->duration, NULL, recover, recovery_free, recovery);
}
