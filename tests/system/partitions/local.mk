# tests/system/partitions: real programs on machines of their own (network namespaces), whose wires, clocks and disks break.
test_helpers += tests/system/partitions/forwarder tests/system/partitions/clock.so
tests_system_partitions_forwarder_SOURCES = tests/system/partitions/forwarder.c
tests_system_partitions_forwarder_CFLAGS = -std=gnu23 $(WARNING_FLAGS)
tests_system_partitions_forwarder_LDFLAGS =
# Never with sanitizers: it is loaded before them.
tests_system_partitions_clock_so_SOURCES = tests/system/partitions/clock.c
tests_system_partitions_clock_so_CFLAGS = -std=gnu23 -fPIC $(WARNING_FLAGS)
tests_system_partitions_clock_so_LDFLAGS = -shared

test_helpers += tests/system/partitions/lease_holders
tests_system_partitions_lease_holders_SOURCES = tests/system/partitions/lease_holders.c
tests_system_partitions_lease_holders_LDADD = $(AGENT_LIBS)
