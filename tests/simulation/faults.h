/* faults.h — the faults of a world. They are drawn from the seed in advance, as a list, so that
 * any subset can be run alone. */
#ifndef BROOD_SIMULATION_FAULTS_H
#define BROOD_SIMULATION_FAULTS_H

#include "tests/simulation/world.h"

enum fault_kind {
    FAULT_CUT_NODE,       /* a node from all servers; it reaches the other nodes */
    FAULT_CUT_SOME,       /* a node from the servers in the bit mask `other` */
    FAULT_CUT_ONE_WAY,    /* from a node to the servers, or the reverse (`other` 1) */
    FAULT_CUT_NODES,      /* the nodes in the bit mask `other` from all servers */
    FAULT_CUT_PEERS,      /* a node from the nodes in the bit mask `other` */
    FAULT_ISOLATE_NODE,   /* from everybody */
    FAULT_SPLIT,          /* the nodes in the bit mask `other` from everybody else */
    FAULT_CUT_SERVER,     /* a server from the others; nodes reach it */
    FAULT_ISOLATE_SERVER, /* from everybody */
    FAULT_LOSSY_NETWORK,  /* `target` is the severity */
    FAULT_SLOW_NETWORK,   /* every message takes `other` ms longer */
    FAULT_SLOW_NODE,      /* the same for the messages to and from a node */
    FAULT_SLOW_REPLIES,   /* the same for the messages to a node, which may outlast a lease */
    FAULT_KILL_SERVER,    /* restarts when the fault ends */
    FAULT_KILL_LEADER,
    FAULT_KILL_ALL_SERVERS,
    FAULT_STOP_SERVER, /* SIGSTOP */
    FAULT_STOP_LEADER,
    FAULT_SERVER_DISK, /* writes fail */
    FAULT_SLOW_DISK,
    FAULT_KILL_AGENT,
    FAULT_STOP_AGENT,
    FAULT_HANG_AGENT, /* only its main loop; the lease is still renewed */
    FAULT_KILL_WARDEN,
    FAULT_KILL_BOTH, /* both restart when the fault ends */
    FAULT_REBOOT,    /* `other` 1: meanwhile an operator confirms that it is dead */
    FAULT_SUSPEND,
    FAULT_STOP_WARDEN, /* its guardian fences */
    FAULT_LEAVE,
    FAULT_AGENT_DISK, /* `other` 1, 3: its agent is killed at the end; 2, 4: its warden;
                         3, 4: and it was cut off before; 5: it is read-only instead of full, and
                         its agent is killed at the end */
    FAULT_CLOCK_RATE, /* `other` - 10000 ppm */
    FAULT_CLOCK_STEP, /* a server's time of day, by `other` - 100000 seconds; and one node's, in the
                         opposite direction */
    FAULT_OLD_DISK, /* a server comes back with a copy of its directory that is `other` seconds old
                     */
    FAULT_RECOVERY, /* all servers are lost, and recovered from the copy of a directory that was
                       made when this began; after an outage of `other` seconds more */
    FAULT_STALE_LEADER, /* the leader is stopped; it and a node reach no other server for 2 s longer
                         */
    FAULT_LOSE_LEADER_AND_NODE, /* as of one machine that dies */
    FAULT_KINDS
};

struct fault_event {
    moment at, lasts;
    enum fault_kind kind;
    unsigned target; /* a server's or a node's number */
    unsigned other;
};

struct faults_profile {
    bool gentle;
    bool recoveries; /* FAULT_RECOVERY is among the faults */
    moment until;    /* the last fault begins before this */
    moment lease;
    moment gap; /* between two faults, on average */
};
/* Returns an array of struct fault_event, sorted by time. */
GArray *faults_draw(const struct faults_profile *profile);
/* Schedules all faults except those with `skipped[i]`; `skipped` may be NULL. */
void faults_begin(const GArray *faults, const bool *skipped);
/* The number of active faults. */
unsigned faults_active(void);
char *fault_text(const struct fault_event *fault);
/* Starts a fault immediately. Used by scenarios. */
void fault_begin(const struct fault_event *fault);
const char *fault_kind_name(enum fault_kind kind);

#endif
