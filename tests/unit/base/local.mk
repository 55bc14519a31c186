if HAVE_CHECK
check_PROGRAMS += tests/unit/base/test_trace
tests_unit_base_test_trace_SOURCES = tests/unit/base/test_trace.c
tests_unit_base_test_trace_LDADD = $(BASE_LIBS) $(CHECK_LIBS)
endif
