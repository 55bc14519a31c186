# pack: what brood-unpack shares with the programs that start it.
noinst_LIBRARIES += lib/pack/libpack.a
lib_pack_libpack_a_SOURCES = \
	lib/pack/byte_stream.c lib/pack/byte_stream.h \
	lib/pack/compression.c lib/pack/compression.h \
	lib/pack/entry_rules.c lib/pack/entry_rules.h \
	lib/pack/entry_search.c lib/pack/entry_search.h \
	lib/pack/entry_stream.c lib/pack/entry_stream.h \
	lib/pack/unpack_rules.h \
	lib/pack/unpacker.c lib/pack/unpacker.h
