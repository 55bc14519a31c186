# discovery: names and groups for programs that know nothing of brood, by DNS or in a file. decide/ is pure.
noinst_LIBRARIES += discovery/libdiscovery.a
discovery_libdiscovery_a_SOURCES = \
	discovery/decide/directory.c discovery/decide/directory.h \
	discovery/decide/dns_answer.c discovery/decide/dns_answer.h \
	discovery/decide/members.h \
	discovery/decide/template.c discovery/decide/template.h \
	discovery/dns_server.c discovery/dns_server.h \
	discovery/host_cache.c discovery/host_cache.h \
	discovery/view.c discovery/view.h
DISCOVERY_LIBS = discovery/libdiscovery.a $(CLIENT_LIBS) $(LDNS_LIBS)
