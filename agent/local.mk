# agent: what a node runs. decide/ is pure; the rest carries out what it says.
noinst_LIBRARIES += agent/libagent.a
agent_libagent_a_SOURCES = \
	agent/account.c agent/account.h \
	agent/agent.c agent/agent.h \
	agent/handoff.c \
	agent/agent_http.c agent/agent_http.h \
	agent/agent_internal.h \
	agent/warden_events.c \
	agent/channel.c agent/channel.h \
	agent/disk_thread.c agent/disk_thread.h \
	agent/effects.c \
	agent/exchange.c agent/exchange.h \
	agent/identity.c agent/identity.h \
	agent/start_diagnosis.c agent/start_diagnosis.h \
	agent/data_directory.c agent/data_directory.h \
	agent/launch.c agent/launch.h \
	agent/log.c agent/log.h \
	agent/loop_thread.c agent/loop_thread.h \
	agent/message_request.c agent/message_request.h \
	agent/port_owner.c agent/port_owner.h \
	agent/process_owner.c agent/process_owner.h \
	agent/record_file.c agent/record_file.h \
	agent/renewer.c agent/renewer.h \
	agent/runner_order.c agent/runner_order.h \
	agent/secret_files.c agent/secret_files.h \
	agent/session.c agent/session.h \
	agent/stop_signal.c agent/stop_signal.h \
	agent/store.c agent/store.h \
	agent/stuck.c agent/stuck.h \
	agent/waits.c agent/waits.h \
	agent/warden_link.c agent/warden_link.h \
	agent/artifacts/cache.c agent/artifacts/cache.h \
	agent/artifacts/install.c agent/artifacts/install.h \
	agent/artifacts/needs.c \
	agent/artifacts/tree.c agent/artifacts/tree.h \
	agent/checks/check_command.c agent/checks/check_command.h \
	agent/checks/check_order.c agent/checks/check_order.h \
	agent/checks/checks.c agent/checks/checks.h \
	agent/checks/listener.c agent/checks/listener.h \
	agent/checks/notify.c agent/checks/notify.h \
	agent/checks/probe.c agent/checks/probe.h \
	agent/decide/assignment_events.c agent/decide/assignment_events.h \
	agent/decide/channel_line.c agent/decide/channel_line.h \
	agent/decide/check_policy.c agent/decide/check_policy.h \
	agent/decide/end_mark.c agent/decide/end_mark.h \
	agent/decide/environment.c agent/decide/environment.h \
	agent/decide/exit_reason.c agent/decide/exit_reason.h \
	agent/decide/http_answer.c agent/decide/http_answer.h \
	agent/decide/last_words.c agent/decide/last_words.h \
	agent/decide/lease.c agent/decide/lease.h \
	agent/decide/log_line.c agent/decide/log_line.h \
	agent/decide/notify_message.c agent/decide/notify_message.h \
	agent/decide/pulse.c agent/decide/pulse.h \
	agent/decide/reports.c agent/decide/reports.h \
	agent/decide/restart_policy.c agent/decide/restart_policy.h \
	agent/decide/secret_mask.c agent/decide/secret_mask.h \
	agent/decide/start_failure.c agent/decide/start_failure.h \
	agent/decide/supervisor.c agent/decide/supervisor.h \
	agent/decide/supervisor_child.c agent/decide/supervisor_child.h \
	agent/decide/supervisor_handoff.c \
	agent/decide/supervisor_internal.h \
	agent/decide/supervisor_life.c agent/decide/supervisor_life.h \
	agent/decide/supervisor_armed.c \
	agent/decide/supervisor_questions.c \
	agent/decide/supervisor_runner.c \
	agent/logs/log_file.c agent/logs/log_file.h \
	agent/logs/log_reader.c agent/logs/log_reader.h \
	agent/logs/log_request.c agent/logs/log_request.h \
	agent/logs/log_writer.c agent/logs/log_writer.h \
	agent/logs/logs.c agent/logs/logs.h
# A health command starts as its child does.
agent_libagent_a_SOURCES += agent/warden/spawn.c
AGENT_LIBS = agent/libagent.a $(MODEL_LIBS) $(CLIENT_LIBS) $(MHD_LIBS)

include $(top_srcdir)/agent/unpack/local.mk
include $(top_srcdir)/agent/warden/local.mk
include $(top_srcdir)/agent/runner/local.mk
