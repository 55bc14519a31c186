/* environment.h — what a child sees: its arguments and its environment. Pure. */
#ifndef BROOD_AGENT_DECIDE_ENVIRONMENT_H
#define BROOD_AGENT_DECIDE_ENVIRONMENT_H

#include "model/brood.pb-c.h"
#include <glib.h>
#include <stdbool.h>
#include <stdint.h>

struct environment_facts {
    const char *node;
    const char *data_dir;  /* the child's own */
    const char *artifacts; /* their folder; NULL: it has none */
    uint64_t generation, epoch;
    uint32_t incarnation;
    uint64_t due_at_ms;             /* since 1970; 0: no schedule has started it */
    Brood__PortEntry *const *ports; /* as chosen: no zero among them */
    size_t port_count;
    const char *user, *home, *shell; /* of whom it runs as */
    const char *notify_socket;       /* NULL: it has none */
    uint64_t watchdog_usec;          /* 0: it has no watchdog */
};

/* BROOD_…, PATH, LANG, HOME, USER, LOGNAME, SHELL and the spec's own variables (in which ${BROOD_…}
 * is replaced; they win, but cannot change a BROOD_… one), its secrets, which must be plain, and
 * nothing else. A NULL-terminated vector of "NAME=value" for g_strfreev. */
char **environment_variables(const Brood__ChildSpec *spec, const struct environment_facts *facts);

/* Whether only brood sets this variable. */
bool environment_is_reserved(const char *name);

/* The working directory, with ${BROOD_…} replaced. For g_free; NULL if there is none. */
char *environment_directory(const Brood__ChildSpec *spec, char *const *variables);

/* The command with ${BROOD_…} replaced by what `variables` say; one that is not among them stays
 * as it is. A NULL-terminated vector for g_strfreev. */
char **environment_arguments(const Brood__ChildSpec *spec, char *const *variables);

#endif
