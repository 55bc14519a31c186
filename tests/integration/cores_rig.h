/* cores_rig.h — the three pure cores together: real state machine, real reconciler, and the real
 * supervisor of each agent, with processes and time that are the test's. All in one thread, at
 * once: what is decided is applied, what is reported is heard.
 *
 * Nodes are n1 … nN. `log` says what happened to processes, in order: "+web" was started, "-web"
 * was asked to stop. */
#ifndef BROOD_TESTS_INTEGRATION_CORES_RIG_H
#define BROOD_TESTS_INTEGRATION_CORES_RIG_H

#include "agent/life/decide/manager.h"
#include "controlplane/decide/reconciler.h"
#include "tests/unit/raft_fsm/build.h"

#define RIG_NODES_MAX 4

struct rig_node {
    char name[4];
    struct manager *agent;
    uint64_t index; /* of the newest assignment that it has */
    bool cut;       /* hears and says nothing */
};

struct rig {
    struct state *state;
    struct reconciler *reconciler;
    uint64_t observed, now_ms;
    struct rig_node nodes[RIG_NODES_MAX];
    size_t node_count;
    GString *log;
    GPtrArray *waiting_reports; /* Brood__Command * */
    bool stubborn;              /* what is asked to stop lives on, until rig_end */
    const char *fails;          /* a child whose starts fail */
    bool fails_permanently;
};

struct rig *rig_new(size_t nodes);
void rig_free(struct rig *rig);

/* Applies it, and what follows from it. */
enum fault_code rig_do(struct rig *rig, Brood__Command *command);
void rig_settle(struct rig *rig);
/* Lets time pass, with all that becomes due meanwhile. */
void rig_wait(struct rig *rig, uint64_t ms);
/* A child of "shop", by a spec in JSON without its name; '…' quotes. */
Brood__Command *rig_child(const char *name, const char *json);
/* A supervisor "shop", by JSON. */
void rig_supervisor(struct rig *rig, const char *json);
/* Its process ends by itself, or by a signal (code -1), and nothing of it is left. */
void rig_end(struct rig *rig, const char *name, int code, int signal);
/* Its node's machine is lost, and the leader knows it. */
void rig_lose(struct rig *rig, const char *node);
/* Another server leads, which knows nothing but the state; or it is restored from a snapshot too.
 */
void rig_change_leader(struct rig *rig, bool restored);

const struct child_record *rig_get(struct rig *rig, const char *name);
/* What `log` says since the last time. */
void rig_expect(struct rig *rig, const char *log);
/* Its state by name, such as "running". */
const char *rig_state(struct rig *rig, const char *name);

#endif
