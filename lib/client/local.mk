# client: HTTP requests on a uv loop, API calls on top of them, and the choice of a server.
noinst_LIBRARIES += lib/client/libclient.a
lib_client_libclient_a_SOURCES = \
	lib/client/call.c lib/client/call.h \
	lib/client/client.c lib/client/client.h \
	lib/client/curl_tls.c lib/client/curl_tls.h \
	lib/client/download.c lib/client/download.h \
	lib/client/easy.c lib/client/easy.h \
	lib/client/raw_connection.c lib/client/raw_connection.h \
	lib/client/summed_file.c lib/client/summed_file.h \
	lib/client/endpoints.c lib/client/endpoints.h
CLIENT_LIBS = lib/client/libclient.a $(MODEL_LIBS) $(TLS_LIBS) $(CURL_LIBS) $(UV_LIBS)
