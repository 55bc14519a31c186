# blobs: the files that were pushed to the servers. They are stored beside the Raft log.
noinst_LIBRARIES += controlplane/blobs/libblobs.a
controlplane_blobs_libblobs_a_SOURCES = \
	controlplane/blobs/blob_store.c controlplane/blobs/blob_store.h \
	controlplane/blobs/blob_upkeep.c controlplane/blobs/blob_upkeep.h
BLOBS_LIBS = controlplane/blobs/libblobs.a $(CONTROLPLANE_LIBS) $(CLIENT_LIBS)
