# brood-gateway: makes the outbound connections of one isolated child.
pkglibexec_PROGRAMS += brood-gateway
brood_gateway_SOURCES = agent/helpers/gateway/gateway_main.c
brood_gateway_LDADD = agent/libagent.a lib/base/libbase.a $(SLIRP_LIBS) $(SECCOMP_LIBS) $(GLIB_LIBS)
