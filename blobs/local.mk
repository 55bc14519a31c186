# blobs: the files that were pushed to the servers. They are stored beside the Raft log.
noinst_LIBRARIES += blobs/libblobs.a
blobs_libblobs_a_SOURCES = \
	blobs/blob_store.c blobs/blob_store.h \
	blobs/blob_upkeep.c blobs/blob_upkeep.h
BLOBS_LIBS = blobs/libblobs.a $(CONTROLPLANE_LIBS) $(CLIENT_LIBS)
