/* environment.h — what a child sees: its arguments and its environment. Pure. */
#ifndef BROOD_AGENT_LAUNCH_DECIDE_ENVIRONMENT_H
#define BROOD_AGENT_LAUNCH_DECIDE_ENVIRONMENT_H

#include "lib/model/schema/spec.pb-c.h"
#include "lib/model/spec/parameters.h"
#include <glib.h>
#include <stdint.h>

struct environment_facts {
    const char *node;
    const char *address;          /* the host that the node advertises */
    const char *url;              /* of an exposed child; else NULL */
    const char *libraries_dir;    /* that has python/ and javascript/, or NULL */
    const char *program_dir;      /* of the agent's executable, for a spec with `api`; or NULL */
    const char *key;              /* of a worker; else NULL */
    struct parameters parameters; /* that were given for the key */
    const char *data_dir;         /* the child's own */
    const char *channel_socket;   /* its path; NULL: the child has no channel */
    const char *artifacts;        /* their directory; NULL: no artifacts */
    char *const *api_variables;   /* "NAME=path", NULL-terminated; NULL: the spec has no `api` */
    const char *git_sha;          /* the commit of the release, or NULL */
    uint64_t release, epoch;
    uint32_t incarnation;
    bool gets_state;                /* its channel begins with end_handoff */
    uint64_t due_at_ms;             /* since 1970; 0: no schedule has started it */
    Brood__PortEntry *const *ports; /* the allocated ports; none is 0 */
    size_t port_count;
    const char *user, *home, *shell; /* of the user that the child runs as; `home` may be NULL */
    const char *notify_socket;       /* NULL: it has none */
    uint64_t watchdog_usec;          /* 0: it has no watchdog */
    bool is_copy;                    /* as in Assignment */
};

/* Returns the child's complete environment: BROOD_…, PATH, PORT, LANG, HOME, USER, LOGNAME, SHELL,
 * PYTHONUNBUFFERED, the spec's variables and its secrets, which must be decrypted. ${BROOD_…} is
 * substituted in the spec's variables, and they override all others except BROOD_…. The result is a
 * NULL-terminated vector of "NAME=value", for g_strfreev. */
char **environment_variables(const Brood__ChildSpec *spec, const struct environment_facts *facts);

/* Whether only brood sets this variable. */
bool environment_is_reserved(const char *name);

/* The working directory, with ${BROOD_…} replaced. It is BROOD_DATA_DIR by default for a key and
 * for an isolated child. For g_free; NULL if there is none. */
char *environment_directory(const Brood__ChildSpec *spec, char *const *variables);

/* The command, expanded by expansion_apply. A NULL-terminated vector, for g_strfreev. */
char **environment_arguments(const Brood__ChildSpec *spec, char *const *variables);

/* The name of the application of a child with this spec, for g_free. */
char *environment_application(const Brood__ChildSpec *spec);

#endif
