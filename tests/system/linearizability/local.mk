# tests/system/linearizability: real servers asked by many clients during faults, and a checker that looks for an order of what they were
# answered. `make check` runs the checker's own unit tests.
HISTORY_FILES = tests/system/linearizability/history.c tests/system/linearizability/history.h \
	tests/system/linearizability/name_model.c tests/system/linearizability/name_model.h \
	tests/system/linearizability/search.c tests/system/linearizability/search.h \
	tests/system/linearizability/window.c tests/system/linearizability/window.h

test_helpers += tests/system/linearizability/check_history
tests_system_linearizability_check_history_SOURCES = tests/system/linearizability/check_history.c $(HISTORY_FILES)
tests_system_linearizability_check_history_LDADD = $(GLIB_LIBS)

if HAVE_CHECK
check_PROGRAMS += tests/system/linearizability/test_checker
tests_system_linearizability_test_checker_SOURCES = tests/system/linearizability/test_checker.c $(HISTORY_FILES)
tests_system_linearizability_test_checker_LDADD = $(GLIB_LIBS) $(CHECK_LIBS)
endif
