/* node.h — a machine that runs children, and its faults: the real warden on a simulated kernel,
 * and the real agent with a simulated disk. */
#ifndef BROOD_SIMULATION_NODE_H
#define BROOD_SIMULATION_NODE_H

#include "agent/agent_internal.h"
#include "tests/simulation/kernel.h"
#include "tests/simulation/loop.h"
#include "tests/simulation/world.h"

#define NODES_MAX 8

/* What an agent keeps in its data directory. */
struct node_disk {
    struct identity identity; /* as it was when the store was opened last */
    unsigned starts;
    GTree *records;            /* name → GBytes */
    uint64_t lease_expires_ms; /* 0: there is none */
    char lease_boot[40];
    struct warden_lease lease;
    bool read_only;
    bool has_lost_power; /* ever, so that files which were not flushed may be damaged */
    moment stale_at;     /* when an agent last ended while it could not write its records */
    bool failing;        /* it is full: what is freed may be written again */
    size_t used, space; /* bytes of the records' file, which is appended to; how large it may get */
};

struct agent_node {
    unsigned number, network; /* from 1; in the network */
    struct machine machine;
    char boot_id[40], data_dir[96];
    unsigned boots;
    struct node_disk disk;
    struct kernel *kernel;
    struct process warden, agent;
    struct process renewer; /* the agent's thread that renews the lease */
    const struct warden_core *core;
    struct agent_options options;
    struct agent *running; /* NULL: no agent is alive */
    bool has_agent;        /* which may be dead, but the warden has not seen that yet */
    unsigned agent_starts;
    uint64_t restart_delay_ms;
    moment agent_since;
    bool restarts_promptly; /* its healthy agent was killed, and is restarted at once */
    bool leaving, away;     /* it was asked to leave, so it is not restarted */
    unsigned replacements;  /* of its agent, during the leave */
    uint64_t notices;       /* of that leave, when the warden last looked */
    moment hangs_at;        /* unless another arrives */
    const struct warden_link_hooks *hooks; /* of its agent */
    struct warden_link_hooks hooks_copy;
    struct stop_listener *stop_listener;   /* of its agent */
    struct witness_socket *witness_socket; /* likewise */
};

/* `scratch`: a directory that the agents may use. */
void nodes_open(unsigned count, unsigned first_network, unsigned servers, const char *scratch);
void nodes_close(void);
unsigned nodes_count(void);
struct agent_node *node_get(unsigned number);
struct agent_node *node_named(const char *name);
struct agent_node *node_of_process(const struct process *process);

/* Starts the warden and the agent, once no process of a previous run remains. */
void node_boot(unsigned number);
void node_kill_agent(unsigned number);
/* Its agent becomes the next warden, if it is alive. */
void node_kill_warden(unsigned number);
void node_kill_both(unsigned number);
void node_reboot(unsigned number, moment away);
/* SIGTERM to the warden. */
void node_leave(unsigned number);
void node_suspend(unsigned number);
void node_resume(unsigned number);

#endif
