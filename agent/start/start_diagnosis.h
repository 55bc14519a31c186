/* start_diagnosis.h — explains a failed start where errno alone does not. Reads files. */
#ifndef BROOD_AGENT_START_START_DIAGNOSIS_H
#define BROOD_AGENT_START_START_DIAGNOSIS_H

#include "model/brood.pb-c.h"

/* Why exec gave ENOENT for a file that exists: "needs the interpreter '/usr/bin/python9', which
 * does not exist". For g_free; NULL if no cause is found. */
char *interpreter_missing(const char *command);

/* Such as "limits.nofile is 2000000, and this node allows 1048576 at most (fs.nr_open)". For
 * g_free; NULL if no cause is found. Accepts NULL. */
char *refused_limit(const Brood__Limits *limits);

#endif
