/* secret_input.h — reads secrets and their keys from anywhere but the command line, which every
 * user of the machine can see. No error quotes a value. */
#ifndef BROOD_CLI_SECRET_INPUT_H
#define BROOD_CLI_SECRET_INPUT_H

#include "lib/model/auth/secret_sealing.h"
#include <cjson/cJSON.h>
#include <glib.h>

/* The keys of --secrets-key-file, for secret_keys_free. `path` NULL leaves `*keys`. False after an
 * error message. */
bool secret_read_keys(const char *path, struct secret_keys **keys);

/* Returns the text of a new --secrets-key-file, for g_free; NULL with an error. */
char *secret_generate_key(GError **error);

/* A file's text for g_free; "-" is standard input. A single line loses its line end. NULL if it
 * cannot be read, is empty or too large, or is not UTF-8. */
char *secret_read_file(const char *path, GError **error);

/* The same, but a NULL `path` means standard input, or a prompt without echo at a terminal. */
char *secret_ask(const char *prompt, const char *path, GError **error);

/* The value of an environment variable, under the same conditions. */
char *secret_read_variable(const char *name, GError **error);

/* Which values of a manifest's secrets a command reads. */
enum secret_values {
    SECRET_VALUES_NONE,      /* the manifest is not sent to a server */
    SECRET_VALUES_AVAILABLE, /* for a plan: a value that cannot be read is marked as withheld */
    SECRET_VALUES_ALL,
};

/* Replaces "from_env" and "from_file" among a spec's secrets by their values. A relative path is
 * resolved against the directory of `file`, which the spec is from. Only SECRET_VALUES_ALL can
 * fail. */
bool spec_read_secrets(cJSON *spec, const char *file, enum secret_values wanted, GError **error);

#endif
