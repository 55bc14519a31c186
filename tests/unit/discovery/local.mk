if HAVE_CHECK
check_PROGRAMS += tests/unit/discovery/test_discovery
tests_unit_discovery_test_discovery_SOURCES = tests/unit/discovery/test_discovery.c
tests_unit_discovery_test_discovery_LDADD = $(DISCOVERY_LIBS) $(CHECK_LIBS)
tests_unit_discovery_test_discovery_DEPENDENCIES = discovery/libdiscovery.a lib/model/libmodel.a
endif
