# The warden's pure files.
if HAVE_CHECK
check_PROGRAMS += tests/unit/agent/warden/test_warden_parts
tests_unit_agent_warden_test_warden_parts_SOURCES = \
	tests/unit/agent/warden/test_warden_parts.c \
	agent/warden/lease_clock.c agent/warden/kernel_files.c agent/warden/log.c agent/warden/spawn.c agent/warden/request.c agent/warden/table.c
tests_unit_agent_warden_test_warden_parts_LDADD = $(CHECK_LIBS)

# Its stops, without processes.
check_PROGRAMS += tests/unit/agent/warden/test_warden_stops
tests_unit_agent_warden_test_warden_stops_SOURCES = \
	tests/unit/agent/warden/test_warden_stops.c \
	agent/warden/lease_clock.c base/trace.c agent/warden/fence.c agent/warden/stop.c agent/warden/table.c
tests_unit_agent_warden_test_warden_stops_LDADD = $(CHECK_LIBS)

check_PROGRAMS += tests/unit/agent/warden/test_warden_link
tests_unit_agent_warden_test_warden_link_SOURCES = \
	tests/unit/agent/warden/test_warden_link.c agent/warden_link.c agent/warden/request.c
tests_unit_agent_warden_test_warden_link_LDADD = $(CHECK_LIBS) $(UV_LIBS) $(GLIB_LIBS)
endif
