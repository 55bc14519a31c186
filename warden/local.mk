# brood-warden: libc alone. Static where that is possible: half the memory.
pkglibexec_PROGRAMS += brood-warden
brood_warden_SOURCES = $(WARDEN_SOURCES)
WARDEN_SOURCES = base/log/log_format.c base/log/trace.c libbrood/notify.c libbrood/brood.h \
	warden/dispatch.c warden/dispatch.h \
	warden/fence.c warden/fence.h \
	warden/files.c warden/files.h \
	warden/guardian.c warden/guardian.h \
	warden/lease_clock.c warden/lease_clock.h \
	warden/link.c warden/link.h \
	warden/loop.c warden/loop.h \
	warden/output_drain.c warden/output_drain.h \
	warden/process.c warden/process.h \
	warden/process_table.c warden/process_table.h \
	warden/protocol.h \
	warden/reload.c warden/reload.h \
	warden/request_check.c warden/request_check.h \
	warden/start.c warden/start.h \
	warden/stop.c warden/stop.h \
	warden/warden.c \
	warden/warden_log.c warden/warden_log.h \
	warden/watchdog.c warden/watchdog.h \
	warden/worker.c warden/worker.h \
	warden/kernel/cgroup.c warden/kernel/cgroup.h \
	warden/kernel/kernel_files.c warden/kernel/kernel_files.h \
	warden/kernel/limits.c warden/kernel/limits.h \
	warden/kernel/members.c warden/kernel/members.h \
	warden/kernel/memory_lock.c warden/kernel/memory_lock.h \
	warden/kernel/node_memory.c warden/kernel/node_memory.h \
	warden/kernel/own_cgroup.c warden/kernel/own_cgroup.h \
	warden/kernel/spawn.c warden/kernel/spawn.h
brood_warden_LDFLAGS = $(AM_LDFLAGS) $(STATIC_LDFLAGS)
