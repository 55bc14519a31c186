# tls: certificates, whom they name, and TLS on an HTTP port.
noinst_LIBRARIES += tls/libtls.a
tls_libtls_a_SOURCES = \
	tls/credentials.c tls/credentials.h \
	tls/identity.c tls/identity.h \
	tls/issue.c tls/issue.h \
	tls/port.c tls/port.h \
	tls/verify.c tls/verify.h \
	tls/watch.c tls/watch.h
TLS_LIBS = tls/libtls.a $(BASE_LIBS) $(GNUTLS_LIBS)
