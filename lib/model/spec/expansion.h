/* expansion.h — which fields of a spec expand brood's variables, such as ${BROOD_NAME}. The
 * validator, the command line, the scheduler and the node share this definition
 * (docs/reference/environment.md). Pure; any thread. */
#ifndef BROOD_MODEL_SPEC_EXPANSION_H
#define BROOD_MODEL_SPEC_EXPANSION_H

#include "lib/model/json/json_path.h"
#include "lib/model/schema/spec.pb-c.h"

enum expansion {
    EXPANDS_FREE_TEXT, /* the value is data, in which "${" has no meaning */
    EXPANDS_NOTHING,
    EXPANDS_FOREIGN, /* nothing, but references other than brood's are left for the program */
    EXPANDS_NAMES,   /* BROOD_NAME, BROOD_SERVICE and BROOD_REPLICA, which the servers know too */
    EXPANDS_ALL,     /* all BROOD_ variables; other references are left for a shell */
    EXPANDS_CHECK,   /* like EXPANDS_ALL, without those of the channel */
    EXPANDS_HOOK,    /* like EXPANDS_CHECK, with MAINPID */
};
/* What the field of that name in a message of `type` expands. */
enum expansion expansion_of(const ProtobufCMessageDescriptor *type, const char *field);

/* The length of the "${BROOD_…}" or "${MAINPID}" with which `text` begins, or 0. */
size_t expansion_reference_size(const char *text);

/* The length of the "${PORT}" or "$PORT" with which `text` begins, or 0. */
size_t expansion_port_size(const char *text);

/* Returns false with FAULT_INVALID if a field refers to a variable that it does not expand, or that
 * this child never has. `has_key`: the child may be a worker. `fault` may be NULL. */
bool expansion_check(const Brood__ChildSpec *spec, bool has_key, const struct json_path *at,
                     struct fault *fault);

/* Whether any field of the spec expands ${BROOD_KEY}. */
bool expansion_uses_key(const Brood__ChildSpec *spec);

/* The name of the variable for a port label, for g_free. */
char *expansion_port_name(const char *label);
/* Returns `text` with each reference replaced, for g_free. `variables` are `count` strings of the
 * form NAME=value. An unset variable is empty, and values are not expanded again. If PORT is
 * set, it replaces ${PORT}, and also $PORT unless the text has white space, as a script has. */
char *expansion_apply(const char *text, char *const *variables, size_t count);
/* The child's variables of EXPANDS_NAMES in that form, for g_strfreev. `node` is its node, and may
 * be NULL unless it is a replica of a per-node service. */
char **expansion_names(const Brood__ChildSpec *spec, const char *node);
/* Expands all fields of EXPANDS_NAMES in a spec that owns its strings. */
void expansion_apply_names(Brood__ChildSpec *spec, const char *node);

#endif
