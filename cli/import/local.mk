# import: reads the configuration files of other supervisors. Pure.
noinst_LIBRARIES += cli/import/libimport.a
cli_import_libimport_a_SOURCES = \
	cli/import/calendar_event.c \
	cli/import/compose.c cli/import/compose.h \
	cli/import/compose_file.c cli/import/compose_image.c \
	cli/import/crontab.c \
	cli/import/draft.c \
	cli/import/finish.c \
	cli/import/formats.c \
	cli/import/import.h \
	cli/import/output.c \
	cli/import/pm2.c \
	cli/import/procfile.c \
	cli/import/reader.c cli/import/reader.h \
	cli/import/running.c \
	cli/import/schedule.c cli/import/schedule.h \
	cli/import/service_directory.c cli/import/service_directory.h \
	cli/import/service_tree.c \
	cli/import/supervisord.c \
	cli/import/systemd.c \
	cli/import/unit.h \
	cli/import/unit_commands.c \
	cli/import/unit_enabled.c \
	cli/import/unit_file.c \
	cli/import/unit_triggers.c \
	cli/import/unit_values.c \
	cli/import/words.c
IMPORT_LIBS = cli/import/libimport.a $(MODEL_LIBS)
