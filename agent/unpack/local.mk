# brood-unpack: the only user of libarchive.
pkglibexec_PROGRAMS += brood-unpack
brood_unpack_SOURCES = agent/unpack/unpack.c
brood_unpack_LDADD = $(ARCHIVE_LIBS)
