# One makefile for the whole tree; each folder adds its part in a local.mk of its own.
ACLOCAL_AMFLAGS = -I build-aux/m4
# The same flags for every file, so that each is compiled once; tests/lint/check_arrows says who may use what.
LIBRARY_CFLAGS = $(RAFT_CFLAGS) $(GLIB_CFLAGS) $(PROTOBUF_C_CFLAGS) $(CJSON_CFLAGS) $(UV_CFLAGS) $(CURL_CFLAGS) $(ARCHIVE_CFLAGS) \
	$(SECCOMP_CFLAGS) $(SLIRP_CFLAGS) \
	$(ZSTD_CFLAGS) $(XXHASH_CFLAGS) $(MHD_CFLAGS) $(GNUTLS_CFLAGS) $(NETTLE_CFLAGS) $(SODIUM_CFLAGS) $(YAML_CFLAGS) $(LDNS_CFLAGS) $(CHECK_CFLAGS)
AM_CPPFLAGS = -MMD -MP -I$(top_srcdir) -I$(top_builddir) $(LIBRARY_CFLAGS) -D_GNU_SOURCE -DG_LOG_DOMAIN=\"brood\" \
	-DGLIB_VERSION_MIN_REQUIRED=GLIB_VERSION_2_70 -DGLIB_VERSION_MAX_ALLOWED=GLIB_VERSION_2_70 \
	-DBROOD_LIBEXECDIR='"$(pkglibexecdir)"' -DBROOD_CONFDIR='"$(broodconfdir)"'
AM_CFLAGS = -std=gnu23 $(WARNING_FLAGS) $(SANITIZER_FLAGS) $(PRECOMPILED)
AM_LDFLAGS = $(COMPACT_LDFLAGS) $(SANITIZER_FLAGS)
# $(call libraft_from,WAY-BACK): --with-libraft's value for a nested build. It is empty if pkg-config has found libraft.
libraft_from = $(if $(filter-out /%,$(LIBRAFT_DIR)),$(1)/)$(LIBRAFT_DIR)
AM_DISTCHECK_CONFIGURE_FLAGS = --with-libraft=$(call libraft_from,../../..) PKG_CONFIG_PATH='$(PKG_CONFIG_PATH)'

bin_PROGRAMS =
lib_LIBRARIES =
include_HEADERS =
pkglibexec_PROGRAMS =
noinst_LIBRARIES =
check_PROGRAMS =
EXTRA_PROGRAMS =
check_SCRIPTS =
TESTS =
BUILT_SOURCES =
CLEANFILES =
EXTRA_DIST = autogen.sh pyproject.toml findings quickstart runtests build-aux/packages.sh build-aux/libraft build-aux/needs build-aux/format .editorconfig .clang-format .clang-tidy .flake8 .git-blame-ignore-revs .ci/run
dist_noinst_SCRIPTS =

# The compiler lists the headers of each object beside it (-MMD). Automake's way takes five processes more for each file, and has make
# look at the system's headers too, which build_in in build-aux/packages.sh watches by their packages.
header_lists = $(addsuffix *.d,$(sort $(dir $(SOURCES))))
-include $(wildcard $(header_lists))
%.d: ;
CLEANFILES += $(header_lists)

# Parsing glib.h and the schema is a third of the compile time. The directory has a precompiled copy for each value of CFLAGS; gcc takes
# one that fits, however old it is: so all of them are removed when the schema changes.
precompiled_copies = build-aux/precompiled.h.gch
EXTRA_DIST += build-aux/precompiled.h
CLEANFILES += $(precompiled_copies)/*
if PRECOMPILE
without_glib = agent/helpers/unpack/% agent/helpers/warden/% lib/libbrood/% examples/% %warden_core.o
PRECOMPILED = $(if $(filter-out $(without_glib),$(filter %.o,$@)),-include build-aux/precompiled.h)
BUILT_SOURCES += $(precompiled)
precompiled := $(precompiled_copies)/$(firstword $(shell echo $(CFLAGS) | cksum))
$(precompiled): build-aux/precompiled.h $(schema_headers) Makefile
	$(AM_V_GEN)$(MKDIR_P) $(@D) && $(filter-out -MMD -MP,$(COMPILE)) -o $@ $<
endif

# From left to right: a folder uses only what stands above it here.
include lib/base/local.mk
include lib/tls/local.mk
include lib/model/local.mk
include lib/pack/local.mk
include raft_fsm/local.mk
include lib/client/local.mk
include lib/httpd/local.mk
include discovery/local.mk
include proxy/local.mk
include agent/helpers/warden/local.mk
include agent/helpers/unpack/local.mk
include agent/local.mk
include agent/helpers/runner/local.mk
include agent/helpers/gateway/local.mk
include controlplane/local.mk
include controlplane/objects/local.mk
include controlplane/server/local.mk
include web/local.mk
include http/local.mk
include cli/import/local.mk
include cli/local.mk
include lib/libbrood/local.mk
include lib/python/local.mk
include lib/javascript/local.mk
include tests/local.mk
include docs/local.mk
include examples/local.mk
include packaging/local.mk

install-data-local: install-manual install-settings
uninstall-local: uninstall-manual uninstall-settings
