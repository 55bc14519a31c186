/* cluster_problems.h — the problems of servers, leases, tokens and settings. Most depend on facts
 * that are not replicated, which the caller gathers. Pure; all arguments are borrowed. */
#ifndef BROOD_CONTROLPLANE_DECIDE_CLUSTER_PROBLEMS_H
#define BROOD_CONTROLPLANE_DECIDE_CLUSTER_PROBLEMS_H

#include "controlplane/decide/leases.h"
#include "controlplane/decide/problem_list.h"
#include "lib/base/replaced_code.h"
#include "lib/model/auth/renewal.h"

/* The certificate of a server or a node; all zero if there is none. */
struct certificate_facts {
    struct validity validity;
    bool is_managed;           /* the cluster has issued it, and renews it */
    unsigned attempts;         /* to renew it */
    const char *renewal_error; /* of the last attempt; NULL or "": none */
};

/* What a server knows about itself. A text describes a fault; NULL or "" means there is none. */
struct server_facts {
    uint64_t id;
    uint64_t wall_ms;
    bool leaderless, leader_silent, catching_up, insecure;
    bool has_unapplied_settings; /* initial settings, which only a leader can store */
    unsigned flush_ms, foreign_backups;
    struct certificate_facts certificate;
    const char *failure, *disk, *condition, *credentials, *ignored_lease;
    const char *backup, *pruning, *newest_foreign_backup;
    const char *overloads; /* the clients that it has recently refused */
    const char *replaced_file;
    const char *foreign_agent, *unverified_foreign_agent, *later_agent;
};
void server_problems_find(struct problem_list *list, const struct server_facts *facts);

/* What the leader knows about another server. */
struct follower_facts {
    uint64_t id;
    const char *machine; /* its name; NULL if the server has no record */
    bool reachable, catching_up;
    const char *refusal;       /* as in struct server_peer */
    const GPtrArray *problems; /* those that it has reported; NULL: there is no recent report */
    uint64_t round_trip_ms;
    int64_t clock_skew_ms; /* how far its time of day is ahead of the leader's */
};
void follower_problems_find(struct problem_list *list, const struct follower_facts *facts);

/* Evaluates the certificate that a node last presented, and the error that
 * it reported about its files ("" if none). */
void node_credential_problems_find(struct problem_list *list, const struct node_record *node,
                                   const struct certificate_facts *certificate, const char *error,
                                   uint64_t wall_ms);

/* A bounded copy of an agent's Brood__ProcessFindings, with "" for an absent field. */
struct process_facts {
    char agent_replaced_file[REPLACED_PATH_SIZE], warden_replaced_file[REPLACED_PATH_SIZE];
    char unkillable_child[64];
};
void node_process_problems_find(struct problem_list *list, const struct node_record *node,
                                const struct process_facts *facts);

/* What the leader knows about the cluster, apart from the state. */
struct cluster_facts {
    const struct leases *leases;
    uint64_t boot_ms, steady_ms, wall_ms; /* now: CLOCK_BOOTTIME, steady time and the date */
    uint64_t moves_held_ms;               /* how much longer; 0: moves are not held */
    const Brood__Tolerance *tolerance;
    const Brood__Token *viewer; /* the list's token */
    /* Returns a known IP address of a host, for g_free, or NULL. It must not block. */
    char *(*resolve)(const char *host);
};
/* O(nodes + tokens + schedules + workloads). */
void cluster_problems_find(struct problem_list *list, const struct state *state,
                           const struct cluster_facts *facts);

#endif
