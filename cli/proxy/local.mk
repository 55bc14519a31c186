# proxy: routes HTTP requests to workers and replicas. decide/ is pure.
noinst_LIBRARIES += cli/proxy/libproxy.a
cli_proxy_libproxy_a_SOURCES = \
	cli/proxy/decide/forwarding.c cli/proxy/decide/forwarding.h \
	cli/proxy/decide/http_reader.c cli/proxy/decide/http_reader.h \
	cli/proxy/decide/response_hold.c cli/proxy/decide/response_hold.h \
	cli/proxy/decide/traffic.c cli/proxy/decide/traffic.h \
	cli/proxy/node_link.c cli/proxy/node_link.h \
	cli/proxy/route_table.c cli/proxy/route_table.h \
	cli/proxy/tcp_socket.c cli/proxy/tcp_socket.h \
	cli/proxy/upstream_pool.c cli/proxy/upstream_pool.h \
	cli/proxy/visitors.c cli/proxy/visitors.h
PROXY_LIBS = cli/proxy/libproxy.a $(HTTPD_LIBS) $(CLIENT_LIBS)
