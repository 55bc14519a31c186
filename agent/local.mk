# agent: what a node runs. decide/ is pure; the rest carries out what it says.
noinst_LIBRARIES += agent/libagent.a
agent_libagent_a_SOURCES = \
	agent/agent.c agent/agent.h \
	agent/agent_http.c agent/agent_http.h \
	agent/agent_internal.h \
	agent/child_directories.c agent/child_directories.h \
	agent/data_watch.c agent/data_watch.h \
	agent/exposure/exposure.c agent/exposure/exposure.h \
	agent/exposure/listener_store.c agent/exposure/listener_store.h \
	agent/exposure/port_filter.c agent/exposure/port_filter.h \
	agent/exposure/relay_host.c agent/exposure/relay_host.h \
	agent/child_records.c \
	agent/child_reports.c \
	agent/effects.c \
	agent/saves.c agent/saves.h \
	agent/starts.c agent/starts.h \
	agent/start/worker_libraries.c agent/start/worker_libraries.h \
	agent/eviction.c agent/eviction.h \
	agent/freeze.c agent/freeze.h \
	agent/idle.c \
	agent/leave.c \
	agent/loop_thread.c agent/loop_thread.h \
	agent/process_owner.c agent/process_owner.h \
	agent/reload_check.c \
	agent/status_socket.c agent/status_socket.h \
	agent/stop_signal.c agent/stop_signal.h \
	agent/warden_events.c \
	agent/warden_link.c agent/warden_link.h \
	agent/artifacts/cache.c agent/artifacts/cache.h \
	agent/artifacts/install.c agent/artifacts/install.h \
	agent/artifacts/artifact_refs.c agent/artifacts/artifact_refs.h \
	agent/artifacts/tree.c agent/artifacts/tree.h \
	agent/checks/check_command.c agent/checks/check_command.h \
	agent/checks/checks.c agent/checks/checks.h \
	agent/checks/port_listener.c agent/checks/port_listener.h \
	agent/checks/notify_socket.c agent/checks/notify_socket.h \
	agent/checks/probe.c agent/checks/probe.h \
	agent/copies/copy_job.c agent/copies/copy_job.h \
	agent/copies/copy_operations.c \
	agent/copies/copy_records.c agent/copies/copy_records.h \
	agent/copies/copy_save.c \
	agent/copies/copy_start.c \
	agent/copies/copy_sweep.c \
	agent/copies/copy_table.c agent/copies/saves_internal.h \
	agent/copies/key_directories.c \
	agent/copies/save_client.c agent/copies/save_client.h \
	agent/exec/exec_process.c agent/exec/exec_process.h \
	agent/exec/exec_session.c agent/exec/exec_session.h \
	agent/files/file_capture.c agent/files/file_capture.h \
	agent/files/file_changes.c agent/files/file_changes.h \
	agent/files/file_index.c agent/files/file_index.h agent/files/file_index_internal.h \
	agent/files/file_restore.c agent/files/file_restore.h \
	agent/files/file_spool.c agent/files/file_spool.h \
	agent/files/file_walk.c agent/files/file_walk.h \
	agent/decide/assignment_events.c agent/decide/assignment_events.h \
	agent/decide/check_policy.c agent/decide/check_policy.h \
	agent/decide/copy_rules.c agent/decide/copy_rules.h \
	agent/decide/environment.c agent/decide/environment.h \
	agent/decide/exit_reason.c agent/decide/exit_reason.h \
	agent/decide/error_line.c agent/decide/error_line.h \
	agent/decide/lease.c agent/decide/lease.h \
	agent/decide/local_status.c agent/decide/local_status.h \
	agent/decide/port_pool.c agent/decide/port_pool.h \
	agent/decide/reports.c agent/decide/reports.h \
	agent/decide/quota.c agent/decide/quota.h \
	agent/decide/child_exit.c agent/decide/child_exit.h \
	agent/decide/secret_mask.c agent/decide/secret_mask.h \
	agent/decide/state_writer.c agent/decide/state_writer.h \
	agent/decide/open_calls.c agent/decide/open_calls.h agent/decide/outbox.c agent/decide/outbox.h \
	agent/decide/line_changes.c agent/decide/line_changes.h \
	agent/decide/start_failure.c agent/decide/start_failure.h \
	agent/decide/formats/channel_line.c agent/decide/formats/channel_line.h \
	agent/decide/formats/end_mark.c agent/decide/formats/end_mark.h \
	agent/decide/formats/http_response.c agent/decide/formats/http_response.h \
	agent/decide/formats/log_line.c agent/decide/formats/log_line.h \
	agent/decide/formats/notify_message.c agent/decide/formats/notify_message.h \
	agent/decide/manager/manager.c agent/decide/manager/manager.h \
	agent/decide/manager/manager_assignments.c \
	agent/decide/manager/manager_child.c agent/decide/manager/manager_child.h \
	agent/decide/manager/manager_decisions.c \
	agent/decide/manager/manager_effects.c \
	agent/decide/manager/manager_conflict.c agent/decide/manager/manager_sleep.c \
	agent/decide/manager/manager_stop.c \
	agent/decide/manager/manager_order.c \
	agent/decide/manager/manager_internal.h \
	agent/decide/manager/manager_life.c agent/decide/manager/manager_life.h \
	agent/decide/manager/manager_processes.c \
	agent/decide/manager/manager_reload.c \
	agent/decide/manager/manager_transition.c \
	agent/decide/usage/process_sums.c agent/decide/usage/process_sums.h \
	agent/decide/usage/usage_metrics.c agent/decide/usage/usage_metrics.h \
	agent/decide/usage/usage_table.c agent/decide/usage/usage_table.h \
	agent/logs/log_file.c agent/logs/log_file.h \
	agent/logs/log_journal.c agent/logs/log_journal.h \
	agent/logs/log_reader.c agent/logs/log_reader.h \
	agent/logs/log_request.c agent/logs/log_request.h \
	agent/logs/log_writer.c agent/logs/log_writer.h \
	agent/logs/logs.c agent/logs/logs.h \
	agent/messages/channel.c agent/messages/channel.h \
	agent/messages/handoff.c agent/messages/handoff.h \
	agent/messages/outbound.c agent/messages/outbound.h \
	agent/messages/child_call.c agent/messages/child_call.h agent/messages/outbox_sender.c agent/messages/outbox_sender.h \
	agent/messages/states.c agent/messages/states.h \
	agent/messages/server_link.c agent/messages/server_link.h \
	agent/session/request_slot.c agent/session/request_slot.h \
	agent/session/lease_holder.c agent/session/lease_holder.h \
	agent/session/witness_socket.c agent/session/witness_socket.h \
	agent/decide/user_report.c agent/decide/user_report.h \
	agent/decide/vouch_log.c agent/decide/vouch_log.h \
	agent/decide/use_order.c agent/decide/use_order.h \
	agent/decide/vouches.c agent/decide/vouches.h \
	agent/decide/output_meter.c agent/decide/output_meter.h \
	agent/decide/packet_filter.c agent/decide/packet_filter.h \
	agent/decide/formats/resolv_conf.c agent/decide/formats/resolv_conf.h \
	agent/decide/formats/gateway_program.h \
	agent/decide/formats/runner_program.h \
	agent/decide/formats/witness_packet.c agent/decide/formats/witness_packet.h \
	agent/isolation/exceeded_limits.c agent/isolation/exceeded_limits.h \
	agent/isolation/node_isolation.c agent/isolation/node_isolation.h \
	agent/isolation/own_addresses.c agent/isolation/own_addresses.h \
	agent/isolation/syscall_filter.c agent/isolation/syscall_filter.h \
	agent/session/certificate.c agent/session/certificate.h \
	agent/session/renewer.c agent/session/renewer.h \
	agent/session/session.c agent/session/session.h \
	agent/session/waits.c agent/session/waits.h \
	agent/start/account.c agent/start/account.h \
	agent/start/uid_claims.c agent/start/uid_claims.h \
	agent/start/user_records.c agent/start/user_records.h \
	agent/start/api_files.c agent/start/api_files.h \
	agent/start/cleanups.c agent/start/cleanups.h \
	agent/start/launch.c agent/start/launch.h \
	agent/start/notify_path.c agent/start/notify_path.h \
	agent/start/owner_change.c agent/start/owner_change.h \
	agent/start/port_owner.c agent/start/port_owner.h \
	agent/start/command_launch.c agent/start/command_launch.h \
	agent/start/command_spawn.c agent/start/command_spawn.h \
	agent/start/runner_request.c agent/start/runner_request.h \
	agent/store/agent_identity.c agent/store/agent_identity.h \
	agent/store/record_file.c agent/store/record_file.h \
	agent/store/secret_files.c agent/store/secret_files.h \
	agent/store/store.c agent/store/store.h \
	agent/usage/process_watch.c agent/usage/process_watch.h \
	agent/usage/sampler.c agent/usage/sampler.h \
	agent/usage/usage.c agent/usage/usage.h
# A health command starts as its child does.
agent_libagent_a_SOURCES += agent/warden/kernel/spawn.c agent/warden/kernel/process_tag.c agent/warden/kernel/notify_bind.c
# The agent reports the memory that the warden leaves to children.
agent_libagent_a_SOURCES += agent/warden/kernel/node_memory.c
# So that a program need list only libagent.a among its dependencies.
EXTRA_agent_libagent_a_DEPENDENCIES = lib/pack/libpack.a
AGENT_LIBS = agent/libagent.a lib/pack/libpack.a $(HTTPD_LIBS) $(CLIENT_LIBS) $(SECCOMP_LIBS) $(ZSTD_LIBS) $(XXHASH_LIBS)

# The libraries for workers, as the elements of C arrays.
embedded_libraries = agent/start/python_library.inc agent/start/javascript_library.inc
BUILT_SOURCES += $(embedded_libraries)
CLEANFILES += $(embedded_libraries)
agent/start/python_library.inc: lib/python/brood/__init__.py
agent/start/javascript_library.inc: lib/javascript/brood/index.js
$(embedded_libraries):
	$(AM_V_GEN)$(MKDIR_P) $(@D) && od -An -v -tu1 $^ >$@.bytes && sed 's/[0-9][0-9]*/&,/g' $@.bytes >$@.new && rm $@.bytes && mv $@.new $@
