# server: the program `brood server`: its settings, how it enters and leaves its cluster, the order of its parts.
noinst_LIBRARIES += controlplane/server/libserver.a
controlplane_server_libserver_a_SOURCES = \
	controlplane/server/backup_objects.c controlplane/server/backup_objects.h \
	controlplane/server/backups.c controlplane/server/backups.h \
	controlplane/server/certificate_keeper.c controlplane/server/certificate_keeper.h \
	controlplane/server/clone_check.c controlplane/server/clone_check.h \
	controlplane/server/cluster_client.c controlplane/server/cluster_client.h \
	controlplane/server/config.c controlplane/server/config.h \
	controlplane/server/disk_use.c controlplane/server/disk_use.h \
	controlplane/server/era_exchange.c controlplane/server/era_exchange.h \
	controlplane/server/first_start.c controlplane/server/first_start.h \
	controlplane/server/identity_file.c controlplane/server/identity_file.h \
	controlplane/server/key_keeper.c controlplane/server/key_keeper.h \
	controlplane/server/readmission.c controlplane/server/readmission.h \
	controlplane/server/removal_watch.c controlplane/server/removal_watch.h \
	controlplane/server/server.c controlplane/server/server.h \
	controlplane/server/token_files.c controlplane/server/token_files.h
SERVER_LIBS = controlplane/server/libserver.a $(OBJECTS_LIBS)
