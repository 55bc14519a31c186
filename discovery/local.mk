# discovery: names and groups for programs that know nothing of brood, by DNS or in a file. decide/ is pure.
noinst_LIBRARIES += discovery/libdiscovery.a
discovery_libdiscovery_a_SOURCES = \
	discovery/decide/dns_answer.c discovery/decide/dns_answer.h \
	discovery/decide/members.h \
	discovery/decide/template.c discovery/decide/template.h \
	discovery/dns_server.c discovery/dns_server.h \
	discovery/view.c discovery/view.h
DISCOVERY_LIBS = discovery/libdiscovery.a $(CLIENT_LIBS) $(MODEL_LIBS) -ldl

# Only `brood dns` loads this module, so that no other command maps ldns and libssl. The archive's copy is for the tests.
pkglibexec_PROGRAMS += brood-dns.so
brood_dns_so_SOURCES = discovery/decide/dns_answer.c
brood_dns_so_CFLAGS = -std=gnu11 $(WARNING_FLAGS) $(SANITIZER_FLAGS) -fPIC
brood_dns_so_LDADD = $(GLIB_LIBS) $(LDNS_LIBS)
# Without the sanitizers' flags: their run-time library is that of brood.
brood_dns_so_LINK = $(CCLD) $(CFLAGS) $(LDFLAGS) -shared -o $@
if SANITIZERS
DNS_MODULE_IMPORTS = -rdynamic
else
DNS_MODULE_IMPORTS = -Wl,--export-dynamic-symbol=name_is_valid
endif
