# tests/unit/client
if HAVE_CHECK
check_PROGRAMS += tests/unit/client/test_client
tests_unit_client_test_client_SOURCES = tests/unit/client/test_main.c tests/unit/client/suites.h \
	tests/unit/client/test_call.c tests/unit/client/test_endpoints.c tests/unit/client/test_client.c tests/unit/client/test_turns.c \
	tests/unit/client/http_peer.c tests/unit/client/http_peer.h
tests_unit_client_test_client_LDADD = $(CLIENT_LIBS) $(MHD_LIBS) $(CHECK_LIBS) -lpthread
endif
