# tests/unit/lib/libbrood
if HAVE_CHECK
check_PROGRAMS += tests/unit/lib/libbrood/test_libbrood
tests_unit_lib_libbrood_test_libbrood_SOURCES = tests/unit/lib/libbrood/test_libbrood.c
tests_unit_lib_libbrood_test_libbrood_LDADD = $(LIBBROOD_LIBS) $(CHECK_LIBS)
endif
