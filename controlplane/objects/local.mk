# objects: the encrypted versions of saved files and the blobs, on the servers' disks or in a bucket.
noinst_LIBRARIES += controlplane/objects/libobjects.a
controlplane_objects_libobjects_a_SOURCES = \
	controlplane/objects/blob_expiry.c controlplane/objects/blob_expiry.h \
	controlplane/objects/bucket.c controlplane/objects/bucket.h \
	controlplane/objects/bucket_xml.c controlplane/objects/bucket_xml.h \
	controlplane/objects/object_batch.c controlplane/objects/object_batch.h \
	controlplane/objects/object_bundle.c controlplane/objects/object_bundle.h \
	controlplane/objects/object_chain.c controlplane/objects/object_chain.h \
	controlplane/objects/object_cipher.c controlplane/objects/object_cipher.h \
	controlplane/objects/object_collection.c controlplane/objects/object_collection.h \
	controlplane/objects/object_disk.c controlplane/objects/object_disk.h \
	controlplane/objects/object_http.c controlplane/objects/object_http.h \
	controlplane/objects/object_merges.c controlplane/objects/object_merges.h \
	controlplane/objects/object_migration.c controlplane/objects/object_migration.h \
	controlplane/objects/object_name.c controlplane/objects/object_name.h \
	controlplane/objects/object_pins.c controlplane/objects/object_pins.h \
	controlplane/objects/object_read.c \
	controlplane/objects/object_references.c controlplane/objects/object_references.h \
	controlplane/objects/object_repair.c controlplane/objects/object_repair.h \
	controlplane/objects/object_review.c controlplane/objects/object_review.h \
	controlplane/objects/object_store.c controlplane/objects/object_store.h \
	controlplane/objects/object_store_internal.h \
	controlplane/objects/object_troubles.c controlplane/objects/object_troubles.h \
	controlplane/objects/object_upkeep.c controlplane/objects/object_upkeep.h \
	controlplane/objects/object_upload.c \
	controlplane/objects/old_versions.c controlplane/objects/old_versions.h \
	controlplane/objects/version_archive.c controlplane/objects/version_archive.h
OBJECTS_LIBS = controlplane/objects/libobjects.a lib/pack/libpack.a $(CONTROLPLANE_LIBS) $(CLIENT_LIBS)
