/* spec_options.h — the options of `brood run` that describe a child. */
#ifndef BROOD_CLI_OPTIONS_SPEC_OPTIONS_H
#define BROOD_CLI_OPTIONS_SPEC_OPTIONS_H

#include <cjson/cJSON.h>
#include <glib.h>
#include <stdbool.h>

extern const GOptionEntry spec_options[];

/* The spec as JSON: the name, the command, and what the options say; what they leave out has the
 * API's defaults. NULL after a sentence on stderr about an option that cannot be read. */
cJSON *spec_from_options(const char *name, char **command);

/* Pure. "K=V" into an object; false when there is no "=", or nothing before it. */
bool spec_add_pair(cJSON *object, const char *text);
/* Pure. "http=8080", or "http" for a free one. */
bool spec_add_port(cJSON *object, const char *text);

#endif
