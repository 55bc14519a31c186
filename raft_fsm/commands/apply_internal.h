/* apply_internal.h — what the families of commands share. A `check_…` says whether a command is
 * possible and changes nothing; an `apply_…` checks, then changes. */
#ifndef BROOD_RAFT_FSM_COMMANDS_APPLY_INTERNAL_H
#define BROOD_RAFT_FSM_COMMANDS_APPLY_INTERNAL_H

#include "raft_fsm/commands/apply.h"
#include "raft_fsm/state_internal.h"

/* ---- commands/supervisors.c */
struct room_request {
    const char *supervisor;
    const Brood__SupervisorSpec *spec; /* set by the same command; NULL: the stored one counts */
    size_t joining, leaving;           /* children */
    const char *field;                 /* to blame for too many children */
};
/* The supervisor exists, is not being removed, and stays within its max_children. */
bool check_supervisor_room(const struct state *state, const struct room_request *request,
                           struct fault *fault);
bool check_put_supervisor(const struct state *state, const Brood__PutSupervisor *command,
                          struct apply_result *result);
bool check_delete_supervisor(const struct state *state, const Brood__DeleteSupervisor *command,
                             struct apply_result *result);
void apply_put_supervisor(struct state *state, const Brood__PutSupervisor *command,
                          struct apply_result *result);
void apply_delete_supervisor(struct state *state, const Brood__DeleteSupervisor *command,
                             struct apply_result *result);

/* ---- commands/children.c */
bool check_put_child(const struct state *state, const Brood__PutChild *command,
                     struct apply_result *result);
bool check_child_request(const struct state *state, const Brood__ChildRequest *command,
                         struct apply_result *result);
void apply_put_child(struct state *state, const Brood__PutChild *command,
                     struct apply_result *result);
void apply_child_request(struct state *state, const Brood__ChildRequest *command,
                         struct apply_result *result);
void apply_forget(struct state *state, const Brood__Forget *command, struct apply_result *result);
/* A spec that has been checked takes effect, as its step of the plan says. */
void child_put_spec(struct state *state, const Brood__ChildSpec *spec, const Brood__PlanStep *step,
                    struct apply_result *result);
/* False, with a fault that passes by itself, while the child is being removed. */
bool check_not_removing(const struct child_record *child, const char *field, struct fault *fault);
/* Stops a child if it runs anywhere, and removes its record as soon as nothing of it lives. */
void child_remove(struct state *state, const struct child_record *child);
/* Asks the agent to stop the assignment; `next` is not stored yet. */
void child_want_down(struct state *state, struct child_record *next, int64_t stop_within_ms);
/* Sets the shown state of an assigned child from its node, its assignment and what the agent said.
 */
void child_settle(const struct state *state, struct child_record *next);

/* Is it where it is, or was last, because it has spent its local budget of restarts elsewhere? Then
 * another program has no reason to stay there. */
bool child_was_displaced(const struct state *state, const struct child_record *child);
/* Not tried again until somebody asks for it; `next` has no node and is not stored yet. */
void child_give_up(const struct state *state, struct child_record *next, const char *reason);

/* ---- spec_change.c: what specs that are put do to their children */
/* Appends a step for each, in their order. What they keep apart from is looked at as it will be
 * once all of them are put. */
void plan_puts(const struct state *state, Brood__ChildSpec *const *specs, size_t count,
               GPtrArray *plan);
/* All but its action is for the caller to fill in. */
Brood__PlanStep *plan_step_new(const char *name, const char *action);

/* ---- misplaced.c: running children that may not be where they are */
/* "its placement forbids 'n1': constraint not met 'zone == b'". One of `unmet` and `apart_from` is
 * the entry that forbids it. For g_free. */
char *place_refusal_text(const char *node, const char *unmet, const char *apart_from);
/* After each command: the children of each node that was touched (place_touch) say whether they may
 * be there. */
void places_review(struct state *state);

/* ---- restarts.c: how often children are started again */
/* An operator asks for a start, or gives another spec: what was before does not count any more.
 * `next` is not stored yet. */
void child_reset_restarts(struct state *state, struct child_record *next);
/* Takes from a status what it says of ends since the one before. Returns how many new ones ask for
 * another start. `next` is the copy of `old` that is to be stored. */
uint32_t child_note_ends(struct child_record *next, const struct child_record *old,
                         const Brood__ChildStatus *status);
/* How long the back-off of its spec has it wait after its last end; `often`: it has ended more
 * often in a row than its restart_limit allows on one node. */
uint64_t child_wait_ms(const struct child_record *child, bool *often);
enum restart_limit {
    RESTARTS_KEPT,
    RESTARTS_STOP_CHILD, /* `given_up` is set: it is not to run any more */
    RESTARTS_STOP_ALL, /* the same; and call supervisor_stop_all with that reason once it is stored
                        */
};
/* Counts restarts for the supervisor's max_restarts, at the time of the command under way. */
enum restart_limit child_count_restarts(struct state *state, struct child_record *next,
                                        uint32_t added);
void supervisor_stop_all(struct state *state, const char *name, const char *reason);

/* ---- sibling_restart.c: one_for_all and rest_for_one */
/* The order of siblings: that of their creation, but for those that a manifest has ordered. Below
 * 0: `a` comes first. */
int child_compare_order(const struct child_record *a, const struct child_record *b);
uint64_t child_order_index(const struct child_record *child);
/* `cause`, as it is stored, has ended so that its supervisor starts it again: with all, or with
 * those after it. During such a restart it begins anew. None of them starts before `not_before_ms`.
 */
void sibling_restart_begin(struct state *state, const struct child_record *cause,
                           uint64_t not_before_ms);
/* A child of an ordered supervisor was just created: its turn comes when those before it run. */
void sibling_restart_admit(struct state *state, const struct child_record *child);
/* There is none any more; the turns of the children are the caller's. */
void sibling_restart_end(struct state *state, const char *supervisor);
/* After each command: every plan of which a child has changed goes as far as it can. */
void sibling_restarts_advance(struct state *state);

/* ---- commands/handoff.c */
#define REASON_STOPPED "it was asked to stop"
#define MOVE_REASON_MOVE "it is being moved"
#define MOVE_REASON_DRAIN "its node is being drained"
/* Begins to take the child away from its node: asks its process for its state, where that can be
 * asked, else asks the agent to stop it; `next` is not stored yet. `deadline_ms` is for all of it;
 * -1: as the spec says. It `leaves` even if it would rather stay. */
void child_move_away(struct state *state, struct child_record *next, const char *reason,
                     int64_t deadline_ms, bool leaves);
/* Does the status say anything new of the hand-off? */
bool handoff_is_news(const struct child_record *child, const Brood__ChildStatus *status);
/* Takes that over, of a child whose assignment goes on, or ends. */
void handoff_take_status(struct state *state, struct child_record *next,
                         const Brood__ChildStatus *status);
void handoff_take_end(struct state *state, struct child_record *next,
                      const Brood__ChildStatus *status);
/* It is asked no more; the state that is to come, if any, is not had. */
void handoff_give_up(struct state *state, struct child_record *next, const char *why);
/* Nobody will be given the state that waits. */
void handoff_drop_state(struct state *state, struct child_record *next, const char *why);

/* ---- commands/overlap.c: children that may live twice */
/* The node was lost with what runs there; `next` is not stored yet. */
void overlap_begin(struct state *state, struct child_record *next, const char *node);
/* Nothing of an older epoch lives on that node but what is in `live` (of `count`). */
void overlaps_end(struct state *state, const char *node, Brood__LiveChild *const *live,
                  size_t count);
/* Is this one of them, which has to make way for another, and may hand its state over first? */
bool overlap_conflicts(const struct state *state, const char *node, const Brood__LiveChild *live);
/* What it has said; false: it is none of them. */
bool overlap_take_answer(struct state *state, const char *node, const Brood__ChildStatus *status);
/* A sentence for the reason of one that runs; NULL: its policy promises that it runs once. For
 * g_free. */
char *overlap_reason(const struct child_record *child);

/* ---- commands/manifest.c */
bool check_apply_manifest(const struct state *state, const Brood__ApplyManifest *command,
                          struct apply_result *result);
void apply_apply_manifest(struct state *state, const Brood__ApplyManifest *command,
                          struct apply_result *result);

/* ---- commands/nodes.c */
bool check_register_node(const struct state *state, const Brood__RegisterNode *command,
                         struct apply_result *result);
bool check_node_change(const struct state *state, const Brood__NodeChange *command,
                       struct apply_result *result);
void apply_register_node(struct state *state, const Brood__RegisterNode *command,
                         struct apply_result *result);
void apply_node_change(struct state *state, const Brood__NodeChange *command,
                       struct apply_result *result);

/* The node's children show what its new state means for them. */
void node_settle_children(struct state *state, const char *node);

/* ---- commands/era.c: see era.h */
void apply_begin_era(struct state *state, const Brood__BeginEra *command,
                     struct apply_result *result);
void apply_settle_era(struct state *state, const Brood__SettleEra *command,
                      struct apply_result *result);
/* An agent may have heard of a later revision than was thought possible. */
void era_rise_above(struct state *state, const Brood__AgentRegistration *registration);
/* The first registration of a node in this era: what is assigned to it and does not live there is
 * released. */
void era_take_children(struct state *state, const char *node,
                       const Brood__AgentRegistration *registration);
/* What the node is told to kill must be dead before it is started anywhere. */
void era_take_strays(struct state *state, const char *node,
                     const Brood__AgentRegistration *registration,
                     const Brood__AgentRegistered *answer);

/* ---- commands/assignments.c: what the leader and the agents say of placements */
bool check_report(const struct state *state, const Brood__Report *command,
                  struct apply_result *result);
void apply_assign(struct state *state, const Brood__Assign *command, struct apply_result *result);
void apply_report(struct state *state, const Brood__Report *command, struct apply_result *result);
/* Nothing of the child's assignment lives any more; what comes next depends on why. */
enum release_reason {
    RELEASE_ENDED,     /* the agent said so, in `status` */
    RELEASE_NODE_LOST, /* the lease is over */
    RELEASE_NODE_GONE, /* its node rebooted, left, or was confirmed dead */
    RELEASE_NOT_FOUND, /* the state was recovered from an older copy, and it is not there any more
                        */
};
void child_release(struct state *state, const struct child_record *child, enum release_reason why,
                   const Brood__ChildStatus *status);
/* The same for all of a node's children; those that are held there only with `held_too`. */
void node_release_children(struct state *state, const char *node, enum release_reason why,
                           bool held_too);

/* ---- start_elsewhere.c: `next` has just been released by a node that could not start it, and is
 * not stored yet */
/* Whether another node is to try; notes that its previous one has. */
bool child_tries_elsewhere(const struct state *state, struct child_record *next);
/* Nothing on any node can start it now; whether that may pass, because it has run by this spec. */
bool child_may_start_later(const struct child_record *next);
/* The reason why it is given up, with the nodes that have tried where they are several. For g_free.
 */
char *child_tried_reason(const struct child_record *child, const char *reason);

/* ---- commands/cluster.c */
bool check_put_cluster(const struct state *state, const Brood__PutCluster *command,
                       struct apply_result *result);
void apply_put_cluster(struct state *state, const Brood__PutCluster *command,
                       struct apply_result *result);
bool check_add_server(const struct state *state, const Brood__AddServer *command,
                      struct apply_result *result);
bool check_put_server_release(const struct state *state, const Brood__PutServerRelease *command,
                              struct apply_result *result);
void apply_put_server_release(struct state *state, const Brood__PutServerRelease *command,
                              struct apply_result *result);
bool check_remove_server(const struct state *state, const Brood__RemoveServer *command,
                         struct apply_result *result);
void apply_add_server(struct state *state, const Brood__AddServer *command,
                      struct apply_result *result);
void apply_remove_server(struct state *state, const Brood__RemoveServer *command,
                         struct apply_result *result);

/* ---- commands/groups.c */
bool check_put_member(const struct state *state, const Brood__PutMember *command,
                      struct apply_result *result);
void apply_put_member(struct state *state, const Brood__PutMember *command,
                      struct apply_result *result);

/* ---- commands/names.c */
bool check_put_name(const struct state *state, const Brood__PutName *command,
                    struct apply_result *result);
bool check_delete_name(const struct state *state, const Brood__DeleteName *command,
                       struct apply_result *result);
void apply_put_name(struct state *state, const Brood__PutName *command,
                    struct apply_result *result);
void apply_delete_name(struct state *state, const Brood__DeleteName *command,
                       struct apply_result *result);
void apply_expire_names(struct state *state, const Brood__ExpireNames *command,
                        struct apply_result *result);
/* May a child be made under this name? */
bool check_name_free(const struct state *state, const char *name, const char *field,
                     struct apply_result *result);

/* ---- commands/rebalance.c */
void apply_rebalance(struct state *state, const Brood__Rebalance *command,
                     struct apply_result *result);
/* A node has joined, or come back: as the cluster's setting says, and always for an hour after all
 * nodes were away. */
void rebalance_on_join(struct state *state);
/* A node has left, or is lost. */
void rebalance_on_leave(struct state *state);

/* ---- conditions */
/* If-Match and If-None-Match against an object's modify index; 0: there is none. */
bool check_condition(const Brood__Condition *condition, uint64_t modify_index, struct fault *fault);

#endif
