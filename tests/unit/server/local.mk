if HAVE_CHECK
check_PROGRAMS += tests/unit/server/test_config
tests_unit_server_test_config_SOURCES = tests/unit/server/test_config.c
tests_unit_server_test_config_LDADD = $(SERVER_LIBS) $(CHECK_LIBS)
endif
