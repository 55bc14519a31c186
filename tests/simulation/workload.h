/* workload.h — simulated operators. They put, start, stop, restart, move and delete children, drain
 * nodes and change the lease settings through any server. They retry every command whose outcome is
 * unknown. */
#ifndef BROOD_SIMULATION_WORKLOAD_H
#define BROOD_SIMULATION_WORKLOAD_H

#include "lib/model/schema/storage.pb-c.h"
#include "raft_fsm/fsm.h"
#include "tests/simulation/world.h"

struct workload_options {
    unsigned network; /* the operators' machine */
    unsigned names;
    int64_t lease_ms; /* at first */
    bool gentle;      /* it is never set lower */
    moment until;     /* no new submission after that */
    moment gap;       /* between two commands, on average */
};
void workload_open(const struct workload_options *options);
/* Starts sending random commands; in many worlds also those of rollouts.h, and in every
 * fifth those of scheduled_jobs.h. */
void workload_begin(void);

/* For scenarios: sends one command to a server until its outcome is known. `told` may be NULL. */
void workload_submit(Brood__Command *command, void (*on_result)(void *data, enum fault_code fault),
                     void *data);
/* Whether every command has completed or been abandoned. */
bool workload_is_idle(void);
/* `put NAME json…`: see workload.c. */
Brood__Command *workload_put(const char *name, const char *spec_json, bool create_only);
Brood__Command *workload_supervisor(const char *name, const char *spec_json);
Brood__Command *workload_child(const char *name, Brood__ChildRequest__Kind kind, const char *node);
Brood__Command *workload_node(const char *name, Brood__NodeChange__Kind kind);
/* `setting` is "lease", "max-outage", "node-retention" or "maintenance". */
Brood__Command *workload_setting(const char *setting, int64_t value_ms);
/* The `node_networks` that are set together with this lease, for g_free. */
char *workload_network_of(int64_t lease_ms);
/* Confirms that the node's present session is dead. It is not repeated, because the node may be
 * running by then. */
void workload_confirm_dead(const char *name);

#endif
