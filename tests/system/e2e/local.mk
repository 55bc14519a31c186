# tests/system/e2e: real programs, real processes, kill -9.
test_helpers += tests/system/e2e/witness
tests_system_e2e_witness_SOURCES = tests/system/e2e/witness.c
# Never with sanitizers: hundreds of it run at once, and it gets no environment of theirs.
tests_system_e2e_witness_CFLAGS = -std=gnu23 $(WARNING_FLAGS)
tests_system_e2e_witness_LDFLAGS =

test_helpers += tests/system/e2e/counter
tests_system_e2e_counter_SOURCES = tests/system/e2e/counter.c
tests_system_e2e_counter_CFLAGS = $(tests_system_e2e_witness_CFLAGS)
tests_system_e2e_counter_LDFLAGS =

test_helpers += tests/system/e2e/web_worker
tests_system_e2e_web_worker_SOURCES = tests/system/e2e/web_worker.c
tests_system_e2e_web_worker_CFLAGS = $(tests_system_e2e_witness_CFLAGS) -pthread
tests_system_e2e_web_worker_LDFLAGS =

# The programs of the conformance suite. They are sanitized with the library.
test_helpers += tests/system/e2e/libraries/worker tests/system/e2e/libraries/bank
tests_system_e2e_libraries_worker_SOURCES = tests/system/e2e/libraries/worker.c
tests_system_e2e_libraries_worker_LDADD = $(LIBBROOD_LIBS) $(CJSON_LIBS)
tests_system_e2e_libraries_bank_SOURCES = tests/system/e2e/libraries/bank.c
tests_system_e2e_libraries_bank_LDADD = $(LIBBROOD_LIBS) $(CJSON_LIBS)
EXTRA_DIST += tests/system/e2e/libraries/worker.js tests/system/e2e/libraries/runtimes
