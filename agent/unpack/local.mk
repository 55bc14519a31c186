# brood-unpack: the only user of libarchive.
pkglibexec_PROGRAMS += brood-unpack
brood_unpack_SOURCES = \
	agent/unpack/confine.c agent/unpack/confine.h \
	agent/unpack/filter.c agent/unpack/filter.h \
	agent/unpack/tar_entries.c agent/unpack/tar_entries.h \
	agent/unpack/unpack.c
brood_unpack_LDADD = lib/pack/libpack.a lib/base/libbase.a $(ARCHIVE_LIBS) $(ZSTD_LIBS) $(GLIB_LIBS)
