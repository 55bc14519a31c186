# brood-runner: the parent of a program whose spec asks for more than an exec. GLib and protobuf-c alone.
pkglibexec_PROGRAMS += brood-runner
brood_runner_SOURCES = \
	runner/state_marks.c runner/state_marks.h \
	runner/descendants.c runner/descendants.h \
	runner/directories.c \
	runner/execute.c \
	runner/notify_relay.c \
	runner/private_tmp.c \
	runner/runner_main.c \
	runner/program.h \
	runner/runner.c runner/runner.h \
	runner/sandbox.c \
	runner/exec_context.c runner/exec_context.h
brood_runner_LDADD = agent/libagent.a model/libmodel.a $(BASE_LIBS)
