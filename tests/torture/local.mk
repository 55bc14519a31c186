# tests/torture: three real servers under 64 writers, killed, stopped, without room, with failing disks. Run by tests/torture/run.
noinst_PROGRAMS += tests/torture/failing_disk.so
tests_torture_failing_disk_so_SOURCES = tests/torture/failing_disk.c
# Preloaded into a program that has its sanitizers already.
tests_torture_failing_disk_so_CFLAGS = -std=gnu11 $(WARNING_FLAGS) -fPIC
tests_torture_failing_disk_so_LDFLAGS = -shared
EXTRA_DIST += tests/torture/run

.PHONY: torture
torture: all
	$(top_srcdir)/tests/torture/run --build .
