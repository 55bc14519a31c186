# tests/system/product: random operations and faults on a cluster from `brood init`.
test_helpers += tests/system/product/recorder
tests_system_product_recorder_SOURCES = tests/system/product/recorder.c
# Without sanitizers, because children do not inherit their options.
tests_system_product_recorder_CFLAGS = -std=gnu23 $(WARNING_FLAGS) -pthread
tests_system_product_recorder_LDFLAGS =
