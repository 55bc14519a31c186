# The warden's pure files.
if HAVE_CHECK
check_PROGRAMS += tests/unit/warden/test_warden_parts
tests_unit_warden_test_warden_parts_SOURCES = \
	tests/unit/warden/test_warden_parts.c \
	warden/lease_clock.c warden/kernel/kernel_files.c warden/kernel/node_memory.c warden/kernel/own_cgroup.c base/log/log_format.c warden/warden_log.c warden/kernel/spawn.c warden/request_check.c warden/process_table.c
tests_unit_warden_test_warden_parts_LDADD = $(CHECK_LIBS)

# Its stops, without processes.
check_PROGRAMS += tests/unit/warden/test_warden_stops
tests_unit_warden_test_warden_stops_SOURCES = \
	tests/unit/warden/test_warden_stops.c \
	warden/lease_clock.c base/log/trace.c warden/fence.c warden/stop.c warden/process_table.c
tests_unit_warden_test_warden_stops_LDADD = $(CHECK_LIBS)

check_PROGRAMS += tests/unit/warden/test_warden_link
tests_unit_warden_test_warden_link_SOURCES = \
	tests/unit/warden/test_warden_link.c base/error.c agent/warden_link.c warden/request_check.c
tests_unit_warden_test_warden_link_LDADD = $(CHECK_LIBS) $(UV_LIBS) $(GLIB_LIBS)
endif
