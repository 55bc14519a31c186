# The warden's pure files.
if HAVE_CHECK
check_PROGRAMS += tests/unit/agent/warden/test_warden_parts
tests_unit_agent_warden_test_warden_parts_SOURCES = \
	tests/unit/agent/warden/test_warden_parts.c \
	agent/warden/lease_clock.c agent/warden/kernel/node_memory.c $(PROC_SOURCES) lib/base/log/log_format.c agent/warden/warden_log.c agent/warden/kernel/spawn.c agent/warden/kernel/process_tag.c agent/warden/request_check.c agent/warden/process_table.c
tests_unit_agent_warden_test_warden_parts_LDADD = $(CHECK_LIBS)

# Its stops, without processes.
check_PROGRAMS += tests/unit/agent/warden/test_warden_stops
tests_unit_agent_warden_test_warden_stops_SOURCES = \
	tests/unit/agent/warden/test_warden_stops.c \
	agent/warden/lease_clock.c lib/base/log/trace.c agent/warden/fence.c agent/warden/stop.c agent/warden/process_table.c
tests_unit_agent_warden_test_warden_stops_LDADD = $(CHECK_LIBS)

check_PROGRAMS += tests/unit/agent/warden/test_warden_link
tests_unit_agent_warden_test_warden_link_SOURCES = \
	tests/unit/agent/warden/test_warden_link.c lib/base/error.c agent/warden_link.c agent/warden/request_check.c
tests_unit_agent_warden_test_warden_link_LDADD = $(CHECK_LIBS) $(UV_LIBS) $(GLIB_LIBS)
endif
