# controlplane: what the leader decides (decide/, pure), libraft (consensus/), its connections (peers/).
noinst_LIBRARIES += controlplane/libcontrolplane.a
controlplane_libcontrolplane_a_SOURCES = \
	controlplane/authority.c controlplane/authority.h \
	controlplane/controlplane.c controlplane/controlplane.h \
	controlplane/disk_watch.c controlplane/disk_watch.h \
	controlplane/peers/guard_switch.h \
	controlplane/object_secrets.c controlplane/object_secrets.h \
	controlplane/key_file.c controlplane/key_file.h \
	controlplane/recovery_key.c controlplane/recovery_key.h \
	controlplane/leader_loop.c controlplane/leader_loop.h \
	controlplane/consensus/loop_watch.c controlplane/consensus/loop_watch.h \
	controlplane/membership_loop.c controlplane/membership_loop.h \
	controlplane/proposals.c controlplane/proposals.h \
	controlplane/peer_reports.c controlplane/peer_reports.h \
	controlplane/server_status.c controlplane/server_status.h \
	controlplane/shared_state.c controlplane/shared_state.h \
	controlplane/consensus/aio_destroy.c controlplane/consensus/aio_destroy.h \
	controlplane/consensus/raft_directory.c controlplane/consensus/raft_directory.h \
	controlplane/consensus/raft_files.c controlplane/consensus/raft_files.h \
	controlplane/consensus/raft_guard.c controlplane/consensus/raft_guard.h \
	controlplane/consensus/raft_guard_catch_up.c \
	controlplane/consensus/raft_guard_disk.c \
	controlplane/consensus/raft_guard_internal.h \
	controlplane/consensus/raft_guard_elections.c \
	controlplane/consensus/raft_guard_reads.c \
	controlplane/consensus/raft_inspect.c controlplane/consensus/raft_inspect.h \
	controlplane/consensus/raft_node.c controlplane/consensus/raft_node.h \
	controlplane/consensus/raft_node_elections.c \
	controlplane/consensus/raft_node_internal.h \
	controlplane/consensus/raft_node_open.c \
	controlplane/consensus/raft_node_snapshot.c \
	controlplane/consensus/raft_recovery.c controlplane/consensus/raft_recovery.h \
	controlplane/consensus/raft_segment.c controlplane/consensus/raft_segment.h \
	controlplane/decide/agent_responses.c controlplane/decide/agent_responses.h \
	controlplane/decide/bad_nodes.c controlplane/decide/bad_nodes.h \
	controlplane/decide/bootstrap.c controlplane/decide/bootstrap.h \
	controlplane/decide/command_weight.c controlplane/decide/command_weight.h \
	controlplane/decide/commands.c controlplane/decide/commands.h \
	controlplane/decide/convergence.c controlplane/decide/convergence.h \
	controlplane/decide/clock_rate.c controlplane/decide/clock_rate.h \
	controlplane/decide/disk_reserve.c controlplane/decide/disk_reserve.h \
	controlplane/decide/version_expiry.c controlplane/decide/version_expiry.h \
	controlplane/decide/release_data.c controlplane/decide/release_data.h \
	controlplane/decide/verdict/restore_verdict.c \
	controlplane/decide/drain_deadlines.c controlplane/decide/drain_deadlines.h \
	controlplane/decide/due_times.c controlplane/decide/due_times.h \
	controlplane/decide/key_steps.c controlplane/decide/key_steps.h \
	controlplane/decide/leases.c controlplane/decide/leases.h \
	controlplane/decide/membership.c controlplane/decide/membership.h \
	controlplane/decide/name_leases.c controlplane/decide/name_leases.h \
	controlplane/decide/cluster_problems.c controlplane/decide/cluster_problems.h \
	controlplane/decide/problem_codes.h \
	controlplane/decide/problem_list.c controlplane/decide/problem_list.h \
	controlplane/decide/problems.c controlplane/decide/problems.h \
	controlplane/decide/inbox_problems.c controlplane/decide/inbox_problems.h \
	controlplane/decide/worker_problems.c controlplane/decide/worker_problems.h \
	controlplane/decide/rebalance.c controlplane/decide/rebalance.h \
	controlplane/decide/rebalance_moves.c \
	controlplane/decide/receipts.c controlplane/decide/receipts.h \
	controlplane/decide/server_health.c controlplane/decide/server_health.h \
	controlplane/decide/reconciler.c controlplane/decide/reconciler.h \
	controlplane/decide/rollout_timers.c controlplane/decide/rollout_timers.h \
	controlplane/decide/rotation.c controlplane/decide/rotation.h \
	controlplane/decide/scheduler.c controlplane/decide/scheduler.h \
	controlplane/decide/wake_placement.c controlplane/decide/wake_placement.h \
	controlplane/decide/spread.c controlplane/decide/spread.h \
	controlplane/decide/lease_planner.c controlplane/decide/lease_planner.h \
	controlplane/decide/token_review.c controlplane/decide/token_review.h \
	controlplane/decide/tolerance.c controlplane/decide/tolerance.h \
	controlplane/decide/verdict/child_verdict.c \
	controlplane/decide/verdict/cluster_verdict.c \
	controlplane/decide/verdict/machine_verdict.c \
	controlplane/decide/verdict/rollout_verdict.c \
	controlplane/decide/verdict/drain_verdict.c \
	controlplane/decide/verdict/evaluation.h \
	controlplane/decide/verdict/stop_verdict.c \
	controlplane/decide/verdict/url_verdict.c \
	controlplane/decide/verdict/verdict.c controlplane/decide/verdict/verdict.h \
	controlplane/decide/evictions.c controlplane/decide/evictions.h \
	controlplane/decide/fair_share.c controlplane/decide/fair_share.h \
	controlplane/decide/waiters.c controlplane/decide/waiters.h \
	controlplane/decide/witness_reports.c controlplane/decide/witness_reports.h \
	controlplane/peers/peer_connection.c \
	controlplane/peers/peer_frame.c controlplane/peers/peer_frame.h \
	controlplane/peers/peer_handshake.c \
	controlplane/peers/peer_addresses.c controlplane/peers/peer_addresses.h \
	controlplane/peers/peer_hello.c controlplane/peers/peer_hello.h \
	controlplane/peers/peer_internal.h \
	controlplane/peers/peer_options.h \
	controlplane/peers/peer_probe.c \
	controlplane/peers/peer_pump.c \
	controlplane/peers/peer_stream.c controlplane/peers/peer_stream.h \
	controlplane/peers/peer_tls.c controlplane/peers/peer_tls.h
CONTROLPLANE_LIBS = controlplane/libcontrolplane.a $(TLS_LIBS) $(RAFT_FSM_LIBS) $(UV_LIBS) $(SODIUM_LIBS) $(WRAP_AIO)
