#include "tests/simulation/recovery.h"
#include "lib/base/message.h"
#include "raft_fsm/fsm.h"
#include "raft_fsm/store/era.h"
#include "tests/simulation/checks.h"
#include "tests/simulation/node.h"
#include "tests/simulation/server.h"
#include "tests/simulation/workload.h"

#define RECOVERY_DURATION (2 * SECOND)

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
    if (state == NULL || leader == NULL ||
        state_revision(state) < state_revision(server_state(leader)))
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
    entry_pack(era, UINT64_MAX - disk->term, 1, bytes);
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
        if (!child_is_in_doubt(child) || child->removing || child->spec->service != NULL) continue;
        Brood__Command *command = message_new(&brood__command__descriptor);
        command->kind_case = BROOD__COMMAND__KIND_PUT_CHILD;
        command->put_child = message_new(&brood__put_child__descriptor);
        command->put_child->spec = spec_unpack(child->spec);
        workload_submit(command, NULL, NULL);
    }
}

static void recover(void *data)
{
    const struct recovery *recovery = data;
    raft_term term = recovery->disk.term;
    for (unsigned i = 1; i <= servers_count(); i++) {
        server_kill(i); /* the end of another fault may have started it */
        term = MAX(term, server_get(i)->disk.term);
    }
    checks_forget_history(recovery->copied_at, recovery->era->begin_era->index);
    for (unsigned i = 1; i <= servers_count(); i++) {
        struct raft_disk *disk = &server_get(i)->disk;
        struct raft_directory_mark mark = disk->mark;
        moment latency = disk->latency;
        raft_disk_close(disk);
        raft_disk_copy(disk, &recovery->disk);
        disk->mark = mark;
        disk->latency = latency;
        disk->term = term + 1;
        disk->vote = 0;
        write_era(disk, recovery->era);
        server_boot(i);
    }
    confirm_nodes(NULL);
    recovery->done();
    recovery_free(data);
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
