# proxy: routes HTTP requests to workers and replicas. decide/ is pure.
noinst_LIBRARIES += cli/proxy/libproxy.a
cli_proxy_libproxy_a_SOURCES = \
	cli/proxy/node_link.c cli/proxy/node_link.h \
	cli/proxy/routes.c cli/proxy/routes.h
