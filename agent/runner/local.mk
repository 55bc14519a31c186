# brood-runner: the parent of a program whose spec asks for more than an exec. GLib and protobuf-c alone.
pkglibexec_PROGRAMS += brood-runner
brood_runner_SOURCES = \
	agent/runner/descendants.c agent/runner/descendants.h \
	agent/runner/directories.c \
	agent/runner/execute.c \
	agent/runner/main.c \
	agent/runner/program.h \
	agent/runner/runner.c agent/runner/runner.h \
	agent/runner/sandbox.c \
	agent/runner/setting.c agent/runner/setting.h \
	agent/warden/kernel_files.c
brood_runner_LDADD = agent/libagent.a model/libmodel.a $(BASE_LIBS)
