# tests/unit/agent
if HAVE_CHECK
check_PROGRAMS += tests/unit/agent/test_agent
tests_unit_agent_test_agent_SOURCES = \
	tests/lib/busy_daemon.c tests/lib/busy_daemon.h \
	tests/lib/cases.c tests/lib/cases.h \
	tests/lib/ports.c tests/lib/ports.h \
	tests/lib/stepped_clock.c tests/lib/stepped_clock.h \
	tests/lib/lease_parameters.c tests/lib/lease_parameters.h \
	tests/unit/agent/checks/checks_rig.c tests/unit/agent/checks/checks_rig.h \
	tests/unit/agent/checks/test_check_command.c \
	tests/unit/agent/checks/test_check_policy.c \
	tests/unit/agent/checks/test_checks.c \
	tests/unit/agent/checks/test_http_response.c \
	tests/unit/agent/checks/test_notify_message.c \
	tests/unit/agent/isolation/test_isolation.c \
	tests/unit/agent/launch/test_environment.c \
	tests/unit/agent/launch/test_launch.c \
	tests/unit/agent/launch/test_start_diagnosis.c \
	tests/unit/agent/lease/test_lease.c \
	tests/unit/agent/lease/test_lease_holder.c \
	tests/unit/agent/lease/test_vouches.c \
	tests/unit/agent/lease/test_witness_packet.c \
	tests/unit/agent/leave/test_leave_state.c \
	tests/unit/agent/leave/test_stop_signal.c \
	tests/unit/agent/life/scenario.c tests/unit/agent/life/scenario.h \
	tests/unit/agent/life/test_assignment_events.c \
	tests/unit/agent/life/test_child_exit.c \
	tests/unit/agent/life/test_exit_reason.c \
	tests/unit/agent/life/test_handoff.c \
	tests/unit/agent/life/test_manager.c \
	tests/unit/agent/life/test_manager_adoption.c \
	tests/unit/agent/life/test_manager_assignments.c \
	tests/unit/agent/life/test_manager_checks.c \
	tests/unit/agent/life/test_manager_delay.c \
	tests/unit/agent/life/test_manager_life.c \
	tests/unit/agent/life/test_manager_walk.c \
	tests/unit/agent/local_data/test_tree.c \
	tests/unit/agent/logs/test_error_line.c \
	tests/unit/agent/logs/test_logs.c \
	tests/unit/agent/logs/test_secret_mask.c \
	tests/unit/agent/messages/test_channel.c \
	tests/unit/agent/messages/test_channel_line.c \
	tests/unit/agent/messages/test_state_writer.c \
	tests/unit/agent/messages/test_write_share.c \
	tests/unit/agent/processes/test_port_owner.c \
	tests/unit/agent/processes/test_process_owner.c \
	tests/unit/agent/records/test_store.c \
	tests/unit/agent/saves/test_copy_rules.c \
	tests/unit/agent/session/fake_server.c tests/unit/agent/session/fake_server.h \
	tests/unit/agent/session/test_reports.c \
	tests/unit/agent/session/test_session.c \
	tests/unit/agent/sleep/test_use_order.c \
	tests/unit/agent/start/test_start_queue.c \
	tests/unit/agent/status/test_local_status.c \
	tests/unit/agent/suites.h \
	tests/unit/agent/test_agent_http.c \
	tests/unit/agent/test_main.c \
	tests/unit/agent/unpack/test_image_tree.c agent/helpers/unpack/decide/image_tree.c \
	tests/unit/agent/usage/test_usage.c
tests_unit_agent_test_agent_CPPFLAGS = $(AM_CPPFLAGS) -DENDINGS=\"$(abs_top_srcdir)/tests/unit/agent/logs/endings.txt\" \
	-DWARDEN_PATH=\"$(abs_top_builddir)/brood-warden\"
EXTRA_tests_unit_agent_test_agent_DEPENDENCIES = brood-runner
tests_unit_agent_test_agent_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=job_pool_wait
tests_unit_agent_test_agent_LDADD = $(AGENT_LIBS) $(CHECK_LIBS)
endif
EXTRA_DIST += tests/unit/agent/logs/endings.txt

if HAVE_CHECK
check_PROGRAMS += tests/unit/agent/saves/test_files
tests_unit_agent_saves_test_files_SOURCES = \
	tests/lib/cases.c tests/lib/cases.h \
	tests/unit/agent/saves/files_rig.c tests/unit/agent/saves/files_rig.h \
	tests/unit/agent/saves/test_changes.c \
	tests/unit/agent/saves/test_hostile.c \
	tests/unit/agent/saves/test_versions.c
EXTRA_tests_unit_agent_saves_test_files_DEPENDENCIES = brood-unpack
tests_unit_agent_saves_test_files_CPPFLAGS = $(AM_CPPFLAGS) -DUNPACKER_PATH=\"$(abs_top_builddir)/brood-unpack\"
tests_unit_agent_saves_test_files_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=clock_gettime,--wrap=statx
tests_unit_agent_saves_test_files_LDADD = $(AGENT_LIBS) $(CHECK_LIBS)
endif
