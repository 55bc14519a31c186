# httpd: libmicrohttpd on a libuv loop, and the connections that are upgraded from it.
noinst_LIBRARIES += lib/httpd/libhttpd.a
lib_httpd_libhttpd_a_SOURCES = \
	lib/httpd/connections.c lib/httpd/connections.h \
	lib/httpd/driver.c lib/httpd/driver.h \
	lib/httpd/call_link.c lib/httpd/call_link.h \
	lib/httpd/exec_codec.c lib/httpd/exec_codec.h \
	lib/httpd/exec_stream.c lib/httpd/exec_stream.h \
	lib/httpd/http_reader.c lib/httpd/http_reader.h \
	lib/httpd/link_frame.c lib/httpd/link_frame.h \
	lib/httpd/listener.c lib/httpd/listener.h \
	lib/httpd/problem.c lib/httpd/problem.h \
	lib/httpd/connect_protocol.h lib/httpd/relay_protocol.h \
	lib/httpd/route_message.c lib/httpd/route_message.h \
	lib/httpd/stream.c lib/httpd/stream.h \
	lib/httpd/tls_port.c lib/httpd/tls_port.h
HTTPD_LIBS = lib/httpd/libhttpd.a $(MODEL_LIBS) $(TLS_LIBS) $(MHD_LIBS) $(WSLAY_LIBS) $(UV_LIBS)
