/* auth.h — authentication and authorization. Every request passes here before its body is read, and
 * is checked again while it waits. See docs/guides/tokens.md. HTTP thread only. */
#ifndef BROOD_HTTP_AUTH_AUTH_H
#define BROOD_HTTP_AUTH_AUTH_H

#include "lib/model/limits.h"
#include "raft_fsm/store/access.h"
#include <netinet/in.h>

struct request;
struct http_thread;

/* The client's address, as the forwarding server saw it. */
#define AUTH_FROM_HEADER "X-Brood-From"

struct caller {
    Brood__Token__Kind kind;
    char name[LIMIT_CHILD_NAME_SIZE + 8]; /* as in Brood__Caller */
    char from[INET6_ADDRSTRLEN];
    bool proxied;                /* a trusted proxy has passed the request on */
    char hash[TOKEN_HASH_SIZE];  /* of its token; "": it has given none */
    struct token_record *record; /* NULL: it has no valid token */
    const Brood__Token *rules;   /* for raft_fsm/store/access.h: the token, if it is a user's */
    bool is_child;               /* its token comes from a spec's `api` */
    bool by_local_token;         /* which no other server knows */
    char *authorization; /* the Authorization header, or what its session stands for; may be NULL */
    const char *session_key;     /* NULL: it does not use a browser's session */
    uint64_t session_expires_ms; /* since 1970 */

    bool admitted;
    bool confirmed;       /* the leader knows its token */
    bool audited;         /* its audit line is written, or another server writes it */
    struct fault *denial; /* replaces any response; NULL: none */
};

/* Once the route is known. Sets caller.admitted or responds, at once or after a wait. */
void auth_enter(struct request *request);
/* Responds with the fault. A 401 or 403 is also counted, logged and perhaps held back. Returns
 * false. */
bool auth_refuse(struct request *request, const struct fault *fault);
/* Is an admitted request still allowed? False after refusing it. */
bool auth_check_again(struct request *request);
/* Is this a dry run by a token that may deploy nothing, on a route that allows that? */
bool auth_is_preview(const struct request *request);
/* With the read lock held: sets caller.denial if what the path names is out of the token's scope in
 * this state, or a reader's token is revoked. So no handler shows what has been forbidden since the
 * request came. */
void auth_watch(struct request *request, const struct state *state);
/* Ends the thread's waiting reads and streams that are no longer allowed. */
void auth_review(struct http_thread *thread);

/* Its strings belong to the request. */
Brood__Caller auth_caller(struct request *request);
/* Writes the request's audit line, if it needs one and has none yet. See audit_action. */
void auth_audit(struct request *request, const char *outcome, uint64_t index);
/* At the request's end. */
void auth_leave(struct request *request);

#endif
