# raft_fsm: the replicated state machine. Pure; fsm.c joins it to libraft.
noinst_LIBRARIES += raft_fsm/libraft_fsm.a
raft_fsm_libraft_fsm_a_SOURCES = \
	raft_fsm/access.c raft_fsm/access.h \
	raft_fsm/blobs.c raft_fsm/blobs.h \
	raft_fsm/child_map.c raft_fsm/child_map.h \
	raft_fsm/data_locations.c raft_fsm/data_locations.h \
	raft_fsm/era.c raft_fsm/era.h \
	raft_fsm/events.c raft_fsm/events.h \
	raft_fsm/external_names.c \
	raft_fsm/flapping.c raft_fsm/flapping.h \
	raft_fsm/followers.c raft_fsm/followers.h \
	raft_fsm/format.h \
	raft_fsm/fsm.c raft_fsm/fsm.h \
	raft_fsm/groups.c \
	raft_fsm/invariants.c \
	raft_fsm/memory.c raft_fsm/memory.h \
	raft_fsm/name_set.c raft_fsm/name_set.h \
	raft_fsm/penalties.c raft_fsm/penalties.h \
	raft_fsm/placement_warnings.c raft_fsm/placement_warnings.h \
	raft_fsm/records.c raft_fsm/records.h \
	raft_fsm/runs.c raft_fsm/runs.h \
	raft_fsm/schedules.c raft_fsm/schedules.h \
	raft_fsm/sealed_secrets.c raft_fsm/sealed_secrets.h \
	raft_fsm/state.c raft_fsm/state.h \
	raft_fsm/state_internal.h \
	raft_fsm/state_servers.c \
	raft_fsm/state_store.c \
	raft_fsm/tokens.c raft_fsm/tokens.h \
	raft_fsm/commands/apply_internal.h \
	raft_fsm/commands/assignments.c \
	raft_fsm/commands/blobs.c \
	raft_fsm/commands/children.c \
	raft_fsm/commands/cluster.c \
	raft_fsm/commands/era.c \
	raft_fsm/commands/groups.c \
	raft_fsm/commands/handoff.c \
	raft_fsm/commands/lease_settings.c \
	raft_fsm/commands/manifest.c \
	raft_fsm/commands/misplaced.c \
	raft_fsm/commands/moves.c \
	raft_fsm/commands/names.c \
	raft_fsm/commands/nodes.c \
	raft_fsm/commands/overlap.c \
	raft_fsm/commands/prefetch.c \
	raft_fsm/commands/rebalance.c \
	raft_fsm/commands/reseal.c \
	raft_fsm/commands/restarts.c \
	raft_fsm/commands/same_node_as.c \
	raft_fsm/commands/schedules.c \
	raft_fsm/commands/secrets.c \
	raft_fsm/commands/services.c \
	raft_fsm/commands/sibling_order.c \
	raft_fsm/commands/sibling_restart.c \
	raft_fsm/commands/spec_change.c \
	raft_fsm/commands/start_elsewhere.c \
	raft_fsm/commands/supervisors.c \
	raft_fsm/commands/tokens.c \
	raft_fsm/deployments/deploy.c \
	raft_fsm/deployments/deployment_requests.c \
	raft_fsm/deployments/deployment_snapshot.c \
	raft_fsm/deployments/deployments.c raft_fsm/deployments/deployments.h \
	raft_fsm/deployments/deployments_internal.h \
	raft_fsm/deployments/history.c raft_fsm/deployments/history.h \
	raft_fsm/deployments/rollback.c \
	raft_fsm/deployments/rollout.c raft_fsm/deployments/rollout.h \
	raft_fsm/deployments/rollout_pacer.c \
	raft_fsm/deployments/steps.c \
	raft_fsm/deployments/workload.c raft_fsm/deployments/workload.h \
	raft_fsm/services/budget.c raft_fsm/services/budget.h \
	raft_fsm/services/per_node.c \
	raft_fsm/services/services.c raft_fsm/services/services.h \
	raft_fsm/services/services_internal.h \
	raft_fsm/services/waiting_moves.c raft_fsm/services/waiting_moves.h \
	raft_fsm/snapshot/snapshot.c raft_fsm/snapshot/snapshot.h \
	raft_fsm/snapshot/snapshot_file.c raft_fsm/snapshot/snapshot_file.h \
	raft_fsm/snapshot/snapshot_restore.c
RAFT_FSM_LIBS = raft_fsm/libraft_fsm.a $(MODEL_LIBS) $(RAFT_LIBS) $(GNUTLS_LIBS)
