# import: reads the configuration files of other supervisors. Pure.
noinst_LIBRARIES += import/libimport.a
import_libimport_a_SOURCES = \
	import/calendar_event.c \
	import/compose.c import/compose.h \
	import/compose_file.c \
	import/crontab.c \
	import/draft.c \
	import/finish.c \
	import/formats.c \
	import/import.h \
	import/output.c \
	import/pm2.c \
	import/procfile.c \
	import/reader.c import/reader.h \
	import/running.c \
	import/schedule.c import/schedule.h \
	import/service_directory.c import/service_directory.h \
	import/service_tree.c \
	import/supervisord.c \
	import/systemd.c \
	import/unit.h \
	import/unit_commands.c \
	import/unit_enabled.c \
	import/unit_file.c \
	import/unit_triggers.c \
	import/unit_values.c \
	import/words.c
IMPORT_LIBS = import/libimport.a $(MODEL_LIBS) $(YAML_LIBS)
