# The warden's pure files.
if HAVE_CHECK
check_PROGRAMS += tests/unit/agent/warden/test_warden_parts
tests_unit_agent_warden_test_warden_parts_SOURCES = \
	tests/unit/agent/warden/test_warden_parts.c \
	agent/helpers/warden/lease_clock.c agent/helpers/warden/kernel/node_memory.c $(PROC_SOURCES) lib/base/log/log_format.c agent/helpers/warden/warden_log.c agent/helpers/warden/kernel/spawn.c agent/helpers/warden/kernel/process_tag.c agent/helpers/warden/request_check.c agent/helpers/warden/process_table.c
tests_unit_agent_warden_test_warden_parts_LDADD = $(CHECK_LIBS)

# Its stops, without processes.
check_PROGRAMS += tests/unit/agent/warden/test_warden_stops
tests_unit_agent_warden_test_warden_stops_SOURCES = \
	tests/unit/agent/warden/test_warden_stops.c \
	agent/helpers/warden/lease_clock.c lib/base/log/trace.c agent/helpers/warden/fence.c agent/helpers/warden/stop.c agent/helpers/warden/process_table.c
tests_unit_agent_warden_test_warden_stops_LDADD = $(CHECK_LIBS)

check_PROGRAMS += tests/unit/agent/warden/test_warden_link
tests_unit_agent_warden_test_warden_link_SOURCES = \
	tests/unit/agent/warden/test_warden_link.c lib/base/error.c agent/processes/warden_link.c agent/helpers/warden/request_check.c
tests_unit_agent_warden_test_warden_link_LDADD = $(CHECK_LIBS) $(UV_LIBS) $(GLIB_LIBS)
endif
