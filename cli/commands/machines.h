/* machines.h — for the commands that remove only a part of a machine. */
#ifndef BROOD_CLI_COMMANDS_MACHINES_H
#define BROOD_CLI_COMMANDS_MACHINES_H

#include "cli/api.h"

/* Asks what is left of the machine, and prints that on stderr with the command that removes it.
 * Prints nothing if the machine is gone, or cannot be read. */
void machine_print_remains(struct api *api, const char *name);

#endif
