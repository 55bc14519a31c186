/* state_internal.h — the state's layout and the functions that change it. Private to raft_fsm/. */
#ifndef BROOD_RAFT_FSM_STORE_STATE_INTERNAL_H
#define BROOD_RAFT_FSM_STORE_STATE_INTERNAL_H

#include "raft_fsm/store/affinity.h"
#include "raft_fsm/store/blobs.h"
#include "raft_fsm/store/child_map.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/memory.h"
#include "raft_fsm/store/penalties.h"
#include "raft_fsm/store/records.h"
#include "raft_fsm/store/state.h"
#include "raft_fsm/store/waiting_moves.h"

#define PROPOSERS_MAX 32 /* runs of servers whose last sequence is remembered */

/* The indexes point to this slot, which lives as long as the name. So replacing a child's record
 * touches no index, unless its supervisor or its assignment changes. */
struct child_slot {
    struct child_record *record; /* borrowed from state->children */
    char name[];
};

/* A node's record and its mutable data. `assigned` holds child_slot, sorted by (wanted_index,
 * name). */
struct node_slot {
    struct node_record *record;
    GTree *assigned;
    uint64_t wanted_index;
    uint64_t report_sequence; /* of the newest report in the node's session */
    uint64_t progress_ms;     /* see node_progress_ms */
    GPtrArray *penalties;
};

struct supervisor_slot {
    struct supervisor_record *record;
    struct name_set *children; /* the names inside their child_slot */
    GHashTable *by_node;       /* shared name → how many of its children are assigned there */
    uint32_t by_state[CHILD_STATES];
    uint32_t waiting;  /* children that have a turn */
    uint32_t removing; /* children that are being removed */
    uint32_t dormant;  /* keys that are asleep or wait for a place */
    uint64_t used_ms;  /* steady time: when it was last written, or a child left it */
};

/* raft_fsm/store/groups.c: named sets of children, such as the groups. Each set is a tree of
 * records by name, and is never empty. A record is borrowed until it is taken out again. */
GTree *child_sets_new(void);
void child_sets_count(GTree *sets, const char *set, const struct child_record *child,
                      bool one_more);
/* The same for each of the child's groups. */
void groups_count(GTree *groups, const struct child_record *child, bool one_more);

/* raft_fsm/store/memory.c: the sums of each node, by its name. For g_hash_table_unref. */
GHashTable *memory_sums_new(void);
void memory_sums_count(GHashTable *sums, const struct child_record *child, bool one_more);
bool memory_sums_equal(GHashTable *a, GHashTable *b);
/* Whether the change frees memory that was reserved. Either record may be NULL. */
bool memory_reservation_shrinks(const struct child_record *old, const struct child_record *next);

/* raft_fsm/store/affinity.c: marks the sidecars that the change of a child concerns, for
 * sidecars_advance. Either record may be NULL. */
void sidecars_record_child(struct state *state, const struct child_record *old,
                           const struct child_record *next);
/* The same for all children of a node that reports for the first time after a recovery. Until then,
 * no sidecar counts as left behind by them. */
void sidecars_record_return(struct state *state, const char *node);

/* raft_fsm/store/schedules.c: the records of children that have a schedule, borrowed, in the order
 * of schedule_wake_at_ms. */
GTree *schedules_new(void);
/* Adds the child or removes it, if it has a schedule. */
void schedules_count(struct state *state, const struct child_record *child, bool one_more);

/* raft_fsm/store/external_names.c: the registered names of processes that brood does not run. */
struct external_names;
struct external_names *external_names_new(void);
void external_names_free(struct external_names *names);
/* Takes ownership of the record; it replaces one of the same name. No event, no stamp. */
void external_names_put(struct external_names *names, struct name_record *record,
                        uint64_t refreshed_index);
void external_names_refresh(struct external_names *names, const char *name,
                            uint64_t refreshed_index);
void external_names_remove(struct external_names *names, const char *name);
/* 0: there is no such name. */
uint64_t external_names_refreshed_index(const struct external_names *names, const char *name);

/* raft_fsm/store/era.c: processes that a recovered state does not have on their node. */
GTree *strays_new(void);
/* Adds a stray, or changes its fate. Copies `live`. The node must exist. */
void state_put_stray(struct state *state, const char *node, const Brood__LiveChild *live,
                     Brood__Stray__Fate fate);
/* KILL if the process is not recorded as a stray. */
Brood__Stray__Fate state_stray_fate(const struct state *state, const char *node,
                                    const Brood__LiveChild *live);
/* An agent reports that a stray is dead, or cannot be killed. False: the status says neither. */
bool state_apply_stray_status(struct state *state, const char *node,
                              const Brood__ChildStatus *status);
/* Forgets all strays of a node. Lease expiry is not enough for this: held strays outlive it. */
void state_end_strays(struct state *state, const char *node);

struct proposer {
    uint64_t session, sequence, index;
};

/* The outcome of a request with an Idempotency-Key. */
struct idempotency {
    GList link; /* in state->idempotency_order */
    char *key;
    uint64_t index, at_ms; /* when it was last used */
    uint64_t first_index;  /* when the request was applied */
    uint64_t digest;
    uint64_t rollout;
    char *name;
    bool created;
};

struct state {
    uint64_t index;
    uint64_t stamp_ms;  /* the date of the last command; it can jump in both directions */
    uint64_t steady_ms; /* see state_steady_ms */
    uint64_t latest_date_ms, latest_steady_ms; /* of the command with the latest date so far */
    uint64_t children_index, cluster_index, specs_index;
    uint64_t downloads_index;   /* see downloads.h */
    struct name_set *children;  /* a child_map; shared with snapshots */
    GHashTable *names;          /* set of child_slot.name; its iteration order is never used */
    GTree *nodes, *supervisors; /* by name: node_slot, supervisor_slot */
    GHashTable *node_names;     /* name → node_slot, for look-ups */
    GTree *nodes_by_session;    /* node_record, borrowed; the oldest session first */
    size_t overlapping;         /* children that may live twice */
    GTree *groups;              /* see child_sets_new */
    struct availability *availability;
    struct workloads *workloads;
    struct keys *keys;
    struct inboxes *inboxes;
    struct rollouts *rollouts;
    struct applications *applications;
    GHashTable *penalised;           /* child → set of the nodes on which it has had a penalty */
    GTree *sidecars;                 /* see sidecars_new */
    GTree *touched_surges;           /* names; empty between two commands */
    GTree *touched_watches;          /* likewise */
    GTree *touched_sidecars;         /* names; empty between two commands */
    GHashTable *memory;              /* see memory_sums_new; its iteration order is never used */
    struct external_names *external; /* names of what brood does not run */
    struct blobs *blobs;
    struct files_journal *files_journal; /* see state_object_changes; not replicated */
    struct retained_locations *retained; /* of the data of removed children */
    GTree *claims;                       /* see claims_new */
    GTree *schedules;                    /* see schedules_new */
    struct name_set *unconverged;        /* a child_map: see walk_unconverged */
    struct name_set *impaired;           /* a child_map: see walk_impaired */
    uint64_t pruned_ms;                  /* see drift_prune; not replicated */
    struct waiting_moves *waiting_moves;
    struct dependents *dependents;
    struct events *events;
    GTree *child_events; /* name of a child → GPtrArray of its events that have left the ring */
    struct string_cache *strings; /* of children and events */
    struct tokens *tokens;
    GTree *secrets;                   /* see secret_set_new */
    GTree *machines;                  /* Brood__MachineRecord, by name */
    Brood__KeyRotation *key_rotation; /* see state_key_rotation */
    char **secrets_keys;              /* see state_secrets_keys */
    Brood__Authority *authority;      /* see state_authority */
    uint32_t begun_steps;             /* by the command under way */
    const Brood__Caller *caller;      /* of the command under way; may be NULL */
    char *cluster_id;
    char *uid_key;         /* see state_uid_key */
    uint64_t routes_index; /* see state_routes_index */
    GTree *exposed;        /* see exposed.c */
    char *cluster_name;
    uint32_t last_key_number; /* see dynamic_users.h */
    uint32_t format;
    int64_t lease_ms, kill_budget_ms, max_outage_ms, maintenance_ms; /* see cluster_settings */
    uint64_t maintenance_until;
    int64_t retention_ms, node_retention_ms;
    Brood__ServerSettings *server_settings;
    Brood__ObjectStoreSettings *object_store; /* see state_object_settings */
    uint64_t backup_at, backup_steady_ms;
    Brood__LeaseParameters *lease_parameters;
    Brood__RebalancePolicy rebalance;
    uint64_t rebalance_index; /* see state_rebalance_index */
    uint64_t purge_index;     /* see state_purge_index */
    uint64_t outage_ms;       /* when no node was left, in steady time; 0: never */
    GPtrArray *servers;       /* Brood__ServerRecord *, by id */
    GArray *removed_servers;  /* uint64_t, sorted */
    struct proposer proposers[PROPOSERS_MAX];
    size_t proposer_count;
    GHashTable *idempotency;  /* key → idempotency; its iteration order is never used */
    GQueue idempotency_order; /* the same, oldest first */
    uint64_t forgotten_index; /* the latest use of any key that has been evicted */
    GTree *restarting;        /* supervisors whose restart of siblings may be able to advance */
    GTree *touched_places;    /* node → enum place_change: where to look for misplaced children */
    size_t apart;             /* children that keep apart from others */
    uint32_t made;            /* children that the current command has created */
    uint64_t kills;           /* see state_kill_count */
    struct era era;
    GPtrArray *former_servers; /* the API addresses of earlier eras, the newest first */
    GTree *strays;             /* Brood__Stray, in the order of names */
};

struct child_slot *state_child_slot(const struct state *state, const char *name);
struct node_slot *state_node_slot(const struct state *state, const char *name);
struct supervisor_slot *state_supervisor_slot(const struct state *state, const char *name);
/* How many children count for the supervisor's limits. Accepts NULL. */
size_t supervisor_load(const struct supervisor_slot *slot);
/* Whether one child's failure can stop all, so that LIMIT_COUPLED_CHILDREN applies. */
bool supervisor_is_coupled(const Brood__ApplicationSettings *spec);
/* Removes a supervisor that is being deleted, if it has neither children nor workloads. */
void state_remove_supervisor_if_empty(struct state *state, const char *name);

/* Each store takes ownership of the record, stamps modify_index, keeps the secondary indexes, and
 * adds an event of `type` (NULL: none). A child must satisfy child_check_invariants, and goes
 * through child_compact. */
void state_store_child(struct state *state, struct child_record *next, const char *type);
void state_remove_child(struct state *state, const char *name);
void state_store_node(struct state *state, struct node_record *next, const char *type);
void state_remove_node(struct state *state, const char *name);
void state_store_supervisor(struct state *state, struct supervisor_record *next, const char *type);
void state_remove_supervisor(struct state *state, const char *name);
/* state_remove_child without an event, for a worker that continues to exist as a key. */
void state_unload_child(struct state *state, const char *name);
/* Stores a change of a supervisor's restart bookkeeping. Its spec is the same, so modify_index
 * stays. `type` NULL: no event. */
void state_store_supervision(struct state *state, struct supervisor_record *next, const char *type,
                             const char *reason);
/* Adds an event about `shown` without storing anything. */
void state_record_child(struct state *state, const struct child_record *shown, const char *type,
                        const char *reason);
/* Sets the draft's index, time and caller from the current command, and adds a copy. */
void state_emit(struct state *state, struct event *draft);
/* Pass -1 for no state, and NULL for no reason. */
void state_add_event(struct state *state, Brood__Event__Topic topic, const char *type,
                     const char *name, int node_state, int previous_state, const char *reason);
void state_put_server(struct state *state, const Brood__ServerRecord *server, const char *type);
/* Its id is remembered, so that it is never used again. */
void state_remove_server(struct state *state, uint64_t id);
Brood__ServerRecord *server_record_copy(const Brood__ServerRecord *server);
/* Store without setting modify_index or adding an event: for a restore. */
void state_load_child(struct state *state, struct child_record *child);
void state_load_node(struct state *state, struct node_record *node, uint64_t wanted_index);
void state_load_supervisor(struct state *state, struct supervisor_record *supervisor);
void state_load_server(struct state *state, const Brood__ServerRecord *server);
void state_load_removed_server(struct state *state, uint64_t id);
/* Keeps an event that has left the ring for its child, and takes ownership of the reference. */
void state_load_child_event(struct state *state, struct event *event);
/* Adds the id to state_secrets_keys, unless it is there or NULL. */
void state_record_secrets_key(struct state *state, const char *key);
/* Adds or refreshes a key, and evicts the oldest ones. Takes ownership of the record, whose
 * `index` and `at_ms` are those of this use. */
void state_remember_key(struct state *state, struct idempotency *record);

#endif
