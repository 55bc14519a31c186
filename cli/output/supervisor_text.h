/* supervisor_text.h — the table row with an application's restart strategy, limits and counts. */
#ifndef BROOD_CLI_OUTPUT_SUPERVISOR_TEXT_H
#define BROOD_CLI_OUTPUT_SUPERVISOR_TEXT_H

#include "cli/output/show.h"

extern const struct listing supervisor_listing;

#endif
