# tests/system/partitions: real programs on machines of their own (network namespaces), whose wires, clocks and disks break.
# Run by tests/system/partitions/run, and by `make partitions`.
noinst_PROGRAMS += tests/system/partitions/forwarder tests/system/partitions/clock.so
tests_system_partitions_forwarder_SOURCES = tests/system/partitions/forwarder.c
tests_system_partitions_forwarder_CFLAGS = -std=gnu11 $(WARNING_FLAGS)
tests_system_partitions_forwarder_LDFLAGS =
# Never with sanitizers: it is loaded before them.
tests_system_partitions_clock_so_SOURCES = tests/system/partitions/clock.c
tests_system_partitions_clock_so_CFLAGS = -std=gnu11 -fPIC $(WARNING_FLAGS)
tests_system_partitions_clock_so_LDFLAGS = -shared

noinst_PROGRAMS += tests/system/partitions/lease_holders
tests_system_partitions_lease_holders_SOURCES = tests/system/partitions/lease_holders.c
tests_system_partitions_lease_holders_LDADD = $(AGENT_LIBS)
EXTRA_DIST += tests/system/partitions/run

.PHONY: partitions
partitions: all
	$(top_srcdir)/tests/system/partitions/run --build .
EXTRA_DIST += tests/system/partitions/alerts tests/system/partitions/proxies tests/system/partitions/planned_stops \
	tests/system/partitions/floating_ip tests/system/partitions/database tests/system/partitions/every_second
