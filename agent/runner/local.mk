# brood-runner: the parent of a program whose spec asks for more than an exec. GLib and protobuf-c alone.
pkglibexec_PROGRAMS += brood-runner
brood_runner_SOURCES = \
	agent/runner/state_marks.c agent/runner/state_marks.h \
	agent/runner/attached.c \
	agent/runner/descendants.c agent/runner/descendants.h \
	agent/runner/directories.c \
	agent/runner/directory_paths.c agent/runner/directory_paths.h \
	agent/runner/disk_usage.c agent/runner/disk_usage.h \
	agent/runner/limit_watch.c agent/runner/limit_watch.h \
	agent/runner/port_relay.c agent/runner/port_relay.h \
	agent/runner/private_network.c agent/runner/private_network.h \
	agent/runner/etc_files.c agent/runner/isolate.c \
	agent/runner/file_user.c agent/runner/file_user.h \
	agent/runner/execute.c \
	agent/runner/notify_relay.c \
	agent/runner/private_tmp.c \
	agent/runner/runner_main.c \
	agent/runner/runner.c agent/runner/runner.h \
	agent/runner/sandbox.c agent/runner/mount_calls.h \
	agent/runner/exec_context.c agent/runner/exec_context.h
brood_runner_LDADD = agent/libagent.a lib/model/libmodel.a lib/base/libbase.a $(RUNNER_LIBS)
