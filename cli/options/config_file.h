/* config_file.h — the file that --config names: options as lines `name = value`. */
#ifndef BROOD_CLI_OPTIONS_CONFIG_FILE_H
#define BROOD_CLI_OPTIONS_CONFIG_FILE_H

#include <glib.h>
#include <stdbool.h>

/* What --config is among a command's options. */
#define CONFIG_FILE_OPTION                                                                         \
    {"config",                                                                                     \
     0,                                                                                            \
     0,                                                                                            \
     G_OPTION_ARG_FILENAME,                                                                        \
     &config_file,                                                                                 \
     "Read options from 'name = value' lines; flags override them",                                \
     "FILE"}
extern char *config_file;

/* The lines `name = value` of a file as flags (`--name=value`) before those of argv[1…], so that
 * these win. Empty lines and those that begin with # are skipped. argv[0] stays first. The vector
 * is NULL-terminated, for g_strfreev; NULL with an error that names the line. */
char **config_file_merge(const char *file_text, int argc, char *const *argv, GError **error);

/* With --config among argv[1…], `*argv` and `*argc` become those of the file's lines and what was
 * given, to be parsed; they live as long as the program. False: the file cannot be read. */
bool config_file_insert(int *argc, char ***argv, GError **error);

/* --insecure, or "insecure = true". GLib would take "--insecure=false" of a plain switch for true.
 */
extern bool option_insecure;
gboolean option_insecure_parse(const char *name, const char *value, void *data, GError **error);
#define INSECURE_OPTION(help)                                                                      \
    {"insecure", 0,   G_OPTION_FLAG_OPTIONAL_ARG, G_OPTION_ARG_CALLBACK, option_insecure_parse,    \
     help,       NULL}
/* For the callback of any option that is given bare, or as true or false. */
bool option_switch_parse(const char *name, const char *value, bool *on, GError **error);

#endif
