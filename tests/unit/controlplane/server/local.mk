if HAVE_CHECK
check_PROGRAMS += tests/unit/controlplane/server/test_config
tests_unit_controlplane_server_test_config_SOURCES = tests/unit/controlplane/server/test_config.c
tests_unit_controlplane_server_test_config_LDADD = $(SERVER_LIBS) $(CHECK_LIBS)
check_PROGRAMS += tests/unit/controlplane/server/test_backup_files
tests_unit_controlplane_server_test_backup_files_SOURCES = tests/unit/controlplane/server/test_backup_files.c
tests_unit_controlplane_server_test_backup_files_LDADD = $(SERVER_LIBS) $(CHECK_LIBS)
check_PROGRAMS += tests/unit/controlplane/server/test_backups
tests_unit_controlplane_server_test_backups_SOURCES = tests/unit/controlplane/server/test_backups.c
tests_unit_controlplane_server_test_backups_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=new_file_keep
tests_unit_controlplane_server_test_backups_LDADD = $(SERVER_LIBS) $(CHECK_LIBS)
endif
