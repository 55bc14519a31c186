# tls: certificates, and whom they name.
noinst_LIBRARIES += lib/tls/libtls.a
lib_tls_libtls_a_SOURCES = \
	lib/tls/credentials.c lib/tls/credentials.h \
	lib/tls/managed.c lib/tls/managed.h \
	lib/tls/server_token.c lib/tls/server_token.h \
	lib/tls/identity.c lib/tls/identity.h \
	lib/tls/issue.c lib/tls/issue.h \
	lib/tls/pinned.c lib/tls/pinned.h \
	lib/tls/verify.c lib/tls/verify.h \
	lib/tls/watch.c lib/tls/watch.h
TLS_LIBS = lib/tls/libtls.a $(BASE_LIBS) $(GNUTLS_LIBS)
