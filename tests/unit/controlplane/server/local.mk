if HAVE_CHECK
check_PROGRAMS += tests/unit/controlplane/server/test_config
tests_unit_controlplane_server_test_config_SOURCES = tests/unit/controlplane/server/test_config.c
tests_unit_controlplane_server_test_config_LDADD = $(SERVER_LIBS) $(CHECK_LIBS)
endif
