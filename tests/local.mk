# Unit tests mirror the tree; each folder's are one program, linked with that folder and what stands to its left alone.
# The limits are there for what hangs; a sanitizer on a busy machine is merely slow.
# What is freed is overwritten: who still uses it fails at once, and not once in a while.
AM_TESTS_ENVIRONMENT = CK_DEFAULT_TIMEOUT=60 CK_TIMEOUT_MULTIPLIER=4 MALLOC_PERTURB_=170; export CK_DEFAULT_TIMEOUT CK_TIMEOUT_MULTIPLIER MALLOC_PERTURB_;
# Check enforces no limit with CK_FORK=no. A program that hangs must still fail, and leave its log.
LOG_COMPILER = timeout --foreground --verbose --signal=KILL 30m
# Programs that the tests in Python and the benchmarks run. Who only wants to run brood does not wait for them.
test_helpers = tests/lib/delays.so
tests_lib_delays_so_SOURCES = tests/lib/delays.c
# Never with sanitizers: it is loaded before them.
tests_lib_delays_so_CFLAGS = -std=gnu23 -fPIC $(WARNING_FLAGS)
tests_lib_delays_so_LDFLAGS = -shared
EXTRA_PROGRAMS += $(test_helpers)
check_DATA = $(test_helpers)
CLEANFILES += $(test_helpers)
.PHONY: test-helpers
test-helpers: all
	@$(MAKE) $(AM_MAKEFLAGS) $(test_helpers)

include tests/unit/lib/base/local.mk
include tests/unit/lib/model/local.mk
include tests/unit/raft_fsm/local.mk
include tests/unit/lib/client/local.mk
include tests/unit/discovery/local.mk
include tests/unit/agent/runner/local.mk
include tests/unit/agent/warden/local.mk
include tests/unit/agent/local.mk
include tests/unit/controlplane/local.mk
include tests/unit/http/local.mk
include tests/unit/controlplane/server/local.mk
include tests/unit/cli/local.mk
include tests/unit/lib/libbrood/local.mk
include tests/simulation/local.mk
include tests/integration/local.mk
include tests/system/e2e/local.mk
include tests/system/partitions/local.mk
include tests/system/linearizability/local.mk
include tests/system/product/local.mk
include tests/fuzz/local.mk
include tests/bench/local.mk
include tests/lint/local.mk
include tests/system/torture/local.mk
TESTS += $(check_PROGRAMS)
if !HAVE_CHECK
check-local:
	@echo "error: Check is missing (Debian: check): no unit test was built. Install it, then configure again" >&2; exit 1
endif
EXTRA_DIST += tests/coverage tests/last-passed tests/seeds tests/lib/skip.h tests/lib/timeout.h tests/system/architectures/run tests/system/archive/check tests/system/fresh/boot \
	tests/system/import/cases tests/system/openapi tests/system/proxy/nginx tests/system/shipping/run tests/system/web/axe \
	tests/system/partitions/programs \
	$(wildcard $(addprefix $(srcdir)/tests/,*.py */*.py models/*.pml system/*/*.py system/*/*/*.py))
dist-hook:
	rm -rf $(distdir)/tests/system/openapi/__pycache__

.PHONY: coverage
coverage:
	$(top_srcdir)/tests/coverage $(COVERAGE_TESTS)
