/* ignore_rules.h — patterns in the syntax of gitignore(5). Pure; any thread. */
#ifndef BROOD_CLI_MANIFEST_IGNORE_RULES_H
#define BROOD_CLI_MANIFEST_IGNORE_RULES_H

#include <glib.h>

/* Parses one pattern from each line. The result is for g_ptr_array_unref. */
GPtrArray *ignore_rules_parse(const char *text);

/* Whether the last rule that matches `path` excludes it. The path is relative to the directory of
 * the rules. As in git, the caller does not look into a directory that is excluded. */
bool ignore_rules_exclude(const GPtrArray *rules, const char *path, bool is_directory);

#endif
