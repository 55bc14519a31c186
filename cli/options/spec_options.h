/* spec_options.h — the options of `brood run` that describe a child. */
#ifndef BROOD_CLI_OPTIONS_SPEC_OPTIONS_H
#define BROOD_CLI_OPTIONS_SPEC_OPTIONS_H

#include "cli/options/field_options.h"

extern const struct cli_option spec_options[];

/* The spec as JSON, for cJSON_Delete: the name, the command (NULL-terminated), and the fields of
 * the options that were parsed since the last call. Other fields have the API's defaults. */
cJSON *spec_from_options(const char *name, char **command);

#endif
