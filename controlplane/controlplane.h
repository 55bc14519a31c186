/* controlplane.h — connects the parts of the control plane to Raft and to the loop. Loop thread
 * only; each part's header says what other threads may call. */
#ifndef BROOD_CONTROLPLANE_CONTROLPLANE_H
#define BROOD_CONTROLPLANE_CONTROLPLANE_H

#include "controlplane/consensus/raft_node.h"
#include "controlplane/leader_loop.h"
#include "controlplane/peer_reports.h"
#include "controlplane/proposals.h"
#include "controlplane/server_status.h"
#include "controlplane/shared_state.h"

struct controlplane_options {
    uint64_t server_id;
    const char *http;         /* its advertised API address; borrowed; NULL: as in the state */
    const char *cluster_name; /* for a cluster that has none; borrowed; may be NULL */
    const Brood__ServerSettings *initial_settings; /* likewise */
    const struct secret_keys *secret_keys;         /* likewise */
    int64_t lease_ms;                              /* of a new cluster */
    bool lease_given;              /* by the operator; warn if the cluster's lease differs */
    struct loop_watch *watch;      /* may be NULL */
    void (*recovered)(void *data); /* see raft_node_hooks */
    void *data;
};

#define ERA_UNKNOWN UINT64_MAX

struct controlplane {
    struct proposals *proposals;
    struct shared_state *state;
    struct status_board *status;
    struct leader_loop *leader;
    struct peer_reports *peer_reports;
    /* Any thread. The era of this server, which its state may not have reached yet; ERA_UNKNOWN
     * until it is started. */
    _Atomic uint64_t era_id;
    /* Any thread. A later era that another server has announced; 0: none. */
    _Atomic uint64_t announced_era_id;

    /* Private. */
    struct controlplane_options options;
    struct raft_node *node;
    uv_prepare_t turn;
    uv_timer_t tick;
    uint64_t traced;   /* events before this position have been traced */
    bool changed;      /* the subscriber is to be notified */
    bool lease_logged; /* that the cluster's lease differs from the given one */
};

/* Until it is started, its state is empty and it has no leader. */
struct controlplane *controlplane_open(uv_loop_t *loop, const struct controlplane_options *options,
                                       GError **error);
/* Opens the Raft node, which the caller closes, and frees after controlplane_free. The errors are
 * those of raft_node_open. */
struct raft_node *controlplane_start(struct controlplane *plane,
                                     const struct raft_node_options *options, GError **error);
/* If the server was given a lease that is not the cluster's: a message that says so, for g_free.
 * Otherwise NULL. Any thread that may read `state`. */
char *controlplane_describe_ignored_lease(const struct controlplane *plane,
                                          const struct state *state);
/* Completes all operations. controlplane_free follows once the loop has closed the handles. */
void controlplane_close(struct controlplane *plane);
void controlplane_free(struct controlplane *plane);

#endif
