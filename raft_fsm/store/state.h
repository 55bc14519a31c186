/* state.h — the replicated state: supervisors, children, nodes, assignments, index.
 *
 * Records are immutable once stored, and reference-counted: a change stores a new record. So a
 * reader takes its references under the owner's lock and uses them without it. (The counts use the
 * inline g_atomic_int_*, because the thread sanitizer cannot see inside g_atomic_ref_count_*.)
 * Pure: no clock, no I/O; time comes in the commands. */
#ifndef BROOD_RAFT_FSM_STORE_STATE_H
#define BROOD_RAFT_FSM_STORE_STATE_H

#include "lib/model/fault.h"
#include "lib/model/inbox.h"
#include "lib/model/machine.h"
#include "lib/model/schema/storage.pb-c.h"
#include "lib/model/stored_state.h"
#include "raft_fsm/store/events.h"
#include "raft_fsm/store/record_ref.h"
#include "raft_fsm/store/walk.h"
#include <glib.h>
#include <stddef.h>
#include <stdint.h>

/* Copies of the fields of a spec that decisions need, but that most specs leave at their defaults.
 */
struct spec_rare {
    uint64_t memory_bytes;                 /* its limit; 0: none */
    int64_t retain_ms;                     /* -1: for ever */
    uint64_t keep_ms;                      /* of saves */
    uint64_t files_bytes, key_files_bytes; /* see spec_files_bytes */
    uint32_t retries, keep_runs;
    uint32_t wait_for_sleep_ms; /* of on_demand */
    uint32_t group_count;
    char **groups;
    char *follows;             /* placement.same_node_as, or NULL */
    char **blobs;              /* that its artifacts name; NULL-terminated, or NULL */
    char **stop_before;        /* NULL-terminated, or NULL */
    char **hosts;              /* expose.hosts; NULL-terminated, or NULL */
    int64_t expose_timeout_ms; /* 0: none */
    char **secrets;            /* the names of those that it uses; NULL-terminated, or NULL */
};

/* A spec as it is stored: packed, with the few facts that decisions need often. Shared by all
 * records of one generation, and by all replicas of one revision. */
struct spec {
    gatomicrefcount references;
    uint32_t size;                /* of `packed` */
    char *application;            /* stored after `packed`, like the next */
    char *service;                /* whose template it is, or NULL */
    const struct spec_rare *rare; /* never NULL; the defaults are shared */
    uint8_t restart;              /* Brood__RestartPolicy */
    uint8_t partition;            /* Brood__PartitionPolicy: see spec_partition */
    uint8_t level;                /* see SPEC_LEVEL */
    bool hands_off : 1;           /* see spec_hands_off */
    bool constrained : 1;         /* it has placement rules or an image */
    bool apart : 1;               /* placement.apart_from is not empty */
    bool channel : 1;
    bool exposed : 1; /* it has `expose` */
    bool may_run_twice : 1;
    bool has_time_limit : 1;
    bool scheduled : 1;       /* it has a schedule: see schedules.h */
    bool bound : 1;           /* to its data: see data_locations.h */
    bool saved : 1;           /* its files are: see child_files.h */
    bool has_state : 1;       /* it has a state directory that is not shared */
    bool has_shared : 1;      /* it has one that is */
    bool has_downloads : 1;   /* it has an image or artifacts */
    bool has_readiness : 1;   /* it is not ready as soon as it starts */
    bool has_gateway : 1;     /* it is isolated with `network: outbound` */
    bool key_has_gateway : 1; /* the same for the key of an on-demand service */
    uint8_t packed[];
};
DEFINE_RECORD_REF(spec_ref, struct spec)
void spec_unref(struct spec *spec);
typedef struct spec spec_scope;
G_DEFINE_AUTOPTR_CLEANUP_FUNC(spec_scope, spec_unref)
static inline uint64_t spec_files_space(const struct spec *spec, bool is_key)
{
    return is_key ? spec->rare->key_files_bytes : spec->rare->files_bytes;
}
/* Unpacks the message. For message_free. The name in it may not be its child's: see
 * child_unpack_spec. */
Brood__ChildSpec *spec_unpack(const struct spec *spec);
/* The same in an arena (lib/model/arena.h), which then owns it. */
Brood__ChildSpec *spec_unpack_in(const struct spec *spec, ProtobufCAllocator *allocator);

#define FAILURE(name) BROOD__CHILD_STATUS__FAILURE__##name
#define TURN(turn) BROOD__CHILD_RARE__TURN__##turn

#define CHILD_STATES 11

/* An older generation keeps running while its node fetches the newest artifacts, or while a job
 * finishes its run. Owned by the child's record. */
struct prefetch {
    struct spec *outgoing; /* the spec of assigned_generation, which keeps running */
    uint64_t index;        /* when the fetch was requested */
    char *error;           /* why its last attempt failed, or NULL */
    bool done;             /* the node has the artifacts; a rollout decides when the child stops */
    uint32_t release;      /* of `outgoing` */
};

struct saved_files; /* lib/model/saved_files.h */

struct child_port {
    char *label;
    uint32_t number;
};

/* Its const strings are shared (lib/base/shared_string.h). The order of the fields avoids padding.
 */
struct child_record {
    gatomicrefcount references;
    uint32_t place; /* among the children that were created by one command */
    struct spec *spec;
    /* Never NULL. Stored records that have only its defaults share one read-only instance; a record
     * that is being edited has its own. */
    Brood__ChildRare *rare;
    /* These are not in `rare`, so that a copy of the record shares their bulk. */
    struct prefetch *prefetch;   /* NULL, unless an older generation is still running */
    struct stored_state *stored; /* NULL: none */
    struct inbox *inbox;         /* NULL: it has no messages */
    struct saved_files *files;   /* its versions; NULL: none */
    uint64_t copy_epoch;         /* see copy_state.h */
    uint64_t generation;
    uint64_t spec_ms; /* steady time at which this generation was made */
    uint64_t create_index, modify_index;
    uint64_t since_ms;  /* steady time of its last exit or change of child_drift */
    const char *reason; /* "" or a sentence */
    uint32_t release;   /* of the revision from which `spec` comes */
    Brood__Desired desired;
    Brood__ChildState state;
    bool removing;     /* deleted; the record stays until its processes are gone */
    bool ordered;      /* the state machine restarts it, not its agent */
    bool has_run;      /* with this spec, so a start failure may be transient */
    bool paced;        /* a rollout has made this generation */
    bool no_node_fits; /* it is pending because the scheduler has refused every node */
    bool is_worker;    /* of an on-demand service: see child_key */

    /* The assignment. node == NULL: none. */
    bool want_down;
    bool held; /* its process outlives the lease, even if the spec has changed since */
    uint32_t secrets_digest; /* of the values with which its last epoch began: see secret_store.h */
    Brood__ChildAssigned *assigned; /* never NULL; its defaults are shared like those of `rare` */
    const char *node;
    const char *previous_node; /* where it ran last: sticky */
    uint64_t epoch;
    uint64_t assigned_generation;
    uint64_t wanted_index; /* when the agent's view of this assignment last changed */
    uint64_t memory_bytes; /* the limit with which it was placed; see memory.h */

    /* The agent's last report; kept after the assignment has ended. */
    uint32_t incarnation;
    uint32_t restarts; /* of earlier epochs; the current one adds incarnation - 1 */
    int32_t pid;       /* 0: none */
    uint32_t port_count;
    struct child_port *ports;
    uint64_t started_at_ms;     /* as dated by the node, like exit_at_ms */
    uint64_t started_steady_ms; /* when that start was reported */
    const char *reported_reason;
    Brood__ChildState reported_state;
    Brood__ChildStatus__Failure failure;
    bool ready, unkillable;
    bool has_exit, exit_oom;
    int32_t exit_code; /* -1: ended by a signal */
    const char *exit_signal;
    uint64_t exit_at_ms;

    /* Caches of http/: JSON, set once, atomically; NULL until needed. */
    char *rendered_child, *rendered_name;

    char *name; /* right behind the record, so a search by name reads one cache line */
};
DEFINE_RECORD_REF(child_ref, struct child_record)
void child_unref(struct child_record *child);
typedef struct child_record child_scope;
G_DEFINE_AUTOPTR_CLEANUP_FUNC(child_scope, child_unref)
/* The name of its workload, borrowed from the record. */
const char *child_workload_name(const struct child_record *child);
/* The key of a worker, borrowed from the record; NULL for any other child. */
const char *child_key(const struct child_record *child);
/* Whether it is the worker of TEMPORARY_KEY: see rollout/temporary_key.h. */
bool child_is_temporary_key(const struct child_record *child);
/* Whether it is a worker that has no process, and gets none until it is requested. See keys.h. */
bool child_is_asleep(const struct child_record *child);
/* epoch · 65536 + incarnation; 0 before the first start. */
uint64_t child_fencing_token(const struct child_record *child);
/* The `release` of the spec that its node is to run. */
uint32_t child_assigned_release(const struct child_record *child);
uint32_t child_restarts(const struct child_record *child);
/* Whether no node fits it, or it waits for its data. */
bool child_is_unplaced(const struct child_record *child);
#define WAITING_FOR(what) BROOD__CHILD__WAITING_FOR__##what
/* What has to happen before it can proceed: see docs/reference/outcomes.md. */
Brood__Child__WaitingFor child_waiting_for(const struct child_record *child);
/* The spec that its node is to run: the outgoing one during a prefetch. Borrowed. */
struct spec *child_assigned_spec(const struct child_record *child);
/* Unpacks `spec`, which is or was the child's, with the child's own name in it. A replica or a
 * surge replica shares a spec that has another name. With a NULL `arena`, for message_free. */
Brood__ChildSpec *child_unpack_spec(const struct child_record *child, const struct spec *spec,
                                    ProtobufCAllocator *arena);
/* Whether the child is desired to run, and has neither completed nor permanently failed. */
bool child_wants_to_run(const struct child_record *child);
/* Is it ready, and not about to be stopped? Accepts NULL. */
bool child_serves(const struct child_record *child);
/* The same, and with its newest spec. */
bool child_is_up(const struct child_record *child);
/* Whether the child should be serving but is not. Always false for a job. */
bool child_is_unavailable(const struct child_record *child);
/* Whether a start has failed for lack of something that another node may have. */
bool failure_is_of_node(Brood__ChildStatus__Failure failure);
/* Has this node been unable to start it, since it last ran or its spec changed? */
bool child_has_tried(const struct child_record *child, const char *node);
/* The older epoch that may still be running on that node, or 0. */
uint64_t child_overlap_on(const struct child_record *child, const char *node);
/* Is it in the group, by its spec or by having joined? */
bool child_in_group(const struct child_record *child, const char *group);
/* All of them, sorted, each once: char *, borrowed from the child. The caller unrefs the array. */
GPtrArray *child_groups(const struct child_record *child);

struct node_record {
    gatomicrefcount references;
    char *name;
    /* The agent's last registration, without what was true only at that moment (children, former,
     * past, uptime). `weight` is 1 … LIMIT_NODE_WEIGHT; `labels` are those in force, sorted by
     * key. */
    Brood__AgentRegistration *registration;
    char *agent_labels; /* as the agent last sent them, to notice when they change */
    Brood__NodeState state;
    char *reason;
    bool eligible; /* may be given children */
    bool draining;
    bool leaving;        /* its agent has announced a clean leave, and is stopping its children */
    bool awaits_surge;   /* with `leaving`: the children serve until surge replicas are ready */
    bool claims_ignored; /* `reason` is about labels or a weight that its agent was not granted */
    Brood__Machine__Condition condition; /* unless NONE, the node is avoided */
    Brood__SnapshotNode__FilesReport files_report;
    /* See penalties.h. These are steady times. */
    uint32_t losses;            /* in quick succession */
    uint64_t lost_at_ms;        /* the last of them, or its return from that */
    uint64_t drain_until_ms;    /* the deadline of its drain; 0: none */
    uint64_t drain_deadline_at; /* the same as a date */
    uint64_t certified_at;      /* the date of the certificate with which it registered; 0: none */
    uint64_t session;
    uint64_t registered_ms, departed_ms; /* steady time; the second is 0 unless it is gone */
    uint64_t create_index, modify_index;
};
DEFINE_RECORD_REF(node_ref, struct node_record)
void node_unref(struct node_record *node);
/* Whether it is lost or has left, and so holds no lease. */
bool node_is_gone(const struct node_record *node);
/* Whether it has a condition. It is then chosen last, if it accepts children at all. */
bool node_is_avoided(const struct node_record *node);

/* The phase of a restart of siblings (child/sibling_restart.c): they stop in reverse order, and
 * when all have stopped they start in order. */
enum sibling_step {
    SIBLINGS_IDLE,
    SIBLINGS_STOPPING,
    SIBLINGS_STARTING,
};

struct supervisor_record {
    gatomicrefcount references;
    char *name;
    Brood__ApplicationSettings *spec; /* canonical */
    bool by_manifest; /* a manifest made its settings, so the next one can reset them */
    bool removing;
    uint64_t create_index, modify_index;

    Brood__RestartWindow *window; /* of all children, with on_limit = stop_all; or NULL */
    char *reason;                 /* why all of its children were stopped; "": they were not */
    enum sibling_step step;
    char *restart_reason; /* which child ended and how; "" when idle */
    uint64_t restart_begun_ms;
    uint64_t restart_not_before_ms; /* no start before this steady time; 0: at once */
};
DEFINE_RECORD_REF(supervisor_ref, struct supervisor_record)
void supervisor_unref(struct supervisor_record *supervisor);

/* A name for something that brood does not run. */
struct name_record {
    gatomicrefcount references;
    char *name;
    Brood__NameSpec *spec; /* canonical */
    uint64_t create_index, modify_index;
};
DEFINE_RECORD_REF(name_ref, struct name_record)
void name_unref(struct name_record *record);

struct state;
struct state *state_new(void);
void state_free(struct state *state);

uint64_t state_index(const struct state *state);
/* The steady time of the last command. Every duration is measured in steady time, which starts at
 * the date of the first command, and then follows elapsed time instead of any machine's time of day
 * (docs/design/structure.md#two-clocks). Never compare it with a date. */
uint64_t state_steady_ms(const struct state *state);
/* The date of a steady time, in milliseconds since 1970, by the clock of the last command. */
uint64_t state_date_of(const struct state *state, uint64_t steady_ms);
const struct events *state_events(const struct state *state);
/* The events of the children of this name, oldest first, including those that are kept beyond the
 * ring. They are borrowed; the caller unrefs the array. Cost: O(LIMIT_EVENTS). */
GPtrArray *state_child_events(const struct state *state, const char *name);

/* Look-ups return borrowed pointers, valid until the state changes; NULL when there is none. */
const struct child_record *state_child(const struct state *state, const char *name);
const struct node_record *state_node(const struct state *state, const char *name);
const struct supervisor_record *state_supervisor(const struct state *state, const char *name);

/* Whether the child's process may outlive its node's lease, and must not overlap with another. Its
 * assignment then ends only with proof that the process is gone. */
bool child_is_held(const struct state *state, const struct child_record *child);

/* A registered name. It is never also the name of a child. */
const struct name_record *state_name(const struct state *state, const char *name);
size_t state_name_count(const struct state *state);
/* The first registered name that sorts after `after` (NULL: any), or NULL. */
const struct name_record *state_name_after(const struct state *state, const char *after);
/* A loop (walk.h) over the registered names that have a notifier_error. */
#define EACH_FAILING_NOTIFIER(record, state)                                                       \
    EACH_RECORD(name_record, record, walk_failing_notifiers(state))
struct record_walk walk_failing_notifiers(const struct state *state);
/* A registered name with the index of its last refresh, on which an expiry is decided. */
struct name_refresh {
    struct name_record *record;
    uint64_t index;
};
/* A loop (walk.h) over the refreshes that came after the index `after`, in that order. */
#define EACH_REFRESH(refresh, state, after)                                                        \
    EACH_RECORD(name_refresh, refresh, walk_refreshes(state, after))
struct record_walk walk_refreshes(const struct state *state, uint64_t after);

/* Sets a not-found fault, with a hint if the name is a node's or a service's.
 * Returns false, like fault_set. */
bool state_no_child(const struct state *state, const char *name, const char *field,
                    struct fault *fault);

/* Loops (walk.h) in the order of names, from the first after `after` (NULL: from the beginning).
 * EACH_CHILD takes walk_children or any other walk of children. */
#define EACH_CHILD(child, walk) EACH_RECORD(child_record, child, walk)
#define EACH_NODE(node, state, after) EACH_RECORD(node_record, node, walk_nodes(state, after))
#define EACH_SUPERVISOR(supervisor, state, after)                                                  \
    EACH_RECORD(supervisor_record, supervisor, walk_supervisors(state, after))
struct record_walk walk_children(const struct state *state, const char *after);
struct record_walk walk_nodes(const struct state *state, const char *after);
struct record_walk walk_supervisors(const struct state *state, const char *after);
/* References to the children of a walk, which survive changes. The caller unrefs the array. */
GPtrArray *children_collect(struct record_walk walk);
/* The nodes together with their load; none may be stored or removed meanwhile:
 *     for (struct node_cursor at = {0}; state_next_node(state, &at);) … */
struct node_cursor {
    const struct node_record *node;
    size_t children;    /* that are assigned to it */
    bool has_penalties; /* they may have decayed */
    GTreeNode *position;
};
bool state_next_node(const struct state *state, struct node_cursor *cursor);

/* The sequence number of the last report that was applied in an existing node's session. */
uint64_t state_node_report_sequence(const struct state *state, const char *node);
/* A node's penalty points (penalties.h) at `at_ms`: of one child, or of all if `child` is NULL. */
uint32_t state_node_penalty(const struct state *state, const char *node, const char *child,
                            uint64_t at_ms);
/* Steps to the next child that has failed there recently, by name. Start with all zeros. */
struct penalty_cursor {
    const char *child;
    uint32_t points;
    uint64_t since_ms; /* since it failed last */
    unsigned position;
};
bool state_next_penalty(const struct state *state, const char *node, uint64_t at_ms,
                        struct penalty_cursor *cursor);

/* The children assigned to a node whose wanted_index is above `after`, in the order of that
 * index. */
struct record_walk walk_assigned(const struct state *state, const char *node, uint64_t after);
/* The children of a supervisor, by name. */
struct record_walk walk_supervised(const struct state *state, const char *application);

/* The same two as arrays of references, which stay valid while the state changes. The caller unrefs
 * the array. */
GPtrArray *state_assigned(const struct state *state, const char *node, uint64_t after);
GPtrArray *state_supervised(const struct state *state, const char *application);

/* The members of a group, by name, from the first after `after` (NULL: from the beginning). */
struct record_walk walk_members(const struct state *state, const char *group, const char *after);
/* The same together with the replicas of the service of that name, each child once. Look-ups and
 * messages treat a service as a group. */
struct record_walk walk_members_and_replicas(const struct state *state, const char *group,
                                             const char *after);
/* The children that an entry of apart_from names: the members of a group, or at most one. */
struct record_walk walk_apart(const struct state *state, const char *entry);
/* The first group with members whose name follows `after` (NULL: any). Borrowed; NULL if none. */
const char *state_group_after(const struct state *state, const char *after);
size_t state_member_count(const struct state *state, const char *group);

size_t state_child_count(const struct state *state);
size_t state_node_count(const struct state *state);
/* How many children are in each state, by its number, of the first `size` states. Cost:
 * O(supervisors). */
void state_child_counts(const struct state *state, size_t *counts, size_t size);
/* Stops that had to kill, among the commands that this server has applied since its start. */
uint64_t state_kill_count(const struct state *state);
size_t state_node_child_count(const struct state *state, const char *node);
/* The highest wanted_index that any of the node's assignments has had. */
uint64_t state_node_wanted_index(const struct state *state, const char *node);
struct supervisor_counts {
    uint32_t specs, active, stopped, failed;
    uint32_t by_state[CHILD_STATES];
    uint32_t waiting;    /* children that have a turn in a restart of siblings */
    GHashTable *by_node; /* name → count (GPOINTER_TO_SIZE); NULL: no such supervisor. Borrowed */
};
struct supervisor_counts state_supervisor_counts(const struct state *state,
                                                 const char *application);
/* The index of the last change of any child, or of the cluster. */
uint64_t state_children_index(const struct state *state);
uint64_t state_cluster_index(const struct state *state);
/* A node's state as it is shown: "ready", "silent", "lost", "draining", "drained", "leaving" or
 * "left". Static. */
const char *state_node_state_name(const struct state *state, const struct node_record *node);
/* Checks that the node is ready and eligible, and meets the spec's constraints. Returns NULL if so,
 * or else a static reason ("draining", "constraint not met"). For an unmet constraint, sets
 * `*constraint` to its text, borrowed from the spec, unless `constraint` is NULL. */
const char *state_node_refuses(const struct node_record *node, const Brood__ChildSpec *spec,
                               const char **constraint);

/* The same for a particular child. A replica of a per-node service is refused by all nodes but its
 * own, which takes it even while it is draining or not eligible. So does the node of a
 * sidecar's target; which node that is, sidecar_refusal decides. A child that is bound to its
 * data is likewise refused by all other nodes, but also by its own during a drain. */
const char *node_refuses_child(const struct node_record *node, const struct child_record *child,
                               const Brood__ChildSpec *spec, const char **constraint);

#define REFUSAL_OLD_AGENT "its agent is too old for this spec"
/* Whether its agent would ignore a part of a spec of that level. */
bool node_is_too_old(const struct node_record *node, unsigned level);

bool node_has_architecture(const struct node_record *node, const Brood__Image *image);
/* The entry of placement.require that the node does not meet, or a static text about what the
 * spec's image needs; NULL: it meets all. */
const char *node_unmet_constraint(const struct node_record *node, const Brood__ChildSpec *spec);

/* The nodes that a child keeps apart from by its placement.apart_from: node → the entry that
 * forbids it, both borrowed from the state and the spec. Cost: O(members of what it names). */
GHashTable *state_apart_nodes(const struct state *state, const char *name,
                              const Brood__ChildSpec *spec);
/* Whether an entry of apart_from matches `child`. */
bool apart_names(const char *entry, const struct child_record *child);

struct cluster_settings {
    const char *cluster_id; /* "" until the first leader has chosen it */
    const char *name;       /* given by the operator; NULL: none */
    /* The operator's settings. Nodes hold leases under state_lease_parameters, which are derived
     * from them. */
    int64_t lease_ms, kill_budget_ms, max_outage_ms;
    int64_t retention_ms, node_retention_ms; /* see raft_fsm/commands/retention.c */
    int64_t maintenance_ms;     /* length of the maintenance window; 0: there is none */
    uint64_t maintenance_until; /* its end, in steady time; it may have passed */
    Brood__RebalancePolicy rebalance;
    uint32_t format;                      /* in use: see format.h */
    const Brood__ServerSettings *servers; /* never NULL; see lib/model/server_settings.h */
    uint64_t backup_at;        /* of the newest automatic backup, in ms since 1970; 0: none */
    uint64_t backup_steady_ms; /* when it was completed, or when backups were turned on */
};
/* The index at which the current rebalance was requested; 0 if none is running. */
uint64_t state_rebalance_index(const struct state *state);
struct cluster_settings state_settings(const struct state *state);
/* Borrowed; never NULL. Their version is 0 until a leader has stored the first ones. */
const Brood__LeaseParameters *state_lease_parameters(const struct state *state);
/* The node that the parameters name as `unfenced_node`, or NULL. Borrowed. */
const struct node_record *state_unfenced_node(const struct state *state);
/* Copies the durations of the settings into `parameters`, and raises parameters->longest to them.
 */
void state_fill_lease_parameters(const struct state *state, Brood__LeaseParameters *parameters);
/* Whether a witness of the parameters is known to hold no lease, without which it cannot vouch. */
bool state_witness_is_gone(const struct state *state, const Brood__Witness *witness);
size_t state_server_count(const struct state *state);
const Brood__ServerRecord *state_server(const struct state *state, size_t i); /* sorted by id */
#define EACH_SERVER(server, state)                                                                 \
    EACH_INDEXED (const Brood__ServerRecord, server, state_server_count(state),                    \
                  state_server(state, server##_index))
/* Whether it has joined, and is not leaving. */
bool server_is_member(const Brood__ServerRecord *server);
const Brood__ServerRecord *state_find_server(const struct state *state,
                                             uint64_t id); /* NULL: there is none */
/* The server that has both addresses and is not leaving, or NULL. */
const Brood__ServerRecord *state_server_at(const struct state *state, const char *raft,
                                           const char *http);
/* The HTTP addresses of the servers that have joined and are not leaving. For g_strfreev. */
char **state_server_addresses(const struct state *state);
/* The newest format that all servers understand, as far as they have reported. */
uint32_t state_known_format(const struct state *state);
/* Above every id that a server has or ever had. */
uint64_t state_next_server_id(const struct state *state);
/* Whether a server with this id was removed from the cluster. */
bool state_server_was_removed(const struct state *state, uint64_t id);

/* The invariants of the state; NULL, or the first one that does not hold. Cost: O(state); used by
 * tests and after a restore. */
const char *state_check_invariants(const struct state *state);

#endif
