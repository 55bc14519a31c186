# tests/unit/http
if HAVE_CHECK
check_PROGRAMS += tests/unit/http/test_http
tests_unit_http_test_http_SOURCES = tests/unit/http/test_main.c tests/lib/cases.c tests/lib/cases.h tests/lib/ports.c tests/lib/ports.h tests/lib/busy_daemon.c tests/lib/busy_daemon.h \
	tests/lib/stepped_clock.c tests/lib/stepped_clock.h \
	tests/unit/http/suites.h \
	tests/unit/http/api_fixture.c tests/unit/http/api_fixture.h \
	tests/unit/http/test_target.c tests/unit/http/test_problem.c tests/unit/http/test_routes.c tests/unit/http/test_audit.c \
	tests/unit/http/test_fair_share.c tests/unit/http/test_call_retry.c tests/unit/http/test_traffic_history.c \
	tests/unit/http/test_waiters.c tests/unit/http/test_refusals.c tests/unit/http/test_resources.c \
	tests/unit/http/test_reading.c tests/unit/http/test_agents.c tests/unit/http/test_openapi.c \
	tests/unit/http/test_forwarding.c tests/unit/http/test_messages.c tests/unit/http/test_services.c \
	tests/unit/http/test_log_places.c tests/unit/raft_fsm/build.c tests/unit/raft_fsm/build.h
tests_unit_http_test_http_LDADD = $(HTTP_LIBS) $(SERVER_LIBS) $(CHECK_LIBS)
endif
