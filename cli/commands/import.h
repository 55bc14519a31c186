/* import.h — the parts of `brood import` that touch the machine and the cluster. */
#ifndef BROOD_CLI_COMMANDS_IMPORT_H
#define BROOD_CLI_COMMANDS_IMPORT_H

#include "import/import.h"

/* This machine. It borrows `directory`, the working directory. */
struct import_machine import_this_machine(const char *directory, bool may_evaluate);

/* Runs a program to its end. Its standard output, for g_free; NULL with `error` unless it exited
 * with 0. */
char *import_output_of(const char *const *command, GError **error);

/* Tries the children on the cluster, one at a time, and reports to stderr. Returns an exit code. */
int import_check(const struct import *import);

#endif
