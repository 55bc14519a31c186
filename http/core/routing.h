/* routing.h — what a route is, and how the route of a request is found in a table. Pure. */
#ifndef BROOD_HTTP_CORE_ROUTING_H
#define BROOD_HTTP_CORE_ROUTING_H

#include "controlplane/decide/waiters.h"
#include "http/core/target.h"
#include "lib/model/outcome.h"
#include <stddef.h>

struct request;

enum http_method { HTTP_GET, HTTP_PUT, HTTP_POST, HTTP_PATCH, HTTP_DELETE, HTTP_METHODS };

/* The method of a request line; HEAD counts as GET. HTTP_METHODS for any other. */
enum http_method http_method_from_name(const char *name);
const char *http_method_name(enum http_method method);

/* Which server runs the handler. */
enum route_where {
    HERE = 1,   /* the one that received the request, even without a leader */
    ANY_SERVER, /* the same, for a read of the replicated state: see reading.h */
    ON_LEADER,  /* a follower forwards the request, unless it is a read with ?stale */
};

/* What a caller needs. A token's rights (Brood__Rule) keep their numbers. */
enum route_right {
    RIGHT_READ = BROOD__RULE__RIGHT__READ,
    RIGHT_OPERATE = BROOD__RULE__RIGHT__OPERATE,
    RIGHT_DEPLOY = BROOD__RULE__RIGHT__DEPLOY,
    RIGHT_ADMIN = BROOD__RULE__RIGHT__ADMIN,
    RIGHT_METRICS = BROOD__RULE__RIGHT__METRICS,
    RIGHT_BACKUP = BROOD__RULE__RIGHT__BACKUP,
    RIGHT_CALL = BROOD__RULE__RIGHT__CALL,
    RIGHT_VISIT = BROOD__RULE__RIGHT__VISIT,
    RIGHT_PUBLIC,    /* nothing: it shows nothing of the cluster's state */
    RIGHT_KNOWN,     /* any valid credentials */
    RIGHT_AGENT,     /* the node in the path itself; an admin does not qualify */
    RIGHT_JOIN,      /* a join token */
    RIGHT_SERVER,    /* to be a server of this cluster, or one that joins it */
    RIGHT_BOOTSTRAP, /* to be on a server's machine, or to have a client certificate */
};

/* What a token needs its right for. This much is checked before the body is read. A write is
 * checked again, with all that it touches, when its command is applied. */
enum route_scope {
    SCOPE_NONE = 1,    /* the right is not one that a token has */
    SCOPE_ALL,         /* the whole cluster */
    SCOPE_ANY,         /* anything: the response belongs to no scope */
    SCOPE_EACH,        /* each object that is listed or written; any scope passes here */
    SCOPE_CHILD,       /* the service, child or registered name in the path */
    SCOPE_APPLICATION, /* the application in the path */
    SCOPE_GROUP,       /* the group in the path, or all of its members */
    SCOPE_ROLLOUT,     /* all that the rollout in the path changes */
};

/* In lower case, without the prefix; static. */
const char *route_right_name(enum route_right right);
const char *route_scope_name(enum route_scope scope);

struct route {
    enum http_method method;
    const char *pattern;
    enum route_right right;
    enum route_scope scope;
    bool servers_too;     /* a server may call it without the right */
    bool readers_may_try; /* with ?dry_run, `read` is enough: see access_dry_run */
    bool delivers;        /* its body is a message for a child, and its problems have `delivered` */
    bool awaits_reply;    /* that message is a call, and the response is the child's reply */
    bool takes_yaml;      /* the body is a manifest or spec: see request_read_document */
    bool takes_bytes;     /* the body may have any content type */
    bool is_routine;      /* a POST that changes nothing, and is too frequent for the audit log */
    bool is_repeatable;   /* a write that does no harm if it is executed twice */
    bool registers_node;  /* a refusal explains why the sender's node is absent */
    bool renews_certificate; /* the sender's certificate may have expired */
    enum route_where where;
    /* For a read on ANY_SERVER: whether this request is treated as ON_LEADER. May be NULL. */
    bool (*needs_leader)(const struct request *request);
    bool cannot_forward;   /* a follower that is behind cannot relay the leader's response */
    bool upgrades;         /* a GET that has an effect, and whose connection becomes a WebSocket */
    bool describes_server; /* its ?stale response is meaningful even without a state */
    /* Responds now or later. For a read, the state is as recent as the request requires. */
    void (*handle)(struct request *request);
    int action; /* for a handler that several routes share: the `kind` of its command */
    /* Describes what a blocking query waits for; false after responding with a problem. NULL: the
     * route cannot block. */
    bool (*interest)(struct request *request, struct waiter_interest *interest);
    enum waiter_kind waiter; /* for reading_interest, as is the next */
    unsigned topics;
    /* For a body that is not JSON and not kept in memory: called once the headers are accepted, it
     * sets request->upload.sink if there is a body, or responds. False with a fault. May be NULL.
     */
    bool (*receive)(struct request *request, struct fault *fault);
    enum goal goal;        /* what ?wait means (waiting.h); GOAL_NONE: the route has no ?wait */
    bool asks_outcome;     /* it waits for an earlier write, so ?wait may name the goal of that */
    bool wakes_worker;     /* a failed start is temporary, because the next request tries again */
    bool needs_worker;     /* it may first wait for a key to wake: see workers_await */
    bool may_join_rollout; /* which may also change workloads outside the token's scope */
    size_t body_max;       /* 0: LIMIT_BODY_BYTES */
    const char *parameters[13]; /* besides routes_common_parameters; ends with NULL */
};

/* The first row that matches is used. */
struct route_list {
    const struct route *rows;
    size_t count;
};
/* The pattern of the dashboard's files. */
#define ROUTE_ASSET "/{file}"
/* More than any count: the metrics have a row for each route, and one for unknown paths. */
#define ROUTES_MAX 192

enum route_match { ROUTE_FOUND, ROUTE_UNKNOWN, ROUTE_WRONG_METHOD };
/* `route` and `arguments` are set with ROUTE_FOUND; `allow` (at least 64 bytes) with
 * ROUTE_WRONG_METHOD: the value of the Allow header, and "" otherwise. */
enum route_match routes_find(const struct route_list *routes, enum http_method method,
                             const struct target *target, const struct route **route,
                             const char *arguments[TARGET_ARGUMENTS], char allow[64]);

/* Sets FAULT_NOT_FOUND, which names the route that the client probably means, and returns false.
 * `raw` is the target as the client has sent it. */
bool route_advice_not_found(const struct route_list *routes, const struct target *target,
                            const char *raw, struct fault *fault);
/* Sets FAULT_NOT_ALLOWED, and returns false. `allow` lists the methods that the path has. */
bool route_advice_not_allowed(const struct route_list *routes, const struct target *target,
                              const char *method, const char *allow, struct fault *fault);

/* Whether its response is a stream that ?follow keeps open. */
bool route_can_follow(const struct route *route);

/* Whether the route may wait without being asked by ?wait: for ?timeout_ms, or for a worker. */
bool route_always_waits(const struct route *route);

/* The parameters that follow from the route's `where` and `interest`; ends with NULL. */
const char *const *routes_common_parameters(const struct route *route);

#endif
