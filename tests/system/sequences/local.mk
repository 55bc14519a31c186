# tests/system/sequences: random sequences of user operations on a real cluster.
noinst_PROGRAMS += tests/system/sequences/recorder
tests_system_sequences_recorder_SOURCES = tests/system/sequences/recorder.c
# Without sanitizers, because children do not inherit their options.
tests_system_sequences_recorder_CFLAGS = -std=gnu11 $(WARNING_FLAGS)
tests_system_sequences_recorder_LDFLAGS =
