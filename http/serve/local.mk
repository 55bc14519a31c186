# http/serve: libmicrohttpd on a libuv loop, for the server and the agent.
noinst_LIBRARIES += http/serve/libserve.a
http_serve_libserve_a_SOURCES = \
	http/serve/connections.c http/serve/connections.h \
	http/serve/driver.c http/serve/driver.h \
	http/serve/listener.c http/serve/listener.h \
	http/serve/problem.c http/serve/problem.h \
	http/serve/tls_port.c http/serve/tls_port.h
HTTP_SERVE_LIBS = http/serve/libserve.a $(MODEL_LIBS) $(TLS_LIBS) $(MHD_LIBS) $(UV_LIBS)
