# tests/unit/cli
if HAVE_CHECK
check_PROGRAMS += tests/unit/cli/test_cli
tests_unit_cli_test_cli_SOURCES = tests/unit/cli/test_main.c tests/unit/cli/suites.h \
	tests/lib/stepped_clock.c tests/lib/stepped_clock.h \
	tests/unit/lib/client/http_peer.c tests/unit/lib/client/http_peer.h \
	tests/unit/cli/test_exit_code.c tests/unit/cli/test_release.c \
	tests/unit/cli/test_api.c tests/unit/cli/test_config_file.c tests/unit/cli/test_dev.c tests/unit/cli/test_human.c \
	tests/unit/cli/test_notifier.c tests/unit/proxy/test_response_hold.c \
	tests/unit/proxy/test_activity.c \
	tests/unit/proxy/test_connection_pool.c \
	tests/unit/proxy/test_offers.c tests/unit/proxy/test_shutdown_plan.c tests/unit/proxy/test_tickets.c \
	tests/unit/cli/test_yaml.c tests/unit/cli/test_manifest_file.c tests/unit/cli/test_options.c \
	tests/unit/cli/test_services.c tests/unit/cli/test_table.c
tests_unit_cli_test_cli_LDADD = $(PROXY_LIBS) $(CLI_LIBS) $(MHD_LIBS) $(CHECK_LIBS)
endif
