# brood-runner: the parent of a program whose spec asks for more than an exec. GLib and protobuf-c alone.
pkglibexec_PROGRAMS += brood-runner
brood_runner_SOURCES = \
	agent/helpers/runner/state_marks.c agent/helpers/runner/state_marks.h \
	agent/helpers/runner/attached.c \
	agent/helpers/runner/descendants.c agent/helpers/runner/descendants.h \
	agent/helpers/runner/directories.c \
	agent/helpers/runner/directory_paths.c agent/helpers/runner/directory_paths.h \
	agent/helpers/runner/child_processes.c agent/helpers/runner/child_processes.h \
	agent/helpers/runner/disk_limit.c agent/helpers/runner/disk_limit.h \
	agent/helpers/runner/disk_quota.c agent/helpers/runner/disk_quota.h \
	agent/helpers/runner/disk_usage.c agent/helpers/runner/disk_usage.h \
	agent/helpers/runner/limit_watch.c agent/helpers/runner/limit_watch.h \
	agent/helpers/runner/port_relay.c agent/helpers/runner/port_relay.h \
	agent/helpers/runner/private_network.c agent/helpers/runner/private_network.h \
	agent/helpers/runner/etc_files.c agent/helpers/runner/isolate.c \
	agent/helpers/runner/file_user.c agent/helpers/runner/file_user.h \
	agent/helpers/runner/execute.c \
	agent/helpers/runner/image_root.c \
	agent/helpers/runner/notify_relay.c \
	agent/helpers/runner/private_tmp.c \
	agent/helpers/runner/runner_main.c \
	agent/helpers/runner/runner.c agent/helpers/runner/runner.h \
	agent/helpers/runner/sandbox.c agent/helpers/runner/isolated_root.c \
	agent/helpers/runner/denied_calls.c agent/helpers/runner/denied_calls.h \
	agent/helpers/runner/exec_context.c agent/helpers/runner/exec_context.h
# A static GLib names libraries that the runner does not use, and each would be loaded for every start.
brood_runner_LDFLAGS = $(AM_LDFLAGS) -Wl,--as-needed
brood_runner_LDADD = agent/libagent.a lib/model/libmodel.a lib/base/libbase.a $(RUNNER_LIBS)
