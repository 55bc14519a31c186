/* routes.h — the one table of what can be asked. */
#ifndef BROOD_HTTP_ROUTES_H
#define BROOD_HTTP_ROUTES_H

#include "controlplane/decide/waiters.h"
#include "http/target.h"
#include <stdbool.h>
#include <stddef.h>

struct request;
struct state;

enum http_method { HTTP_GET, HTTP_PUT, HTTP_POST, HTTP_PATCH, HTTP_DELETE, HTTP_METHODS };

/* The method of a request line; HEAD counts as GET. HTTP_METHODS for any other. */
enum http_method http_method_from_name(const char *name);
const char *http_method_name(enum http_method method);

enum route_kind {
    ROUTE_LOCAL, /* answered by this server as it is */
    ROUTE_READ,  /* shows the state: through the leader, unless ?stale */
    ROUTE_STALE, /* shows this server's state, always */
    ROUTE_WHOLE, /* shows all of the state, which is too much to be passed on: this server's own,
                  * once it has what the leader had when it was asked; ?stale: as it is */
    ROUTE_WRITE, /* proposes commands: on the leader alone */
    ROUTE_SEND,  /* goes to children, past the log: through the leader, unless ?stale */
};

struct route {
    enum http_method method;
    const char *pattern;
    enum route_kind kind;
    /* Answers, or starts what will answer. For reads it is called when the state may be shown. */
    void (*handle)(struct request *request);
    /* What a blocking query of this route waits for; false after an answer that says what is wrong.
     * NULL: it cannot block. */
    bool (*interest)(struct request *request, struct waiter_interest *interest);
    size_t body_max;            /* 0: LIMIT_BODY_BYTES */
    const char *parameters[10]; /* of its own, besides those of its kind; NULL at the end */
};

extern const struct route routes[];
extern const size_t route_count;
#define ROUTES_MAX                                                                                 \
    80 /* route_count is less: metrics have a row for each and one for the unknown                 \
        */

enum route_answer { ROUTE_FOUND, ROUTE_UNKNOWN, ROUTE_WRONG_METHOD };
/* `route` and `arguments` are set with ROUTE_FOUND; `allow` (at least 64 bytes) with
 * ROUTE_WRONG_METHOD: the value of the Allow header, and "" otherwise. */
enum route_answer routes_find(enum http_method method, const struct target *target,
                              const struct route **route, const char *arguments[TARGET_ARGUMENTS],
                              char allow[64]);

/* The parameters that every route of a kind takes, NULL at the end. */
const char *const *routes_common_parameters(const struct route *route);

#endif
