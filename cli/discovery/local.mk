# discovery: names and groups for programs that know nothing of brood, by DNS or in a file. decide/ is pure.
noinst_LIBRARIES += cli/discovery/libdiscovery.a
cli_discovery_libdiscovery_a_SOURCES = \
	cli/discovery/decide/directory.c cli/discovery/decide/directory.h \
	cli/discovery/decide/dns_answer.c cli/discovery/decide/dns_answer.h \
	cli/discovery/decide/members.h \
	cli/discovery/decide/template.c cli/discovery/decide/template.h \
	cli/discovery/dns_server.c cli/discovery/dns_server.h \
	cli/discovery/host_cache.c cli/discovery/host_cache.h \
	cli/discovery/view.c cli/discovery/view.h
DISCOVERY_LIBS = cli/discovery/libdiscovery.a $(CLIENT_LIBS) $(LDNS_LIBS)
