/* start_diagnosis.h — why the kernel finds no file where there is one: what the file names in its
 * turn is missing. */
#ifndef BROOD_AGENT_START_DIAGNOSIS_H
#define BROOD_AGENT_START_DIAGNOSIS_H

#include "model/brood.pb-c.h"

/* What is wrong with `command`, which the kernel does not find: "needs the interpreter
 * '/usr/bin/python9', which does not exist"; for g_free. NULL: nothing that can be seen, or the
 * file itself is not there. */
char *interpreter_missing(const char *command);

/* Such as "limits.nofile is 2000000, and this node allows 1048576 at most (fs.nr_open)"; for
 * g_free. NULL: none that can be seen; so for NULL. */
char *refused_limit(const Brood__Limits *limits);

#endif
