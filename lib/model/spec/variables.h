/* variables.h — environment files, and variables in a command, in systemd's syntax. Pure; any
 * thread. */
#ifndef BROOD_MODEL_SPEC_VARIABLES_H
#define BROOD_MODEL_SPEC_VARIABLES_H

#include <glib.h>

/* An empty table of name → value, which owns both. */
GHashTable *variables_new(void);

/* Sets the variables that an EnvironmentFile= with this text assigns. A line without '=' or with an
 * invalid name ("export X=1") is skipped. */
void variables_parse(GHashTable *variables, const char *text);

/* Replaces the word $X by the words of that value, ${X} by the value as it is, and $$ by $. An
 * unset variable is empty. A vector for g_strfreev, or NULL if it would have more than
 * LIMIT_EXEC_STRINGS words or LIMIT_ENV_FILE_BYTES bytes. */
char **variables_expand(GHashTable *variables, char *const *words, size_t count);

#endif
