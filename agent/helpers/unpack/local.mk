# brood-unpack: the only user of libarchive.
pkglibexec_PROGRAMS += brood-unpack
brood_unpack_SOURCES = \
	agent/helpers/unpack/confine.c agent/helpers/unpack/confine.h \
	agent/helpers/unpack/filter.c agent/helpers/unpack/filter.h \
	agent/helpers/unpack/tar_entries.c agent/helpers/unpack/tar_entries.h \
	agent/helpers/unpack/unpack.c
brood_unpack_LDADD = lib/pack/libpack.a lib/base/libbase.a $(ARCHIVE_LIBS) $(ZSTD_LIBS) $(GLIB_LIBS)
