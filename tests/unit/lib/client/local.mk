# tests/unit/lib/client
if HAVE_CHECK
check_PROGRAMS += tests/unit/lib/client/test_client
tests_unit_lib_client_test_client_SOURCES = tests/unit/lib/client/test_main.c tests/unit/lib/client/suites.h \
	tests/lib/stepped_clock.c tests/lib/stepped_clock.h \
	tests/unit/lib/client/test_call.c tests/unit/lib/client/test_endpoints.c tests/unit/lib/client/test_client.c tests/unit/lib/client/test_turns.c \
	tests/unit/lib/client/http_peer.c tests/unit/lib/client/http_peer.h
tests_unit_lib_client_test_client_LDADD = $(CLIENT_LIBS) $(MHD_LIBS) $(CHECK_LIBS) -lpthread
endif
