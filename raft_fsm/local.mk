# raft_fsm: the replicated state machine. Pure; fsm.c joins it to libraft.
noinst_LIBRARIES += raft_fsm/libraft_fsm.a
raft_fsm_libraft_fsm_a_SOURCES = \
	raft_fsm/child/child_admission.c raft_fsm/child/child_admission.h \
	raft_fsm/child/adoption.c raft_fsm/child/adoption.h \
	raft_fsm/child/assignment.c raft_fsm/child/assignment.h \
	raft_fsm/child/budget.c raft_fsm/child/budget.h \
	raft_fsm/child/child_requests.c raft_fsm/child/child_requests.h \
	raft_fsm/child/child_specs.c raft_fsm/child/child_specs.h \
	raft_fsm/child/stop_plan.c raft_fsm/child/stop_plan.h \
	raft_fsm/child/due_runs.c raft_fsm/child/due_runs.h \
	raft_fsm/child/file_adoption.c raft_fsm/child/file_adoption.h \
	raft_fsm/child/file_copies.c raft_fsm/child/file_copies.h \
	raft_fsm/child/inbox_writes.c raft_fsm/child/inbox_writes.h \
	raft_fsm/child/lifecycle.c raft_fsm/child/lifecycle.h \
	raft_fsm/child/misplaced.c raft_fsm/child/misplaced.h \
	raft_fsm/child/moves.c raft_fsm/child/moves.h \
	raft_fsm/child/overlap.c raft_fsm/child/overlap.h \
	raft_fsm/child/prefetch.c raft_fsm/child/prefetch.h \
	raft_fsm/child/restarts.c raft_fsm/child/restarts.h \
	raft_fsm/child/run_progress.c raft_fsm/child/run_progress.h \
	raft_fsm/child/sibling_order.c raft_fsm/child/sibling_order.h \
	raft_fsm/child/sibling_restart.c raft_fsm/child/sibling_restart.h \
	raft_fsm/child/spec_change.c raft_fsm/child/spec_change.h \
	raft_fsm/child/start_elsewhere.c raft_fsm/child/start_elsewhere.h \
	raft_fsm/child/state_handoff.c raft_fsm/child/state_handoff.h \
	raft_fsm/child/state_writes.c raft_fsm/child/state_writes.h \
	raft_fsm/child/supervision.c raft_fsm/child/supervision.h \
	raft_fsm/child/surge.c raft_fsm/child/surge.h \
	raft_fsm/child/transitions.c raft_fsm/child/transitions.h \
	raft_fsm/child/sleep_wait.c raft_fsm/child/sleep_wait.h \
	raft_fsm/child/history.c raft_fsm/child/history.h \
	raft_fsm/child/trial_data.c raft_fsm/child/trial_data.h \
	raft_fsm/child/worker_demand.c raft_fsm/child/worker_demand.h \
	raft_fsm/child/worker_queue.c raft_fsm/child/worker_queue.h \
	raft_fsm/child/workers.c raft_fsm/child/workers.h \
	raft_fsm/commands/aborts.c \
	raft_fsm/commands/assignments.c \
	raft_fsm/commands/blobs.c \
	raft_fsm/commands/capacity.c raft_fsm/commands/capacity.h \
	raft_fsm/commands/children.c \
	raft_fsm/commands/cluster.c \
	raft_fsm/commands/command_table.c raft_fsm/commands/command_table.h \
	raft_fsm/commands/conditions.c \
	raft_fsm/commands/data.c \
	raft_fsm/commands/rollback_request.c raft_fsm/commands/rollback_request.h \
	raft_fsm/commands/rollouts.c \
	raft_fsm/commands/directory_rights.c raft_fsm/commands/directory_rights.h \
	raft_fsm/commands/secret_rights.c raft_fsm/commands/secret_rights.h \
	raft_fsm/commands/era.c \
	raft_fsm/commands/era_copy.c \
	raft_fsm/commands/restore.c \
	raft_fsm/commands/files.c raft_fsm/commands/files.h \
	raft_fsm/commands/groups.c \
	raft_fsm/commands/handlers.h \
	raft_fsm/commands/join.c \
	raft_fsm/commands/key_timers.c raft_fsm/commands/key_timers.h \
	raft_fsm/commands/lease_settings.c \
	raft_fsm/commands/machines.c \
	raft_fsm/commands/manifest.c \
	raft_fsm/commands/names.c \
	raft_fsm/commands/nodes.c \
	raft_fsm/commands/exec_target.c raft_fsm/commands/exec_target.h \
	raft_fsm/commands/old_versions.c \
	raft_fsm/commands/permissions.c raft_fsm/commands/permissions.h \
	raft_fsm/commands/rebalance.c \
	raft_fsm/commands/reseal.c \
	raft_fsm/commands/rotate_keys.c \
	raft_fsm/commands/result.c raft_fsm/commands/result.h \
	raft_fsm/commands/retention.c \
	raft_fsm/commands/same_node_as.c \
	raft_fsm/commands/schedules.c \
	raft_fsm/commands/secrets.c raft_fsm/commands/secrets.h \
	raft_fsm/commands/services.c \
	raft_fsm/commands/workload_sets.c \
	raft_fsm/commands/supervisors.c \
	raft_fsm/commands/tokens.c \
	raft_fsm/commands/inbox_requests.c \
	raft_fsm/commands/key_requests.c \
	raft_fsm/fsm.c raft_fsm/fsm.h \
	raft_fsm/rollout/awaited_keys.c raft_fsm/rollout/awaited_keys.h \
	raft_fsm/rollout/deploy.c \
	raft_fsm/rollout/engines.c raft_fsm/rollout/engines.h \
	raft_fsm/rollout/inbox_delivery.c raft_fsm/rollout/inbox_delivery.h \
	raft_fsm/rollout/per_node.c raft_fsm/rollout/per_node.h \
	raft_fsm/rollout/preview.c \
	raft_fsm/rollout/removal.c raft_fsm/rollout/removal.h \
	raft_fsm/rollout/rollback.c raft_fsm/rollout/rollback.h \
	raft_fsm/rollout/rollout.c raft_fsm/rollout/rollout.h \
	raft_fsm/rollout/rollout_pacer.c raft_fsm/rollout/rollout_pacer.h \
	raft_fsm/rollout/workload_changes.c raft_fsm/rollout/workload_changes.h \
	raft_fsm/rollout/steps.c \
	raft_fsm/rollout/suspension.c raft_fsm/rollout/suspension.h \
	raft_fsm/rollout/canary.c raft_fsm/rollout/canary.h \
	raft_fsm/rollout/wake.c raft_fsm/rollout/wake.h \
	raft_fsm/rollout/release_downloads.c raft_fsm/rollout/release_downloads.h \
	raft_fsm/rollout/temporary_key.c raft_fsm/rollout/temporary_key.h \
	raft_fsm/rollout/worker_trial.c raft_fsm/rollout/worker_trial.h \
	raft_fsm/snapshot/application_snapshot.c raft_fsm/snapshot/application_snapshot.h \
	raft_fsm/snapshot/rollout_snapshot.c raft_fsm/snapshot/rollout_snapshot.h \
	raft_fsm/snapshot/key_snapshot.c raft_fsm/snapshot/key_snapshot.h \
	raft_fsm/snapshot/workload_snapshot.c raft_fsm/snapshot/workload_snapshot.h \
	raft_fsm/snapshot/snapshot.c raft_fsm/snapshot/snapshot.h \
	raft_fsm/snapshot/snapshot_fields.h \
	raft_fsm/snapshot/snapshot_file.c raft_fsm/snapshot/snapshot_file.h \
	raft_fsm/snapshot/snapshot_restore.c \
	raft_fsm/store/access.c raft_fsm/store/access.h \
	raft_fsm/store/applications.c raft_fsm/store/applications.h raft_fsm/store/applications_internal.h \
	raft_fsm/store/availability.c raft_fsm/store/availability.h \
	raft_fsm/store/blobs.c raft_fsm/store/blobs.h \
	raft_fsm/store/changes.c raft_fsm/store/changes.h \
	raft_fsm/store/versions.c raft_fsm/store/versions.h \
	raft_fsm/store/child_files.c raft_fsm/store/child_files.h \
	raft_fsm/store/copy_state.c raft_fsm/store/copy_state.h \
	raft_fsm/store/child_map.c raft_fsm/store/child_map.h \
	raft_fsm/store/data_claims.c raft_fsm/store/data_claims.h \
	raft_fsm/store/data_locations.c raft_fsm/store/data_locations.h \
	raft_fsm/store/defect.h \
	raft_fsm/store/rollouts.c raft_fsm/store/rollouts.h \
	raft_fsm/store/rollouts_internal.h \
	raft_fsm/store/dependents.c raft_fsm/store/dependents.h \
	raft_fsm/store/downloads.c raft_fsm/store/downloads.h \
	raft_fsm/store/drift.c raft_fsm/store/drift.h \
	raft_fsm/store/dynamic_users.c raft_fsm/store/dynamic_users.h \
	raft_fsm/store/era.c raft_fsm/store/era.h \
	raft_fsm/store/events.c raft_fsm/store/events.h \
	raft_fsm/store/exposed.c raft_fsm/store/exposed.h \
	raft_fsm/store/host_claims.c raft_fsm/store/host_claims.h \
	raft_fsm/store/external_names.c \
	raft_fsm/store/fit.c raft_fsm/store/fit.h \
	raft_fsm/store/affinity.c raft_fsm/store/affinity.h \
	raft_fsm/store/format.h \
	raft_fsm/store/groups.c \
	raft_fsm/store/inbox_changes.c \
	raft_fsm/store/inboxes.c raft_fsm/store/inboxes.h raft_fsm/store/inboxes_internal.h \
	raft_fsm/store/invariants.c \
	raft_fsm/store/key_table.c raft_fsm/store/key_table.h \
	raft_fsm/store/keys.c raft_fsm/store/keys.h raft_fsm/store/keys_internal.h \
	raft_fsm/store/machines.c raft_fsm/store/machines.h \
	raft_fsm/store/memory.c raft_fsm/store/memory.h \
	raft_fsm/store/name_set.c raft_fsm/store/name_set.h \
	raft_fsm/store/penalties.c raft_fsm/store/penalties.h \
	raft_fsm/store/planned_stop.c raft_fsm/store/planned_stop.h \
	raft_fsm/store/record_ref.h \
	raft_fsm/store/records.c raft_fsm/store/records.h \
	raft_fsm/store/reloads.h \
	raft_fsm/store/releases.c raft_fsm/store/releases.h \
	raft_fsm/store/removed_data.c \
	raft_fsm/store/removed_data.h \
	raft_fsm/store/removed_keys.c \
	raft_fsm/store/removed_keys.h \
	raft_fsm/store/runs.c raft_fsm/store/runs.h \
	raft_fsm/store/schedules.c raft_fsm/store/schedules.h \
	raft_fsm/store/key_rotation.c raft_fsm/store/key_rotation.h \
	raft_fsm/store/object_settings.c raft_fsm/store/object_settings.h \
	raft_fsm/store/sealed_secrets.c raft_fsm/store/sealed_secrets.h \
	raft_fsm/store/secret_store.c raft_fsm/store/secret_store.h \
	raft_fsm/store/replica_counts.c raft_fsm/store/replica_counts.h \
	raft_fsm/store/revision.c raft_fsm/store/revision.h \
	raft_fsm/store/workloads.c raft_fsm/store/workloads.h \
	raft_fsm/store/workloads_internal.h \
	raft_fsm/store/serving.c raft_fsm/store/serving.h \
	raft_fsm/store/state.c raft_fsm/store/state.h \
	raft_fsm/store/state_internal.h \
	raft_fsm/store/state_servers.c \
	raft_fsm/store/state_store.c \
	raft_fsm/store/step_index.c raft_fsm/store/step_index.h \
	raft_fsm/store/stop_settings.c raft_fsm/store/stop_settings.h \
	raft_fsm/store/stored_spec.c \
	raft_fsm/store/stranded_keys.c raft_fsm/store/stranded_keys.h \
	raft_fsm/store/tokens.c raft_fsm/store/tokens.h \
	raft_fsm/store/waiting_moves.c raft_fsm/store/waiting_moves.h \
	raft_fsm/store/walk.h \
	raft_fsm/store/worker_health.c raft_fsm/store/worker_health.h \
	raft_fsm/store/worker_places.c raft_fsm/store/worker_places.h \
	raft_fsm/views/application_views.c raft_fsm/views/application_views.h \
	raft_fsm/views/placement_warnings.c raft_fsm/views/placement_warnings.h \
	raft_fsm/views/release_views.c raft_fsm/views/release_views.h \
	raft_fsm/views/removed_workloads.c \
	raft_fsm/views/removed_workloads.h \
	raft_fsm/views/selection.c raft_fsm/views/selection.h \
	raft_fsm/views/step_records.c raft_fsm/views/step_records.h
RAFT_FSM_LIBS = raft_fsm/libraft_fsm.a $(MODEL_LIBS) $(RAFT_LIBS) $(GNUTLS_LIBS)
