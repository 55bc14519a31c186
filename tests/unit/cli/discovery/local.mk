if HAVE_CHECK
check_PROGRAMS += tests/unit/cli/discovery/test_discovery
tests_unit_cli_discovery_test_discovery_SOURCES = tests/unit/cli/discovery/test_discovery.c
tests_unit_cli_discovery_test_discovery_LDADD = $(DISCOVERY_LIBS) $(CHECK_LIBS)
tests_unit_cli_discovery_test_discovery_DEPENDENCIES = cli/discovery/libdiscovery.a lib/model/libmodel.a
endif
