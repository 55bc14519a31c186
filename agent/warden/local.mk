# brood-warden: libc alone. Static where that is possible: half the memory.
pkglibexec_PROGRAMS += brood-warden
brood_warden_SOURCES = $(WARDEN_SOURCES)
WARDEN_SOURCES = base/trace.c libbrood/notify.c libbrood/brood.h \
	agent/warden/armed.c agent/warden/armed.h \
	agent/warden/cgroup.c agent/warden/cgroup.h \
	agent/warden/fence.c agent/warden/fence.h \
	agent/warden/files.c agent/warden/files.h \
	agent/warden/guardian.c agent/warden/guardian.h \
	agent/warden/spawn.c agent/warden/spawn.h \
	agent/warden/lease_clock.c agent/warden/lease_clock.h \
	agent/warden/limits.c agent/warden/limits.h \
	agent/warden/link.c agent/warden/link.h \
	agent/warden/log.c agent/warden/log.h \
	agent/warden/loop.c agent/warden/loop.h \
	agent/warden/members.c agent/warden/members.h \
	agent/warden/memory.c agent/warden/memory.h \
	agent/warden/output.c agent/warden/output.h \
	agent/warden/process.c agent/warden/process.h \
	agent/warden/protocol.h \
	agent/warden/request.c agent/warden/request.h \
	agent/warden/start.c agent/warden/start.h \
	agent/warden/stop.c agent/warden/stop.h \
	agent/warden/table.c agent/warden/table.h \
	agent/warden/kernel_files.c agent/warden/kernel_files.h \
	agent/warden/warden.c \
	agent/warden/watchdog.c agent/warden/watchdog.h \
	agent/warden/worker.c agent/warden/worker.h
brood_warden_LDFLAGS = $(AM_LDFLAGS) $(STATIC_LDFLAGS)

include $(top_srcdir)/tests/unit/agent/warden/local.mk
