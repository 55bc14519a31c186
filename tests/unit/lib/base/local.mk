# base. It links the model only because the tests of message.c need a schema.
if HAVE_CHECK
check_PROGRAMS += tests/unit/lib/base/test_base
tests_unit_lib_base_test_base_SOURCES = \
	tests/unit/lib/base/suites.h \
	tests/unit/lib/base/test_address.c \
	tests/unit/lib/base/test_background.c \
	tests/unit/lib/base/test_deadline.c \
	tests/unit/lib/base/test_error.c \
	tests/unit/lib/base/test_folder.c \
	tests/unit/lib/base/test_hash.c \
	tests/unit/lib/base/test_heap_trim.c \
	tests/unit/lib/base/test_little_endian.c \
	tests/unit/lib/base/test_main.c \
	tests/unit/lib/base/test_message.c \
	tests/unit/lib/base/test_new_file.c \
	tests/unit/lib/base/test_ownership.c \
	tests/unit/lib/base/test_replaced_code.c \
	tests/unit/lib/base/test_shared_string.c
tests_unit_lib_base_test_base_LDADD = $(MODEL_LIBS) $(UV_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/lib/base/test_log
tests_unit_lib_base_test_log_SOURCES = tests/unit/lib/base/test_log.c
tests_unit_lib_base_test_log_LDADD = $(BASE_LIBS) $(CHECK_LIBS)

check_PROGRAMS += tests/unit/lib/base/test_trace
tests_unit_lib_base_test_trace_SOURCES = tests/unit/lib/base/test_trace.c
tests_unit_lib_base_test_trace_LDADD = $(BASE_LIBS) $(CHECK_LIBS)
endif
