# brood-warden: libc alone. Static where that is possible: half the memory.
pkglibexec_PROGRAMS += brood-warden
brood_warden_SOURCES = $(WARDEN_SOURCES)
WARDEN_SOURCES = $(PROC_SOURCES) lib/base/log/log_format.c lib/base/log/trace.c lib/libbrood/notify.c lib/libbrood/brood.h \
	agent/helpers/warden/channel_socket.c agent/helpers/warden/channel_socket.h \
	agent/helpers/warden/dispatch.c agent/helpers/warden/dispatch.h \
	agent/helpers/warden/fence.c agent/helpers/warden/fence.h \
	agent/helpers/warden/files.c agent/helpers/warden/files.h \
	agent/helpers/warden/freezes.c agent/helpers/warden/freezes.h \
	agent/helpers/warden/guardian.c agent/helpers/warden/guardian.h \
	agent/helpers/warden/lease_clock.c agent/helpers/warden/lease_clock.h \
	agent/helpers/warden/link.c agent/helpers/warden/link.h \
	agent/helpers/warden/loop.c agent/helpers/warden/loop.h \
	agent/helpers/warden/output_drain.c agent/helpers/warden/output_drain.h \
	agent/helpers/warden/process.c agent/helpers/warden/process.h \
	agent/helpers/warden/process_table.c agent/helpers/warden/process_table.h \
	agent/helpers/warden/protocol.h \
	agent/helpers/warden/reload.c agent/helpers/warden/reload.h \
	agent/helpers/warden/request_check.c agent/helpers/warden/request_check.h \
	agent/helpers/warden/start.c agent/helpers/warden/start.h \
	agent/helpers/warden/stop.c agent/helpers/warden/stop.h \
	agent/helpers/warden/warden.c \
	agent/helpers/warden/warden_log.c agent/helpers/warden/warden_log.h \
	agent/helpers/warden/watchdog.c agent/helpers/warden/watchdog.h \
	agent/helpers/warden/agent_process.c agent/helpers/warden/agent_process.h \
	agent/helpers/warden/kernel/cgroup.c agent/helpers/warden/kernel/cgroup.h \
	agent/helpers/warden/kernel/escaped.c agent/helpers/warden/kernel/escaped.h \
	agent/helpers/warden/kernel/freezer.c agent/helpers/warden/kernel/freezer.h \
	agent/helpers/warden/kernel/limits.c agent/helpers/warden/kernel/limits.h \
	agent/helpers/warden/kernel/members.c agent/helpers/warden/kernel/members.h \
	agent/helpers/warden/kernel/memory_lock.c agent/helpers/warden/kernel/memory_lock.h \
	agent/helpers/warden/kernel/node_memory.c agent/helpers/warden/kernel/node_memory.h \
	agent/helpers/warden/kernel/notify_bind.c agent/helpers/warden/kernel/notify_bind.h \
	agent/helpers/warden/kernel/oom_kills.c agent/helpers/warden/kernel/oom_kills.h \
	agent/helpers/warden/kernel/process_tag.c agent/helpers/warden/kernel/process_tag.h \
	agent/helpers/warden/kernel/spawn.c agent/helpers/warden/kernel/spawn.h
brood_warden_LDFLAGS = $(AM_LDFLAGS) $(STATIC_LDFLAGS)
