# client: HTTP requests on a uv loop, API calls on top of them, and the choice of a server.
noinst_LIBRARIES += client/libclient.a
client_libclient_a_SOURCES = \
	client/call.c client/call.h \
	client/client.c client/client.h \
	client/curl_tls.c client/curl_tls.h \
	client/download.c client/download.h \
	client/easy.c client/easy.h \
	client/summed_file.c client/summed_file.h \
	client/endpoints.c client/endpoints.h
CLIENT_LIBS = client/libclient.a $(MODEL_LIBS) $(TLS_LIBS) $(CURL_LIBS) $(UV_LIBS)
