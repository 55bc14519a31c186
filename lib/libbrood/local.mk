# libbrood: for the programs that brood runs. It depends only on libc.
LIBBROOD_SOURCES = lib/libbrood/brood.c lib/libbrood/brood.h lib/libbrood/internal.h lib/libbrood/notify.c \
	lib/libbrood/send.c lib/libbrood/step.c lib/libbrood/text.c
lib_LIBRARIES += lib/libbrood/libbrood.a
lib_libbrood_libbrood_a_SOURCES = $(LIBBROOD_SOURCES)
include_HEADERS += lib/libbrood/brood.h
pkgconfigdir = $(libdir)/pkgconfig
pkgconfig_DATA = lib/libbrood/brood.pc
LIBBROOD_LIBS = lib/libbrood/libbrood.a

# The shared one, of the same files. To the linker it is a program, which spares libtool for all the others. Its number changes
# when a program that was built before could break; new functions get a node of their own in libbrood.map.
LIBBROOD_SO = libbrood.so.1
sharedexecdir = $(libdir)
sharedexec_PROGRAMS = lib/libbrood/libbrood.so.1
lib_libbrood_libbrood_so_1_SOURCES = $(LIBBROOD_SOURCES)
lib_libbrood_libbrood_so_1_CFLAGS = $(AM_CFLAGS) -fPIC
lib_libbrood_libbrood_so_1_LDFLAGS = $(AM_LDFLAGS) -shared -Wl,-soname,$(LIBBROOD_SO) \
	-Wl,--version-script=$(srcdir)/lib/libbrood/libbrood.map
EXTRA_lib_libbrood_libbrood_so_1_DEPENDENCIES = lib/libbrood/libbrood.map
EXTRA_DIST += lib/libbrood/libbrood.map

install-exec-hook:
	cd "$(DESTDIR)$(libdir)" && ln -sf $(LIBBROOD_SO) libbrood.so
uninstall-hook:
	rm -f "$(DESTDIR)$(libdir)/libbrood.so"
