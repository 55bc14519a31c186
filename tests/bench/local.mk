# tests/bench: figures, one `name value unit` a line, beside the limit and the peers of the same run.
test_helpers += tests/bench/fixed tests/bench/writers
tests_bench_writers_SOURCES = tests/bench/writers.c
test_helpers += tests/bench/records
tests_bench_records_SOURCES = tests/bench/records.c
tests_bench_records_LDADD = $(AGENT_LIBS)
test_helpers += tests/bench/spawns
tests_bench_spawns_SOURCES = tests/bench/spawns.c
test_helpers += tests/bench/counter
tests_bench_counter_SOURCES = tests/bench/counter.c
tests_bench_counter_LDADD = $(LIBBROOD_LIBS)
tests_bench_fixed_SOURCES = tests/bench/fixed.c
tests_bench_fixed_LDADD = $(MHD_LIBS) $(UV_LIBS)
if HAVE_CHECK
test_helpers += tests/bench/sleepers
tests_bench_sleepers_SOURCES = tests/bench/sleepers.c tests/unit/raft_fsm/build.c
tests_bench_sleepers_LDADD = $(RAFT_FSM_LIBS) $(CHECK_LIBS)
test_helpers += tests/bench/holds
tests_bench_holds_SOURCES = tests/bench/holds.c tests/bench/holds_rig.c tests/bench/holds_rig.h \
	tests/bench/holds_rollouts.c tests/unit/raft_fsm/build.c
tests_bench_holds_LDADD = $(CONTROLPLANE_LIBS) $(CHECK_LIBS)
endif
EXTRA_DIST += tests/bench/run tests/bench/targets tests/bench/put.lua tests/bench/state.lua tests/bench/etcd-put.lua \
	tests/bench/call.lua tests/bench/keys.lua tests/bench/workerd.capnp tests/bench/workerd-counter.js

.PHONY: bench
bench: test-helpers
	$(top_srcdir)/tests/bench/run --build . $(BENCH_FLAGS)
