# tests/system/torture: three real servers under 64 writers, killed, stopped, without room, with failing disks.
test_helpers += tests/system/torture/failing_disk.so
tests_system_torture_failing_disk_so_SOURCES = tests/system/torture/failing_disk.c
# Preloaded into a program that has its sanitizers already.
# It replaces functions by their names, which large-file support would change on a 32-bit system.
tests_system_torture_failing_disk_so_CFLAGS = -std=gnu23 $(WARNING_FLAGS) -fPIC -U_FILE_OFFSET_BITS
tests_system_torture_failing_disk_so_LDFLAGS = -shared
