/* settings_options.h — the options for the backup policy and the API's names. `cluster set` changes
 * these settings, and `init` passes their initial values to the first server. Main thread only. */
#ifndef BROOD_CLI_OPTIONS_SETTINGS_OPTIONS_H
#define BROOD_CLI_OPTIONS_SETTINGS_OPTIONS_H

#include "cli/options/options.h"
#include "lib/model/server_settings.h"

/* Each row validates its value. Its target is a `char *`: the text as given, or NULL. */
extern const struct cli_option settings_options[];
/* The same options for server.conf, where they apply only to a cluster that lacks the setting. */
extern const struct cli_option initial_settings_options[];

/* The settings that were given with either table. Static, and never NULL. */
const Brood__ServerSettings *settings_options_given(void);

#endif
