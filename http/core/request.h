/* request.h — the record of one HTTP request, and its access to the state. HTTP thread only.
 *
 * A handler responds at once (response.h), or starts something that will; the connection is
 * suspended meanwhile and holds no thread. Exactly one response is given. Handlers also use
 * request_input.h, request_wait.h and request_write.h. */
#ifndef BROOD_HTTP_CORE_REQUEST_H
#define BROOD_HTTP_CORE_REQUEST_H

#include "controlplane/controlplane.h"
#include "controlplane/decide/waiters.h"
#include "http/core/request_share.h"
#include "http/core/routing.h"
#include "http/core/sharing.h"
#include "http/core/slices.h"
#include "http/core/target.h"
#include "lib/model/fault.h"
#include "lib/model/limits.h"
#include "lib/model/manifest/documents.h"
#include "lib/tls/identity.h"
#include "raft_fsm/store/access.h"
#include <glib.h>
#include <microhttpd.h>
#include <netinet/in.h>
#include <stdint.h>

struct http_thread;
struct pending_operation;
struct client_call;
struct batch_item;
struct waking;

struct request;
typedef void request_step(struct request *request);
typedef void (*write_done)(struct request *request, struct apply_result *result);
enum wake_reason { WAKE_EVENT, WAKE_TIME };
typedef void request_woken(struct request *request, enum wake_reason reason);

/* The phases only advance. A member of a batch goes from the first straight to the last. */
enum request_phase {
    REQUEST_NEW,            /* the headers are incomplete */
    REQUEST_AUTHENTICATING, /* auth_enter has neither admitted nor refused the caller yet */
    REQUEST_RECEIVING,      /* the body is being read */
    REQUEST_HANDLING        /* nothing more is read; the response is being prepared or sent */
};

/* Who has sent the request. auth/ fills it in. */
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
    /* Set with `admitted`. Called each time the request locks the state; may set `denial`. */
    void (*watch)(struct request *request, const struct state *state);
    /* Sees each fault that becomes the response. May be NULL. */
    void (*on_fault)(const struct request *request, const struct fault *fault);
};

/* How the body is received. */
struct request_upload {
    size_t max_bytes;
    bool refused;         /* the response is a refusal that waits for the rest of the body */
    size_t dropped_bytes; /* since the refusal */
    /* Receives the body in place of request->body, and may suspend the request. Its last call has
     * size 0, and leads to a response or to request_dispatch. */
    void (*sink)(struct request *request, const char *bytes, size_t size);
};

/* Which state a read needs: see reading.h. */
struct request_read {
    bool has_index;     /* it is a blocking query */
    uint64_t index;     /* ?index: it waits for a change after this index */
    uint64_t min_index; /* ?min_index: it waits until this server has applied this index */
    uint64_t wait_ms;   /* the limit for either wait */
    bool confirmed;     /* a quorum has just confirmed that this server's state is current */
    /* Where a read that waits for a change continues: see reading_wait. */
    request_woken *proceed;
};

/* See request_write.h. */
struct request_write {
    const char *idempotency_key; /* of a POST; NULL: none */
    uint64_t taken_index;        /* with a key: the index at which it first arrived */
    Brood__Condition condition;  /* see request_condition */
    write_done done;
    /* For a command that was derived from the state. It is called instead of responding if the
     * refusal is retryable, and may write again. NULL: the refusal is the response. */
    request_step *derive_again;
};

/* See response.h. */
struct request_response {
    unsigned status;             /* 0: there is no response yet */
    struct MHD_Response *handle; /* NULL again once libmicrohttpd has taken it */
    const char *text;            /* its body, if that is a string in memory; otherwise NULL */
    bool streaming;
    uint64_t shown_index;    /* X-Brood-Index; 0: as the thread knows it */
    uint64_t original_index; /* X-Brood-Original-Index; 0: the request was not resent */
    uint64_t etag;           /* modify index; 0: none */
    bool outruns_etag;       /* the body can change without it, so 304 is never sent */
};

/* See request_suspend. */
struct request_suspension {
    bool active;              /* the request waits for request_resume */
    bool lingers;             /* active, but libmicrohttpd is not told and keeps calling */
    uint64_t linger_until_ms; /* of the loop; 0: the request does not linger */
};

/* Everything that can call back; request_stop_waiting cancels all of it. */
struct request_wait {
    struct waiter waiter;
    request_woken *woken;
    enum wake_reason reason;             /* for `woken`, while that call is queued */
    request_step *then;                  /* of request_wait_until */
    struct pending_operation *operation; /* work in another thread */
    struct client_call *call;            /* an HTTP request to the leader or to an agent */
    request_step *cancel;                /* ends any other wait, without responding */
    uint64_t leader_by_ms; /* until when it waits for a leader; 0: it has not had to */
};

/* Forwarding in batches. At the leader, a carrier is the request that has brought a batch. Its
 * members share its connection, and are unknown to libmicrohttpd. */
struct request_batch {
    struct outgoing_batch *outgoing; /* at a follower; NULL: it waits for none */
    request_step *leave;             /* stops waiting for `outgoing` */
    struct request *carrier;         /* NULL: this is not a member */
    const struct batch_item *item;   /* of a member */
    request_step *on_member_response;
};

struct request {
    struct http_thread *thread;
    struct MHD_Connection *connection;
    struct request *previous, *next; /* all of the thread's */
    char id[72];                     /* X-Request-Id */
    uint64_t started_ns;

    /* What is requested. */
    enum http_method method; /* HTTP_GET for HEAD too */
    bool head;
    const struct route *route; /* NULL: none was found */
    struct target target;
    const char *arguments[TARGET_ARGUMENTS]; /* the path segments at the pattern's braces */
    bool pretty, dry_run, stale, redirect;   /* the common query parameters */
    enum goal goal;     /* what ?wait means: that of the route, unless the handler knows better */
    GString *body;      /* NULL: none */
    uint64_t server_id; /* the server that it is about; 0: none */
    struct selection *about; /* see name_filter_read; may be NULL */
    char *owned_name;        /* see request_set_name */

    /* Who sent it (sender.h). */
    struct tls_identity certificate; /* verified; of a forwarded request the first client's */
    bool from_server;                /* the connection itself has a server's certificate */
    bool forwarded;                  /* another server has sent it on behalf of a client */
    struct caller caller;            /* and what follows from that and its token (auth.h) */

    /* Progress. */
    enum request_phase phase;
    /* Starts its handling: once the body is complete, and again after a wait for a leader. */
    request_step *dispatch;
    bool waited;              /* it has waited for an event or for another process */
    bool disconnected;        /* a stream ends when its content reader is called next */
    unsigned maybe_delivered; /* children that may have received its message */

    struct request_upload upload;
    struct request_read read;
    struct request_write write;
    struct request_response response;
    struct request_suspension suspension;
    struct request_wait wait;
    struct request_batch batch;
    struct admission_ticket ticket;
    struct slices slices;
    struct sharing sharing;

    void *data; /* the handler's: see request_set_data */
    GDestroyNotify data_free;
    struct waking *waking; /* a part of `data`, if the request waits for a worker */

    char *raw;     /* the target as it came, for forwarding */
    char parsed[]; /* holds the strings of `target`, followed by `raw` */
};

/* The value of a header or a query parameter; NULL: not given. */
const char *request_header(const struct request *request, const char *name);
const char *request_parameter(const struct request *request, const char *name);

/* Attaches a handler's data, one at a time. It is freed when it is cleared or the request ends. */
void request_set_data(struct request *request, void *data, GDestroyNotify data_free);
void request_clear_data(struct request *request);
/* Replaces arguments[0] with a copy of `name`, for a request whose body names its subject. Once. */
void request_set_name(struct request *request, const char *name);

/* Since its first line was read. */
uint64_t request_age_ms(const struct request *request);

/* The state for reading; notes its index as what the response shows. */
const struct state *request_read_lock(struct request *request);
/* For details of a response that an earlier read or a write has decided. The response keeps its
 * index: with a later one, a blocking query would miss a change that was made in between. */
const struct state *request_read_lock_again(struct request *request);
void request_read_unlock(struct request *request);
/* Takes the read lock just to read the index. */
uint64_t request_state_index(struct request *request);

/* Takes the place of a response when the handler has taken over the socket. The connection stays
 * suspended. `cancel` must release the socket; the connection is closed after that. */
void request_upgrade(struct request *request);
/* Parks the connection. A stream's content reader calls it when it has nothing to send, and then
 * returns 0. */
void request_suspend(struct request *request);
/* Lets libmicrohttpd serve the connection again, if it was suspended. */
void request_resume(struct request *request);
/* Only records the suspension and counts it for the thread; libmicrohttpd is not told. */
void request_set_suspended(struct request *request, bool suspended, bool lingers);

#endif
