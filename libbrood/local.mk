# libbrood: for the programs that brood runs. Of the tree it uses nothing, of others libc and cJSON.
LIBBROOD_SOURCES = libbrood/brood.c libbrood/brood.h libbrood/notify.c
lib_LIBRARIES += libbrood/libbrood.a
libbrood_libbrood_a_SOURCES = $(LIBBROOD_SOURCES)
include_HEADERS += libbrood/brood.h
pkgconfigdir = $(libdir)/pkgconfig
pkgconfig_DATA = libbrood/brood.pc
LIBBROOD_LIBS = libbrood/libbrood.a $(CJSON_LIBS)

# The shared one, of the same three files. To the linker it is a program, which spares libtool for all the others. Its number changes
# when a program that was built before could break; new functions get a node of their own in libbrood.map.
LIBBROOD_SO = libbrood.so.1
sharedexecdir = $(libdir)
sharedexec_PROGRAMS = libbrood/libbrood.so.1
libbrood_libbrood_so_1_SOURCES = $(LIBBROOD_SOURCES)
libbrood_libbrood_so_1_CFLAGS = $(AM_CFLAGS) -fPIC
libbrood_libbrood_so_1_LDFLAGS = $(AM_LDFLAGS) -shared -Wl,-soname,$(LIBBROOD_SO) \
	-Wl,--version-script=$(srcdir)/libbrood/libbrood.map
libbrood_libbrood_so_1_LDADD = $(CJSON_LIBS)
EXTRA_libbrood_libbrood_so_1_DEPENDENCIES = libbrood/libbrood.map
EXTRA_DIST += libbrood/libbrood.map

install-exec-hook:
	cd "$(DESTDIR)$(libdir)" && ln -sf $(LIBBROOD_SO) libbrood.so
uninstall-hook:
	rm -f "$(DESTDIR)$(libdir)/libbrood.so"
