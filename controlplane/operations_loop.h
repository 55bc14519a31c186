/* operations_loop.h — the loop's side of operations.h: for server.c and leader_loop.c alone. Loop
 * thread only. */
#ifndef BROOD_CONTROLPLANE_OPERATIONS_LOOP_H
#define BROOD_CONTROLPLANE_OPERATIONS_LOOP_H

#include "controlplane/consensus/raft_node.h"
#include "controlplane/decide/leases.h"
#include "controlplane/operations.h"
#include <uv.h>

/* What the leader's loop wants to know of what happens. */
struct operations_hooks {
    void *data;
    void (*led)(void *data, bool leads); /* this server leads and is ready, or does so no more */
    void (*event)(void *data,
                  const struct event *event); /* while it leads: what an applied command has done */
    void (*missed)(
        void *data); /* while it leads: events have gone untold, because too many came at once */
    void (*restored)(void *data);
    void (*turn)(void *data); /* once in each turn of the loop, before it waits */
    /* A server is to be added (in the place of `replaces`; 0: of none), or removed: may it, as
     * things stand with all that was proposed before? */
    bool (*admit)(void *data, uint64_t id, uint64_t replaces, bool removing, struct fault *fault);
};

/* The domain of errors of opening the server and its parts. */
GQuark server_error_quark(void);

struct operations *operations_open(uv_loop_t *loop, uint64_t server_id, GError **error);
/* Fills what raft_node_open asks for, so that operations hears of all. */
void operations_raft_hooks(struct operations *operations, struct raft_node_hooks *hooks);
/* Calls `recovered(data)` when a disk that had failed works again. */
void operations_on_recovered(struct operations *operations, void (*recovered)(void *data),
                             void *data);
/* What the loop does is told to it, and what it has found is in the status. Before
 * operations_attach. */
void operations_watch(struct operations *operations, struct loop_watch *watch);
/* How full the disk is: what is taken depends on it. */
void operations_set_disk(struct operations *operations, const struct disk_state *disk);
/* For the status. */
void operations_set_copies(struct operations *operations, const struct copies_state *copies);
/* From now on proposals go to this node. */
void operations_attach(struct operations *operations, struct raft_node *node);
struct raft_node *
operations_node(const struct operations *operations); /* NULL before it is attached */
void operations_set_hooks(struct operations *operations, const struct operations_hooks *hooks);
/* The loop does not wait before its next turn; what is ready by then has its turn before. */
void operations_turn_again(struct operations *operations);

struct leases *operations_leases(struct operations *operations);
/* Moves are held until then, of CLOCK_BOOTTIME; 0: they are not. For the status. */
void operations_hold(struct operations *operations, uint64_t until_ms);
/* Readers of leases hold the read lock; whoever changes them takes this one. */
void operations_write_lock(struct operations *operations);
void operations_write_unlock(struct operations *operations);
/* The state, without a lock: only the loop changes it. */
const struct state *operations_state(const struct operations *operations);

/* Refuses what is queued, and all that comes, with FAULT_UNAVAILABLE. */
void operations_stop(struct operations *operations);
bool operations_is_idle(const struct operations *operations); /* nothing is in flight */
/* Closes its handles on the loop; operations_free once the loop has run dry. */
void operations_close(struct operations *operations);
void operations_free(struct operations *operations);

#endif
