# proxy: routes HTTP requests to workers and replicas. decide/ is pure.
noinst_LIBRARIES += proxy/libproxy.a
proxy_libproxy_a_SOURCES = \
	proxy/visitor_filter.c proxy/visitor_filter.h \
	proxy/decide/cause.c proxy/decide/cause.h proxy/decide/causes.h \
	proxy/decide/connection_pool.c proxy/decide/connection_pool.h \
	proxy/decide/forwarding.c proxy/decide/forwarding.h \
	proxy/decide/response_hold.c proxy/decide/response_hold.h \
	proxy/decide/shutdown_plan.c proxy/decide/shutdown_plan.h \
	proxy/decide/traffic.c proxy/decide/traffic.h \
	proxy/decide/activity.c proxy/decide/activity.h \
	proxy/decide/comebacks.c proxy/decide/comebacks.h \
	proxy/decide/stream_content.c proxy/decide/stream_content.h \
	proxy/decide/tunnel_frame.c proxy/decide/tunnel_frame.h \
	proxy/connector.c proxy/connector.h \
	proxy/listening.c proxy/listening.h \
	proxy/node_link.c proxy/node_link.h proxy/node_link_internal.h \
	proxy/relay.c proxy/relay.h \
	proxy/route.c proxy/route.h \
	proxy/route_table.c proxy/route_table.h \
	proxy/server_view.c proxy/server_view.h \
	proxy/tcp_socket.c proxy/tcp_socket.h \
	proxy/tunnel.c proxy/tunnel.h \
	proxy/upstream_pool.c proxy/upstream_pool.h \
	proxy/visitors.c proxy/visitors.h
PROXY_LIBS = proxy/libproxy.a $(HTTPD_LIBS) $(CLIENT_LIBS)
