# brood-unpack: the only user of libarchive.
pkglibexec_PROGRAMS += brood-unpack
brood_unpack_SOURCES = \
	agent/helpers/unpack/confine.c agent/helpers/unpack/confine.h \
	agent/helpers/unpack/filter.c agent/helpers/unpack/filter.h \
	agent/helpers/unpack/flatten.c agent/helpers/unpack/flatten.h \
	agent/helpers/unpack/image_files.c agent/helpers/unpack/image_files.h \
	agent/helpers/unpack/image_layer.c agent/helpers/unpack/image_layer.h \
	agent/helpers/unpack/decide/image_index.c agent/helpers/unpack/decide/image_index.h \
	agent/helpers/unpack/decide/image_tree.c agent/helpers/unpack/decide/image_tree.h \
	agent/helpers/unpack/tar_entries.c agent/helpers/unpack/tar_entries.h \
	agent/helpers/unpack/unpack.c
brood_unpack_LDADD = lib/pack/libpack.a lib/model/libmodel.a lib/base/libbase.a $(ARCHIVE_LIBS) $(CJSON_LIBS) $(NETTLE_LIBS) -lnettle $(ZSTD_LIBS) $(GLIB_LIBS)
