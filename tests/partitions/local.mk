# tests/partitions: real programs on machines of their own (network namespaces), whose wires, clocks and disks break.
# Run by tests/partitions/run, and by `make partitions`.
noinst_PROGRAMS += tests/partitions/forwarder tests/partitions/clock.so
tests_partitions_forwarder_SOURCES = tests/partitions/forwarder.c
tests_partitions_forwarder_CFLAGS = -std=gnu11 $(WARNING_FLAGS)
tests_partitions_forwarder_LDFLAGS =
# Never with sanitizers: it is loaded before them.
tests_partitions_clock_so_SOURCES = tests/partitions/clock.c
tests_partitions_clock_so_CFLAGS = -std=gnu11 -fPIC $(WARNING_FLAGS)
tests_partitions_clock_so_LDFLAGS = -shared

EXTRA_DIST += tests/partitions/run

.PHONY: partitions
partitions: all
	$(top_srcdir)/tests/partitions/run --build .
EXTRA_DIST += tests/partitions/proxies
