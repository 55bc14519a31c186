/* config_file.h — the file that --config names: options as lines `name = value`. */
#ifndef BROOD_CLI_OPTIONS_CONFIG_FILE_H
#define BROOD_CLI_OPTIONS_CONFIG_FILE_H

#include "cli/options/options.h"

/* The option --config, which a command with `has_config_file` gets after its own. */
extern const struct cli_option config_file_options[];

/* The lines `name = value` of a file as flags (`--name=value`) before those of argv[1…], so that
 * these win. Empty lines and those that begin with # are skipped. argv[0] stays first. The vector
 * is NULL-terminated, for g_strfreev; NULL with an error that names the line. */
char **config_file_merge(const char *file_text, int argc, char *const *argv, GError **error);

/* A copy of the NULL-terminated `argv` for g_strfreev, merged with the file if --config is among
 * argv[1…]. NULL: the file cannot be read. */
char **config_file_expand(char *const *argv, GError **error);

/* Returns the value that counts for `name`, which is the last, for g_free; NULL if it is not set.
 */
char *config_file_get(const char *file_text, const char *name);
/* Returns the text with `name` set to `value`, a single line, for g_free. It replaces the line that
 * counts, or else an example "#name = …", or else is appended. A NULL value turns the line that
 * counts into a comment. All other lines are kept. */
char *config_file_set(const char *file_text, const char *name, const char *value);
/* The same for a repeatable option whose values have the form KEY=VALUE, like `pair`. It replaces
 * the last line with the same key, or else is appended. */
char *config_file_set_pair(const char *file_text, const char *name, const char *pair);

#endif
