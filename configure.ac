AC_PREREQ([2.71])
AC_INIT([brood], [0.1.0], [], [brood])
AC_CONFIG_SRCDIR([model/brood.proto])
AC_CONFIG_AUX_DIR([build-aux])
AC_CONFIG_HEADERS([config.h])
AM_INIT_AUTOMAKE([1.16 foreign subdir-objects no-dependencies no-dist-gzip dist-xz tar-ustar -Wall -Wno-portability])
AM_SILENT_RULES([yes])

# libraft is linked statically, and is the same release everywhere: controlplane/consensus/raft_guard reads and writes its public structs, against
# the faults of this one (docs/decisions/0002-libraft-guarded.md, 0008-libraft-linked-statically.md).
AC_ARG_WITH([libraft],
    [AS_HELP_STRING([--with-libraft=DIR],
        [where libraft 0.15.0 is (default: build-libraft/usr in the source tree, where build-aux/libraft puts it, then /usr)])],
    [], [with_libraft="$srcdir/build-libraft/usr /usr"])
AC_MSG_CHECKING([for libraft 0.15.0])
# A relative path stays one: the tree may be below a folder whose name has a blank.
found=`for directory in $with_libraft; do
    ls "$directory"/lib/pkgconfig/raft.pc "$directory"/lib/*/pkgconfig/raft.pc 2>/dev/null
done`
raft_pc=`grep -l '^Version: *0\.15\.0$' $found /dev/null | head -n 1`
AC_MSG_RESULT([${raft_pc:-no}])

# All that is missing is said at once.
AC_MSG_CHECKING([for the other programs and libraries])
AS_IF([missing=`PKG_CONFIG=$PKG_CONFIG "$srcdir/build-aux/needs" build`], [AC_MSG_RESULT([yes])], [AC_MSG_RESULT([no])])
AS_IF([test -z "$raft_pc"], [
    others=`sed -n 's/^Version://p' $found /dev/null | tr -d '\n'`
    AC_MSG_ERROR([libraft 0.15.0 is needed, and${others:- none} was found: $srcdir/build-aux/libraft fetches it, and --with-libraft=DIR says where it is
$missing])
])
AS_IF([test -n "$missing"], [AC_MSG_ERROR([$missing])])

# Functions and lines are enough for a backtrace, and take a sixth less of the compiler's time than all that -g says.
: ${CFLAGS="-O2 -g1"}
AC_PROG_CC
AC_USE_SYSTEM_EXTENSIONS
AC_PROG_RANLIB
AM_PROG_AR
AC_PROG_SED
AC_CHECK_PROGS([PROTOC], [protoc-c])
PKG_PROG_PKG_CONFIG([0.29])

AC_SEARCH_LIBS([log], [m])
PKG_CHECK_MODULES([UV], [libuv >= 1.44])
LIBRAFT_PREFIX=${raft_pc%/lib/*}
AC_DEFINE([LIBRAFT_VERSION], ["0.15.0"], [The release of libraft that is linked])
AC_SUBST([LIBRAFT_PREFIX])
AC_SUBST([RAFT_CFLAGS], ["-I$LIBRAFT_PREFIX/include"])
# Of lz4 it needs the library alone, which every Debian has, and none of its development files.
AC_SUBST([RAFT_LIBS], ["${raft_pc%/pkgconfig/*}/libraft.a -l:liblz4.so.1 $UV_LIBS"])
# See controlplane/consensus/aio_release.h. Our archive comes before libraft's, so the wrapper has to be asked for.
AC_SUBST([WRAP_AIO], ["-Wl,--wrap=io_destroy,--undefined=__wrap_io_destroy"])
AC_MSG_CHECKING([whether raft.h is the one that the guard knows])
saved_CPPFLAGS=$CPPFLAGS saved_LIBS=$LIBS
CPPFLAGS="$CPPFLAGS $RAFT_CFLAGS" LIBS="$RAFT_LIBS $LIBS"
AC_LINK_IFELSE([AC_LANG_PROGRAM([[
#include <raft.h>
#include <stddef.h>
#define IS(what, size) _Static_assert(sizeof(void *) != 8 || (what) == (size), #what)
IS(sizeof(struct raft), 656);
IS(sizeof(struct raft_io), 408);
IS(sizeof(struct raft_fsm), 56);
IS(sizeof(struct raft_message), 88);
IS(offsetof(struct raft, last_stored), 200);
IS(offsetof(struct raft, configuration_uncommitted_index), 160);
IS(offsetof(struct raft, state), 208);
IS(offsetof(struct raft, leader_state.progress), 216);
IS(offsetof(struct raft, log.offset), 96);
]], [[return raft_strerror(0) == NULL;]])], [AC_MSG_RESULT([yes])],
    [AC_MSG_RESULT([no]); AC_MSG_ERROR([the structs of this raft.h are laid out in another way than those of libraft 0.15.0])])
CPPFLAGS=$saved_CPPFLAGS LIBS=$saved_LIBS
PKG_CHECK_MODULES([GNUTLS], [gnutls >= 3.7])
PKG_CHECK_MODULES([NETTLE], [hogweed >= 3.7])
PKG_CHECK_MODULES([LDNS], [ldns >= 1.8])
PKG_CHECK_MODULES([MHD], [libmicrohttpd >= 0.9.75])
PKG_CHECK_MODULES([CJSON], [libcjson >= 1.7.15])
PKG_CHECK_MODULES([ARCHIVE], [libarchive >= 3.6])
PKG_CHECK_MODULES([PROTOBUF_C], [libprotobuf-c >= 1.4.0])
PKG_CHECK_MODULES([GLIB], [glib-2.0 >= 2.70])
PKG_CHECK_MODULES([CURL], [libcurl >= 7.88])
PKG_CHECK_MODULES([YAML], [yaml-0.1])
PKG_CHECK_MODULES([CHECK], [check >= 0.15], [have_check=yes], [have_check=no])
AM_CONDITIONAL([HAVE_CHECK], [test "x$have_check" = xyes])

AC_ARG_ENABLE([sanitizers],
    [AS_HELP_STRING([--enable-sanitizers=LIST], [build with the compiler's sanitizers: address,undefined or thread])],
    [], [enable_sanitizers=no])
AS_IF([test "x$enable_sanitizers" != xno], [
    AS_IF([test "x$enable_sanitizers" = xyes], [enable_sanitizers=address,undefined])
    SANITIZER_FLAGS="-fsanitize=$enable_sanitizers -fno-sanitize-recover=all -fno-omit-frame-pointer"
    # The tests start brood thousands of times, and so it takes 40 % fewer page faults. clang has these libraries static anyway.
    AS_CASE([$CC], [*gcc*], [AC_SUBST([SANITIZER_LDFLAGS], ["-static-libasan -static-libubsan -no-pie"])])
])
AC_SUBST([SANITIZER_FLAGS])

AM_CONDITIONAL([SANITIZERS], [test "x$enable_sanitizers" != xno])

# brood-warden is linked statically where that is possible: half the memory, and nothing to load when a node is short of it.
STATIC_LDFLAGS=
AS_IF([test "x$enable_sanitizers" = xno], [
    AC_MSG_CHECKING([whether a program can be linked statically])
    saved_LDFLAGS=$LDFLAGS
    LDFLAGS="$LDFLAGS -static"
    AC_LINK_IFELSE([AC_LANG_PROGRAM([], [])],
        [STATIC_LDFLAGS=-static; AC_MSG_RESULT([yes])], [AC_MSG_RESULT([no])])
    LDFLAGS=$saved_LDFLAGS
])
AC_SUBST([STATIC_LDFLAGS])

# Smaller programs (docs/decisions/0023-memory.md). Linker and loader must agree on packed relocations, so a program is run.
COMPACT_LDFLAGS=
AS_IF([test "x$enable_sanitizers" = xno], [
    for flag in -Wl,--gc-sections -Wl,-z,pack-relative-relocs; do
        AC_MSG_CHECKING([whether $flag works])
        saved_LDFLAGS=$LDFLAGS
        LDFLAGS="$LDFLAGS -Wl,--fatal-warnings $flag"
        AC_RUN_IFELSE([AC_LANG_PROGRAM([], [])],
            [COMPACT_LDFLAGS="$COMPACT_LDFLAGS $flag"; AC_MSG_RESULT([yes])], [AC_MSG_RESULT([no])], [AC_MSG_RESULT([unknown])])
        LDFLAGS=$saved_LDFLAGS
    done
])
AC_SUBST([COMPACT_LDFLAGS])

AC_ARG_ENABLE([werror], [AS_HELP_STRING([--enable-werror], [warnings are errors (for CI)])], [], [enable_werror=no])
WARNING_FLAGS="-Wall -Wextra -Wconversion -Wno-sign-conversion -Wshadow -Wstrict-prototypes -Wmissing-prototypes"
AS_IF([test "x$enable_werror" = xyes], [WARNING_FLAGS="$WARNING_FLAGS -Werror"])
AC_SUBST([WARNING_FLAGS])

# Only for gcc itself: behind a wrapper such as ccache, a precompiled header defeats the cache.
AM_CONDITIONAL([PRECOMPILE], [test "$CC" = gcc])

AC_CONFIG_FILES([Makefile libbrood/brood.pc])
AC_OUTPUT
