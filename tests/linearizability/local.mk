# tests/linearizability: real servers asked by many clients during faults, and a checker that looks for an order of what they were
# answered. Run by tests/linearizability/run; the checker's own unit tests by `make check`.
HISTORY_FILES = tests/linearizability/history.c tests/linearizability/history.h \
	tests/linearizability/name_model.c tests/linearizability/name_model.h \
	tests/linearizability/search.c tests/linearizability/search.h \
	tests/linearizability/window.c tests/linearizability/window.h

noinst_PROGRAMS += tests/linearizability/check_history
tests_linearizability_check_history_SOURCES = tests/linearizability/check_history.c $(HISTORY_FILES)
tests_linearizability_check_history_LDADD = $(GLIB_LIBS)

EXTRA_DIST += tests/linearizability/run

if HAVE_CHECK
check_PROGRAMS += tests/linearizability/test_checker
tests_linearizability_test_checker_SOURCES = tests/linearizability/test_checker.c $(HISTORY_FILES)
tests_linearizability_test_checker_LDADD = $(GLIB_LIBS) $(CHECK_LIBS)
endif
