/* leader_loop.h — while this server leads: run the pure parts, propose what they say. Loop thread
 * only. */
#ifndef BROOD_CONTROLPLANE_LEADER_LOOP_H
#define BROOD_CONTROLPLANE_LEADER_LOOP_H

#include "controlplane/consensus/raft_node.h"
#include "controlplane/operations.h"
#include <uv.h>

/* What the first leader of a cluster writes into the state. */
struct leader_loop_options {
    int64_t lease_ms;
    const struct raft_node_member *members; /* with `http` beside them */
    const char *const *members_http;
    size_t member_count;
};

struct leader_loop;
/* Options are copied. */
struct leader_loop *leader_loop_open(uv_loop_t *loop, struct operations *operations,
                                     const struct leader_loop_options *options);
/* Closes its handles on the loop; leader_loop_free once the loop has run dry. */
void leader_loop_close(struct leader_loop *loop);
void leader_loop_free(struct leader_loop *loop);

#endif
