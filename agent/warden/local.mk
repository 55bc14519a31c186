# brood-warden: libc alone. Static where that is possible: half the memory.
pkglibexec_PROGRAMS += brood-warden
brood_warden_SOURCES = $(WARDEN_SOURCES)
WARDEN_SOURCES = $(PROC_SOURCES) lib/base/log/log_format.c lib/base/log/trace.c lib/libbrood/notify.c lib/libbrood/brood.h \
	agent/warden/channel_socket.c agent/warden/channel_socket.h \
	agent/warden/dispatch.c agent/warden/dispatch.h \
	agent/warden/fence.c agent/warden/fence.h \
	agent/warden/files.c agent/warden/files.h \
	agent/warden/freezes.c agent/warden/freezes.h \
	agent/warden/guardian.c agent/warden/guardian.h \
	agent/warden/lease_clock.c agent/warden/lease_clock.h \
	agent/warden/link.c agent/warden/link.h \
	agent/warden/loop.c agent/warden/loop.h \
	agent/warden/output_drain.c agent/warden/output_drain.h \
	agent/warden/process.c agent/warden/process.h \
	agent/warden/process_table.c agent/warden/process_table.h \
	agent/warden/protocol.h \
	agent/warden/reload.c agent/warden/reload.h \
	agent/warden/request_check.c agent/warden/request_check.h \
	agent/warden/start.c agent/warden/start.h \
	agent/warden/stop.c agent/warden/stop.h \
	agent/warden/warden.c \
	agent/warden/warden_log.c agent/warden/warden_log.h \
	agent/warden/watchdog.c agent/warden/watchdog.h \
	agent/warden/agent_process.c agent/warden/agent_process.h \
	agent/warden/kernel/cgroup.c agent/warden/kernel/cgroup.h \
	agent/warden/kernel/escaped.c agent/warden/kernel/escaped.h \
	agent/warden/kernel/freezer.c agent/warden/kernel/freezer.h \
	agent/warden/kernel/limits.c agent/warden/kernel/limits.h \
	agent/warden/kernel/members.c agent/warden/kernel/members.h \
	agent/warden/kernel/memory_lock.c agent/warden/kernel/memory_lock.h \
	agent/warden/kernel/node_memory.c agent/warden/kernel/node_memory.h \
	agent/warden/kernel/notify_bind.c agent/warden/kernel/notify_bind.h \
	agent/warden/kernel/process_tag.c agent/warden/kernel/process_tag.h \
	agent/warden/kernel/spawn.c agent/warden/kernel/spawn.h
brood_warden_LDFLAGS = $(AM_LDFLAGS) $(STATIC_LDFLAGS)
