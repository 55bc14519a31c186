# tests/unit/agent/runner
if HAVE_CHECK
check_PROGRAMS += tests/unit/agent/runner/test_private_tmp
tests_unit_agent_runner_test_private_tmp_SOURCES = \
	tests/unit/agent/runner/test_private_tmp.c \
	agent/helpers/runner/exec_context.c agent/helpers/runner/private_tmp.c
tests_unit_agent_runner_test_private_tmp_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=flock
tests_unit_agent_runner_test_private_tmp_LDADD = $(brood_runner_LDADD) $(CHECK_LIBS)
endif
