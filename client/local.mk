# client: HTTP requests on a uv loop, and which server to ask.
noinst_LIBRARIES += client/libclient.a
client_libclient_a_SOURCES = \
	client/client.c client/client.h \
	client/curl_tls.c client/curl_tls.h \
	client/download.c client/download.h \
	client/easy.c client/easy.h \
	client/kept_sockets.c client/kept_sockets.h \
	client/summed_file.c client/summed_file.h \
	client/endpoints.c client/endpoints.h
CLIENT_LIBS = client/libclient.a $(TLS_LIBS) $(CURL_LIBS) $(UV_LIBS)
