/* request.h — one HTTP request from its first line to its last byte. HTTP thread only.
 *
 * A handler responds at once (response.h), or starts something that will; the connection is
 * suspended meanwhile and holds no thread. Exactly one response is given. */
#ifndef BROOD_HTTP_REQUEST_H
#define BROOD_HTTP_REQUEST_H

#include "controlplane/controlplane.h"
#include "controlplane/decide/waiters.h"
#include "http/admission.h"
#include "http/auth/gate.h"
#include "http/routes.h"
#include "http/sharing.h"
#include "http/slices.h"
#include "http/target.h"
#include "lib/model/fault.h"
#include "lib/model/manifest/documents.h"
#include "lib/tls/identity.h"
#include <cjson/cJSON.h>
#include <glib.h>
#include <microhttpd.h>
#include <protobuf-c/protobuf-c.h>
#include <stdbool.h>
#include <stdint.h>

struct http_thread;
struct pending_operation;
struct client_call;
struct batch_item;

struct request;
typedef void (*write_done)(struct request *request, struct apply_result *result);
enum wake_reason { WAKE_EVENT, WAKE_TIME };

struct request {
    struct http_thread *thread;
    struct MHD_Connection *connection;
    struct request *previous, *next; /* all of the thread's */

    enum http_method method; /* HTTP_GET for HEAD too */
    bool head;
    const struct route *route; /* NULL: none was found */
    struct target target;
    const char *arguments[TARGET_ARGUMENTS]; /* the path segments at the pattern's braces */
    GString *body;                           /* NULL: none */
    size_t body_max, body_dropped;
    /* Receives the body in place of `body`, and may suspend the request. Its last call has size 0,
     * and leads to a response or to request_dispatch. */
    void (*sink)(struct request *request, const char *bytes, size_t size);
    uint64_t stored_bytes; /* of the body, which the sink has put on this server's disk */
    char id[72];           /* X-Request-Id */
    uint64_t started_ns;

    /* Who sent it (sender.h). */
    struct tls_identity certificate; /* verified; of a forwarded request the first client's */
    bool from_server;                /* the connection itself has a server's certificate */
    struct caller caller;            /* and what follows from that and its token (gate.h) */

    /* The common parameters. */
    bool pretty, dry_run, stale, redirect, forwarded;
    bool has_index;
    bool confirmed; /* a quorum has just confirmed that this server's state is current */
    /* Where a read that waits for a change continues: see reading_wait. */
    void (*continue_read)(struct request *request, enum wake_reason reason);
    uint64_t min_index, index, wait_ms;
    uint64_t leader_by_ms;       /* until when it waits for a leader; 0: it has not had to */
    const char *idempotency_key; /* of a POST; NULL: none */
    uint64_t taken_revision;     /* with a key: the revision at which it first arrived */

    /* The response. */
    uint64_t shown_index;    /* X-Brood-Index; 0: as the thread knows it */
    uint64_t original_index; /* X-Brood-Original-Index; 0: the request was not resent */
    uint64_t etag;           /* modify index; 0: none */
    struct MHD_Response *response;
    const char *response_text; /* its body, if that is a string in memory; otherwise NULL */
    unsigned status;
    bool streaming;

    /* Progress. */
    bool examined;            /* it has passed the gate, or was refused */
    bool refused;             /* the response is a refusal that waits for the rest of the body */
    bool begun;               /* the body is complete, the handler has been called */
    bool suspended;           /* it waits for request_resume */
    bool lingers;             /* suspended, but libmicrohttpd is not told and keeps calling */
    uint64_t linger_until_ms; /* of the loop; 0: the request does not linger */
    unsigned maybe_delivered; /* children that may have received its message */
    bool waited;
    bool disconnected; /* a stream ends when its content reader is called next */
    struct waiter waiter;
    void (*woken)(struct request *request, enum wake_reason reason);
    enum wake_reason wake_reason; /* for `woken`, while that call is queued */
    struct admission_ticket ticket;
    struct pending_operation *pending;
    write_done written;
    struct client_call *call;                /* a forwarded request, or a proxied stream */
    void (*cancel)(struct request *request); /* ends any other wait, without responding */

    /* Forwarding in batches. At the leader, a carrier is the request that has brought a batch. Its
     * members share its connection, and are unknown to libmicrohttpd. */
    struct outgoing_batch *outgoing_batch; /* at a follower; NULL: it waits for none */
    struct request *carrier;               /* NULL: this is not a member */
    const struct batch_item *item;         /* of a member */
    void (*on_member_response)(struct request *carrier);

    /* For the handler. */
    uint64_t number;
    void *data; /* see request_set_data */
    GDestroyNotify data_free;
    struct slices slices;
    struct sharing sharing;

    Brood__Condition condition; /* see request_condition */
    struct selection *about;    /* see about_read; may be NULL */
    char *owned_name;           /* see request_set_name */
    char *raw;                  /* the target as it came, for forwarding */
    char parsed[];
};

/* The driver's callbacks (lib/httpd/driver.h); `cls` is the thread, `data` the request. */
void *request_open(void *cls, const char *uri, struct MHD_Connection *connection);
enum MHD_Result request_handle(void *cls, struct MHD_Connection *connection, const char *url,
                               const char *method, const char *version, const char *upload,
                               size_t *upload_size, void **state);
void request_completed(void *cls, struct MHD_Connection *connection, void **state,
                       enum MHD_RequestTerminationCode why);
bool request_disconnected(void *data);

/* Creates a member, for request_free. The carrier and `item` must outlive it. */
struct request *request_new_member(struct request *carrier, const struct batch_item *item);
/* Executes it. The carrier's on_member_response is called once, possibly before this returns. */
void request_start_member(struct request *request);
/* Cancels what the request waits for, counts and audits it, and frees it. */
void request_free(struct request *request);

/* Routes the request once its body is complete, and again after it has waited for a leader. */
void request_dispatch(struct request *request);

/* The value of a header; NULL: not given. */
const char *request_header(const struct request *request, const char *name);
const char *request_parameter(const struct request *request, const char *name);

/* Reads an RFC 3339 time as milliseconds since 1970; `*at_ms` is unchanged if the parameter is
 * absent. Returns false after responding with a problem. */
bool request_time(struct request *request, const char *name, uint64_t *at_ms);
/* As target_flag and target_number; false after responding with a problem. */
bool request_flag(struct request *request, const char *name, bool *value);
bool request_number(struct request *request, const char *name, uint64_t min, uint64_t max,
                    uint64_t *value);

/* Attaches a handler's data, one at a time. It is freed when it is cleared or the request ends. */
void request_set_data(struct request *request, void *data, GDestroyNotify data_free);
void request_clear_data(struct request *request);
/* Replaces arguments[0] with a copy of `name`, for a request whose body names its subject. Once. */
void request_set_name(struct request *request, const char *name);

/* Reads the body as a message of `type`; no body is treated as {}. NULL after responding with a
 * problem. The caller frees it with message_free. */
void *request_decode(struct request *request, const ProtobufCMessageDescriptor *type);

/* The same for what another part of brood sends: see json_decode_tolerant. */
void *request_decode_tolerant(struct request *request, const ProtobufCMessageDescriptor *type);

/* Like request_decode, for a PATCH. It refuses a field that is null, which one client would send to
 * keep a value and another to remove it. A message cannot tell an empty list or map from an absent
 * one, so on success `*fields` is set to the body, for cJSON_Delete. `fields` may be NULL. */
void *request_decode_patch(struct request *request, const ProtobufCMessageDescriptor *type,
                           cJSON **fields);

/* The body as a tree for cJSON_Delete; a missing body is an error. NULL after responding with a
 * problem. */
cJSON *request_parse_body(struct request *request);

/* Calls document_read for the body, which is JSON or YAML; a missing body is an error. */
cJSON *request_read_document(struct request *request, const struct reader_shape *shape,
                             GArray *mistakes);

/* Reads the body as a spec of `type`, and validates it with `check`, which may be called repeatedly
 * (see mistakes_find). Returns false after responding with all errors. */
bool request_read_spec(struct request *request, const ProtobufCMessageDescriptor *type,
                       mistakes_check *check, void *data);

/* Since its first line was read. */
uint64_t request_age_ms(const struct request *request);

/* For what takes no body: nothing, or {}. False after responding with a problem. */
bool request_check_empty(struct request *request);

/* The state for reading; notes its revision as what the response shows. */
const struct state *request_read_lock(struct request *request);
/* For details of a response that an earlier read or a write has decided. The response keeps its
 * index: with a later one, a blocking query would miss a change that was made in between. */
const struct state *request_read_lock_again(struct request *request);
void request_read_unlock(struct request *request);
/* Takes the read lock just to read the revision. */
uint64_t request_revision(struct request *request);

/* Waits for `request->waiter.interest` (with .after and .deadline_ms set), then calls `woken`. */
void request_wait(struct request *request,
                  void (*woken)(struct request *request, enum wake_reason reason));

/* For the thread: the request's waiter has fired. Calls `woken` in the client's turn. */
void request_wake(struct request *request, enum wake_reason reason);
/* For the thread: the operation has come back. Takes ownership of it, and calls its `finished`. */
void request_finish_operation(struct pending_operation *pending);

/* Requests a barrier or a lease from the control plane. `finished` is called in this thread, and
 * the operation is cleared when it returns. */
typedef void (*operation_finished)(struct request *request, struct operation *operation);
void request_barrier(struct request *request, operation_finished finished);
void request_renew(struct request *request, const char *node, const Brood__LeaseRequest *renewal,
                   operation_finished finished);

/* The same for work of any other thread, which ends it by calling the operation's `done`. */
struct operation *request_start_operation(struct request *request, operation_finished finished);

/* Reads If-Match and If-None-Match: sets `*condition`, which the request owns; NULL with neither.
 * The state machine evaluates it. False after responding with a problem. */
bool request_condition(struct request *request, Brood__Condition **condition);
/* Sets request->idempotency_key. Returns false with a fault if the header is invalid. */
bool request_read_idempotency_key(struct request *request, struct fault *fault);
/* Proposes the command, which stays the caller's, with the request's Idempotency-Key; with ?dry_run
 * only tries it. Then responds with a refusal, or calls `done`, which borrows the result. */
void request_write(struct request *request, Brood__Command *command, write_done done);
/* A command on the stack that borrows its one member: COMMAND(PUT_CHILD, .put_child = &put). */
#define COMMAND(KIND, member)                                                                      \
    (&(Brood__Command){.base = PROTOBUF_C_MESSAGE_INIT(&brood__command__descriptor),               \
                       .kind_case = BROOD__COMMAND__KIND_##KIND,                                   \
                       member})

/* Sends a response that response.h has built. Takes ownership of `response`. */
void request_respond(struct request *request, unsigned status, struct MHD_Response *response);
/* Takes the place of a response when the handler has taken over the socket. The connection stays
 * suspended. `cancel` must release the socket; the connection is closed after that. */
void request_upgrade(struct request *request);
/* Parks the connection. A stream's content reader calls it when it has nothing to send, and then
 * returns 0. */
void request_suspend(struct request *request);
/* Lets libmicrohttpd serve the connection again, if it was suspended. */
void request_resume(struct request *request);

/* Cancels request->call, if any. Its `done` callback then finds request->call NULL. */
void request_cancel_call(struct request *request);
/* Cancels everything that would call back. */
void request_stop_waiting(struct request *request);
/* The server is closing: ends whatever the request waits for. */
void request_abort(struct request *request);

#endif
