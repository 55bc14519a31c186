# server: the program `brood server`: its settings, how it enters and leaves its cluster, the order of its parts.
noinst_LIBRARIES += server/libserver.a
server_libserver_a_SOURCES = \
	server/cluster_client.c server/cluster_client.h \
	server/config.c server/config.h \
	server/first_start.c server/first_start.h \
	server/identity_file.c server/identity_file.h \
	server/server_main.c server/server_main.h \
	server/readmission.c server/readmission.h \
	server/removal_watch.c server/removal_watch.h \
	server/server.c server/server.h \
	server/token_files.c server/token_files.h
SERVER_LIBS = server/libserver.a $(HTTP_LIBS)
