# client: HTTP requests on a uv loop, and which server to ask.
noinst_LIBRARIES += client/libclient.a
client_libclient_a_SOURCES = \
	client/client.c client/client.h \
	client/endpoints.c client/endpoints.h
CLIENT_LIBS = client/libclient.a $(BASE_LIBS) $(CURL_LIBS) $(UV_LIBS)
