/* build.h — short ways to make commands, and to apply them, for the tests of the state machine. */
#ifndef BROOD_TESTS_UNIT_RAFT_FSM_BUILD_H
#define BROOD_TESTS_UNIT_RAFT_FSM_BUILD_H

#include "raft_fsm/fsm.h"
#include "raft_fsm/snapshot/snapshot.h"
#include "raft_fsm/store/planned_stop.h"
#include <check.h>

Suite *suite_children(void);
Suite *suite_applications(void);
Suite *suite_apply(void);
Suite *suite_artifacts(void);
Suite *suite_manifest(void);
Suite *suite_members(void);
Suite *suite_surge(void);
Suite *suite_stop_plan(void);
Suite *suite_releases(void);
Suite *suite_release_rules(void);
Suite *suite_rollback(void);
Suite *suite_rollout(void);
Suite *suite_runs(void);
Suite *suite_sealed_secrets(void);
Suite *suite_secrets(void);
Suite *suite_service_revisions(void);
Suite *suite_keys(void);
Suite *suite_lent_places(void);
Suite *suite_inboxes(void);
Suite *suite_copy_state(void);
Suite *suite_files(void);
Suite *suite_file_adoption(void);
Suite *suite_workers(void);
Suite *suite_whole_releases(void);
Suite *suite_workloads(void);
Suite *suite_services(void);
Suite *suite_serving(void);
Suite *suite_supervisors(void);
Suite *suite_nodes(void);
Suite *suite_cluster(void);
Suite *suite_tokens(void);
Suite *suite_join(void);
Suite *suite_canaries(void);
Suite *suite_failing_workers(void);
Suite *suite_key_batches(void);
Suite *suite_handoff(void);
Suite *suite_overlap(void);
Suite *suite_snapshot(void);
TCase *child_map_tests(void), *snapshot_file_tests(void); /* of that suite */
Suite *suite_names(void);
Suite *suite_sibling_restart(void);
Suite *suite_properties(void);
Suite *suite_start_elsewhere(void);
Suite *suite_spec_change(void);
Suite *suite_node_returns(void);
Suite *suite_retention(void);
Suite *suite_defects(void);
Suite *suite_era(void);
Suite *suite_adoption(void);
Suite *suite_lease_settings(void);
Suite *suite_wording(void);
Suite *suite_snapshot_fields(void); /* must run last */
/* Fails unless a snapshot restores every member of the state. */
void ck_snapshot_is_complete(const struct state *state);

/* Commands are allocated, and freed by `apply`. */
Brood__Command *put_child(const char *name, const char *program);
Brood__Command *child_request(const char *name, Brood__ChildRequest__Kind kind, const char *node);
Brood__Command *key_request(const char *key, bool removes); /* of the service "web" */
Brood__Command *key_request_of(const char *key, Brood__KeyRequest__Kind kind);
#define PURGE_KEY(key) key_request_of(key, BROOD__KEY_REQUEST__KIND__PURGE)
#define BRING_BACK(key) key_request_of(key, BROOD__KEY_REQUEST__KIND__BRING_BACK)
Brood__Command *advance_keys(const char *service);
Brood__Command *put_member(const char *group, const char *name, bool leave);
Brood__Command *put_name(const char *name, const char *address, int64_t ttl_ms);
Brood__Command *delete_name(const char *name);
/* As a leader decides it that has seen every refresh up to now. */
Brood__Command *expire_name(const struct state *state, const char *name);
Brood__Command *rebalance_command(const struct state *state, bool done);
/* Its local budget of restarts is spent where it runs. */
Brood__Command *report_spent(const struct state *state, const char *name);
Brood__Command *put_supervisor(const char *name, int max_children); /* -1: none */
Brood__Command *delete_supervisor(const char *name);
/* From the JSON of a WorkloadRequest, with single quotes. */
Brood__Command *workload_request(const char *json);
Brood__Command *register_node(const char *name, const char *id, const char *boot_id);
Brood__Command *node_change(const char *name, Brood__NodeChange__Kind kind);
Brood__Command *node_condition(const char *node, Brood__Machine__Condition condition);
Brood__Command *sweep_command(void);
Brood__Command *forced_drain(const char *name);
Brood__Command *assign(const struct state *state, const char *name, const char *node);
Brood__Command *report(const struct state *state, const char *name, Brood__ChildState reported,
                       bool ended);

/* From a PutCluster in JSON with ' for ". */
Brood__Command *put_settings(const char *text);
/* Takes `parameters` over; they replace those that the state has now. */
Brood__Command *put_parameters(const struct state *state, Brood__LeaseParameters *parameters);
Brood__Command *settle_era_command(const struct state *state);

/* From JSON with ' for ". */
void *message_of(const ProtobufCMessageDescriptor *type, const char *text);
/* From such a TokenRequest, whose text is also its secret. */
Brood__Command *create_token(const char *text);
Brood__Command *revoke_token(const char *id);
Brood__Command *remove_machine(const char *name, uint64_t server, bool force);
Brood__Command *join_node(const char *name, const char *key);
/* Gives the command a caller, and returns it. */
Brood__Command *by_token(const char *id, Brood__Command *command);
/* From JSON that is written with single quotes. */
Brood__Command *apply_manifest(const char *format, ...) G_GNUC_PRINTF(1, 2);
Brood__Command *rollout_request(uint64_t rollout, Brood__RolloutRequest__Kind kind);
/* Rolls back the application of this name, or of this workload. `to` is a release, or 0. */
Brood__Command *rollback_request(const char *name, uint64_t to);
/* As workload_request, for one workload. The JSON begins with its 'name'. */
Brood__Command *service_request(const char *format, ...) G_GNUC_PRINTF(1, 2);
Brood__Command *rollout_timeout(uint64_t rollout, uint64_t stable_index, uint64_t deadline_index);

/* The state machine has no key, so any bytes can stand for a sealed value. This one seals the first
 * secret of each spec as a leader with this key would (NULL: without a key), and returns the
 * command. */
Brood__Command *sealed_by(const char *key, Brood__Command *command);
/* `entries` is the content of a JSON object. */
Brood__Command *put_secrets(const char *name, const char *entries);
/* Re-seals every secret of the state with this key. */
Brood__Command *reseal_stored(const struct state *state, const char *key);

/* Selects the bucket, or with NULL the disks, as a leader without a secrets key would. A state that
 * has no object key gets one, and the disks. If the selection is refused, the command is empty. */
Brood__Command *select_store(const struct state *state, const char *url);

/* Its object's upload began at `index`. */
Brood__Command *put_blob(const char *sum, uint64_t index);
Brood__Command *drop_versions(const struct state *state, const char *name);
/* `format` yields a RestoreRequest. */
Brood__Command *restore_versions(const char *name, const char *format, ...) G_GNUC_PRINTF(2, 3);
Brood__Command *forget_data(const char *node, const char *name, bool force);
Brood__Command *delete_blob(const char *sum);
/* Gives the spec of a put_child this one artifact, and returns the command. */
Brood__Command *with_blob(Brood__Command *put, const char *sum);
/* The child runs, and its prefetch has ended; `trouble` NULL: well. */
Brood__Command *report_fetched(const struct state *state, const char *name, const char *trouble);

/* The next save from the valid copy of the child or sleeper, with this object as its base. */
Brood__Command *commit_save(const struct state *state, const char *name, uint64_t object_id);
/* An upload, which may also create a key. */
Brood__Command *replace_files(const struct state *state, const char *name, uint64_t object_id);
Brood__Command *review_files(const struct state *state, const char *node,
                             const Brood__FilesCopy *copy);

/* With a channel and hand-offs; always the same spec. */
Brood__Command *put_channel_child(const char *name);
/* The result of the child's pending stop, or else of a worker's sleep (`text` NULL: without a
 * state); or it has been given the state that waited. Nothing else is new. */
Brood__Command *report_handoff(const struct state *state, const char *name,
                               Brood__HandoffResponse__Kind kind, const char *text);
Brood__Command *report_delivered(const struct state *state, const char *name);
/* A report without statuses, in which the child's current epoch stores `text`. */
Brood__Command *report_state(const struct state *state, const char *name, const char *text);

/* An additional check of each state that `apply` produces, or NULL. */
extern void (*after_apply)(const struct state *state);
/* Applies and frees; checks the invariants. The result must be cleared. */
struct apply_result apply(struct state *state, Brood__Command *command);
/* The same for those who only want to know whether it was done. */
enum fault_code apply_code(struct state *state, Brood__Command *command);
GByteArray *bytes_of(const struct state *state);

/* How many seeds a randomized test runs: `all`, or a quarter of them if FEWER_SEEDS is set. */
int seed_count(int all);

/* A node and a child that runs on it. */
void run_child(struct state *state, const char *name, const char *node);

#endif
