# tests/unit/libbrood
if HAVE_CHECK
check_PROGRAMS += tests/unit/libbrood/test_libbrood
tests_unit_libbrood_test_libbrood_SOURCES = tests/unit/libbrood/test_libbrood.c
tests_unit_libbrood_test_libbrood_LDADD = $(LIBBROOD_LIBS) $(CHECK_LIBS)
endif
