# agent: what a node runs, with one directory for each feature. The helper programs have their own files.
noinst_LIBRARIES += agent/libagent.a
agent_libagent_a_SOURCES = \
	agent/agent.c agent/agent.h \
	agent/agent_http.c agent/agent_http.h \
	agent/agent_internal.h \
	agent/agent_main.c \
	agent/child_reports.c \
	agent/effects.c \
	agent/registration.c \
	agent/reload_check.c \
	agent/warden_events.c \
	agent/artifacts/artifact_refs.c agent/artifacts/artifact_refs.h \
	agent/artifacts/workload_downloads.c agent/artifacts/workload_downloads.h \
	agent/artifacts/cache.c agent/artifacts/cache.h \
	agent/artifacts/fetch.c agent/artifacts/fetch.h \
	agent/artifacts/install.c agent/artifacts/install.h \
	agent/checks/check_command.c agent/checks/check_command.h \
	agent/checks/checks.c agent/checks/checks.h \
	agent/checks/notify_socket.c agent/checks/notify_socket.h \
	agent/checks/probe.c agent/checks/probe.h \
	agent/checks/decide/check_policy.c agent/checks/decide/check_policy.h \
	agent/checks/decide/port_diagnosis.c agent/checks/decide/port_diagnosis.h \
	agent/checks/decide/http_response.c agent/checks/decide/http_response.h \
	agent/checks/decide/notify_message.c agent/checks/decide/notify_message.h \
	agent/exec/exec_process.c agent/exec/exec_process.h \
	agent/exec/exec_session.c agent/exec/exec_session.h \
	agent/exposure/connect_service.c agent/exposure/connect_service.h \
	agent/exposure/exposure.c agent/exposure/exposure.h \
	agent/exposure/listener_store.c agent/exposure/listener_store.h \
	agent/exposure/port_filter.c agent/exposure/port_filter.h \
	agent/exposure/relay_host.c agent/exposure/relay_host.h \
	agent/isolation/decide/flow_share.c agent/isolation/decide/flow_share.h \
	agent/isolation/node_flows.c agent/isolation/node_flows.h \
	agent/isolation/exceeded_limits.c agent/isolation/exceeded_limits.h \
	agent/isolation/node_isolation.c agent/isolation/node_isolation.h \
	agent/isolation/outbound_file.c agent/isolation/outbound_file.h \
	agent/isolation/own_addresses.c agent/isolation/own_addresses.h \
	agent/isolation/mount_tree.c agent/isolation/mount_tree.h \
	agent/isolation/network_namespace.c agent/isolation/network_namespace.h \
	agent/isolation/prepared_namespaces.c agent/isolation/prepared_namespaces.h \
	agent/isolation/system_root.c agent/isolation/system_root.h \
	agent/isolation/syscall_filter.c agent/isolation/syscall_filter.h \
	agent/isolation/decide/disk_rules.c agent/isolation/decide/disk_rules.h \
	agent/isolation/decide/gateway_program.h \
	agent/isolation/decide/outbound_rules.c agent/isolation/decide/outbound_rules.h \
	agent/isolation/decide/packets.c agent/isolation/decide/packets.h \
	agent/isolation/decide/resolv_conf.c agent/isolation/decide/resolv_conf.h \
	agent/launch/api_files.c agent/launch/api_files.h \
	agent/launch/cleanups.c agent/launch/cleanups.h \
	agent/launch/command_launch.c agent/launch/command_launch.h \
	agent/launch/command_spawn.c agent/launch/command_spawn.h \
	agent/launch/launch.c agent/launch/launch.h \
	agent/launch/notify_path.c agent/launch/notify_path.h \
	agent/launch/runner_request.c agent/launch/runner_request.h \
	agent/launch/worker_libraries.c agent/launch/worker_libraries.h \
	agent/launch/decide/environment.c agent/launch/decide/environment.h \
	agent/launch/decide/port_pool.c agent/launch/decide/port_pool.h \
	agent/launch/decide/runner_program.h \
	agent/lease/lease_holder.c agent/lease/lease_holder.h \
	agent/lease/witness_socket.c agent/lease/witness_socket.h \
	agent/lease/decide/lease.c agent/lease/decide/lease.h \
	agent/lease/decide/vouch_log.c agent/lease/decide/vouch_log.h \
	agent/lease/decide/vouches.c agent/lease/decide/vouches.h \
	agent/lease/decide/witness_packet.c agent/lease/decide/witness_packet.h \
	agent/leave/leave.c agent/leave/leave.h \
	agent/leave/stop_signal.c agent/leave/stop_signal.h \
	agent/leave/decide/leave_state.c agent/leave/decide/leave_state.h \
	agent/life/child_records.c agent/life/child_records.h \
	agent/life/leftovers.c agent/life/leftovers.h \
	agent/life/decide/assignment_events.c agent/life/decide/assignment_events.h \
	agent/life/decide/child_exit.c agent/life/decide/child_exit.h \
	agent/life/decide/exit_reason.c agent/life/decide/exit_reason.h \
	agent/life/decide/manager.c agent/life/decide/manager.h \
	agent/life/decide/manager_assignments.c \
	agent/life/decide/manager_child.c agent/life/decide/manager_child.h \
	agent/life/decide/manager_conflict.c \
	agent/life/decide/manager_decisions.c \
	agent/life/decide/manager_effects.c \
	agent/life/decide/manager_internal.h \
	agent/life/decide/manager_life.c agent/life/decide/manager_life.h \
	agent/life/decide/manager_order.c \
	agent/life/decide/manager_processes.c \
	agent/life/decide/manager_reload.c \
	agent/life/decide/manager_sleep.c \
	agent/life/decide/computing.c agent/life/decide/computing.h \
	agent/life/decide/manager_stop.c \
	agent/life/decide/manager_transition.c \
	agent/life/decide/start_failure.c agent/life/decide/start_failure.h \
	agent/local_data/child_directories.c agent/local_data/child_directories.h \
	agent/local_data/data_directory.c agent/local_data/data_directory.h \
	agent/local_data/data_watch.c agent/local_data/data_watch.h \
	agent/local_data/incoming_file.c agent/local_data/incoming_file.h \
	agent/local_data/owner_change.c agent/local_data/owner_change.h \
	agent/local_data/tree.c agent/local_data/tree.h \
	agent/logs/log_file.c agent/logs/log_file.h \
	agent/logs/log_journal.c agent/logs/log_journal.h \
	agent/logs/log_reader.c agent/logs/log_reader.h \
	agent/logs/log_request.c agent/logs/log_request.h \
	agent/logs/log_writer.c agent/logs/log_writer.h \
	agent/logs/logs.c agent/logs/logs.h \
	agent/logs/decide/error_line.c agent/logs/decide/error_line.h \
	agent/logs/decide/log_line.c agent/logs/decide/log_line.h \
	agent/logs/decide/output_meter.c agent/logs/decide/output_meter.h \
	agent/logs/decide/secret_mask.c agent/logs/decide/secret_mask.h \
	agent/messages/channel.c agent/messages/channel.h \
	agent/messages/child_call.c agent/messages/child_call.h \
	agent/messages/deliveries.c agent/messages/deliveries.h \
	agent/messages/handoff.c agent/messages/handoff.h \
	agent/messages/outbound.c agent/messages/outbound.h \
	agent/messages/server_link.c agent/messages/server_link.h \
	agent/messages/states.c agent/messages/states.h \
	agent/messages/decide/awaited_calls.c agent/messages/decide/awaited_calls.h \
	agent/messages/decide/channel_line.c agent/messages/decide/channel_line.h \
	agent/messages/decide/line_changes.c agent/messages/decide/line_changes.h \
	agent/messages/decide/mail.c agent/messages/decide/mail.h \
	agent/messages/decide/open_calls.c agent/messages/decide/open_calls.h \
	agent/messages/decide/state_writer.c agent/messages/decide/state_writer.h \
	agent/messages/decide/write_share.c agent/messages/decide/write_share.h \
	agent/processes/child_network.c agent/processes/child_network.h \
	agent/processes/port_listener.c agent/processes/port_listener.h \
	agent/processes/port_owner.c agent/processes/port_owner.h \
	agent/processes/process_owner.c agent/processes/process_owner.h \
	agent/processes/warden_link.c agent/processes/warden_link.h \
	agent/records/agent_identity.c agent/records/agent_identity.h \
	agent/records/record_file.c agent/records/record_file.h \
	agent/records/secret_files.c agent/records/secret_files.h \
	agent/records/store.c agent/records/store.h \
	agent/records/decide/end_mark.c agent/records/decide/end_mark.h \
	agent/saves/copy_job.c agent/saves/copy_job.h \
	agent/saves/copy_operations.c \
	agent/saves/copy_records.c agent/saves/copy_records.h \
	agent/saves/copy_save.c \
	agent/saves/copy_start.c \
	agent/saves/copy_sweep.c \
	agent/saves/copy_table.c \
	agent/saves/file_capture.c agent/saves/file_capture.h \
	agent/saves/file_changes.c agent/saves/file_changes.h \
	agent/saves/file_clone.c agent/saves/file_clone.h \
	agent/saves/file_index.c agent/saves/file_index.h \
	agent/saves/file_index_internal.h \
	agent/saves/file_receiver.c agent/saves/file_receiver.h \
	agent/saves/file_restore.c agent/saves/file_restore.h \
	agent/saves/file_spool.c agent/saves/file_spool.h \
	agent/saves/file_walk.c agent/saves/file_walk.h \
	agent/saves/file_watch.c agent/saves/file_watch.h \
	agent/saves/freeze.c agent/saves/freeze.h \
	agent/saves/index_pool.c \
	agent/saves/key_directories.c \
	agent/saves/save_client.c agent/saves/save_client.h \
	agent/saves/save_slots.c agent/saves/save_slots.h \
	agent/saves/saves.c agent/saves/saves.h \
	agent/saves/saves_internal.h \
	agent/saves/decide/copy_rules.c agent/saves/decide/copy_rules.h \
	agent/session/certificate.c agent/session/certificate.h \
	agent/session/home_cluster.c agent/session/home_cluster.h \
	agent/session/loop_thread.c agent/session/loop_thread.h \
	agent/session/renewer.c agent/session/renewer.h \
	agent/session/request_slot.c agent/session/request_slot.h \
	agent/session/session.c agent/session/session.h \
	agent/session/decide/reports.c agent/session/decide/reports.h \
	agent/sleep/cpu_meter.c agent/sleep/cpu_meter.h \
	agent/sleep/wakefulness.c agent/sleep/wakefulness.h \
	agent/sleep/eviction.c agent/sleep/eviction.h \
	agent/sleep/idle.c agent/sleep/idle.h \
	agent/sleep/decide/use_order.c agent/sleep/decide/use_order.h \
	agent/start/start_admission.c agent/start/start_admission.h \
	agent/start/starts.c agent/start/starts.h \
	agent/start/decide/start_queue.c agent/start/decide/start_queue.h \
	agent/status/status_socket.c agent/status/status_socket.h \
	agent/status/decide/local_status.c agent/status/decide/local_status.h \
	agent/usage/oom_watch.c agent/usage/oom_watch.h \
	agent/usage/process_watch.c agent/usage/process_watch.h \
	agent/usage/sampler.c agent/usage/sampler.h \
	agent/usage/usage.c agent/usage/usage.h \
	agent/usage/decide/process_sums.c agent/usage/decide/process_sums.h \
	agent/usage/decide/usage_metrics.c agent/usage/decide/usage_metrics.h \
	agent/usage/decide/usage_table.c agent/usage/decide/usage_table.h \
	agent/users/account.c agent/users/account.h \
	agent/users/uid_claims.c agent/users/uid_claims.h \
	agent/users/user_records.c agent/users/user_records.h \
	agent/users/decide/user_report.c agent/users/decide/user_report.h
# A health command starts as its child does.
agent_libagent_a_SOURCES += agent/helpers/warden/kernel/spawn.c agent/helpers/warden/kernel/process_tag.c agent/helpers/warden/kernel/notify_bind.c
# The agent reports the memory that the warden leaves to children, and the kills for lack of it.
agent_libagent_a_SOURCES += agent/helpers/warden/kernel/node_memory.c agent/helpers/warden/kernel/oom_kills.c
# So that a program need list only libagent.a among its dependencies.
EXTRA_agent_libagent_a_DEPENDENCIES = lib/pack/libpack.a
AGENT_LIBS = agent/libagent.a lib/pack/libpack.a $(HTTPD_LIBS) $(CLIENT_LIBS) $(SECCOMP_LIBS) $(ZSTD_LIBS) $(XXHASH_LIBS)
