# tls: certificates, and whom they name.
noinst_LIBRARIES += tls/libtls.a
tls_libtls_a_SOURCES = \
	tls/credentials.c tls/credentials.h \
	tls/identity.c tls/identity.h \
	tls/issue.c tls/issue.h \
	tls/peer_secret.c tls/peer_secret.h \
	tls/verify.c tls/verify.h \
	tls/watch.c tls/watch.h
TLS_LIBS = tls/libtls.a $(BASE_LIBS) $(GNUTLS_LIBS)
