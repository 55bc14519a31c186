/* child_call.h — a call that a child makes: a request to a server under the node's identity, which
 * the server authorizes and delivers. Loop thread only. */
#ifndef BROOD_AGENT_MESSAGES_CHILD_CALL_H
#define BROOD_AGENT_MESSAGES_CHILD_CALL_H

#include "agent/messages/channel.h"
#include "agent/session/session.h"
#include "lib/model/inbox.h"

/* What all calls of a node share; borrowed. */
struct child_caller {
    const char *node;
    const struct session *session;
    struct client *client;
};

/* Borrowed for the time of the callback. */
struct child_call_result {
    const char *code;       /* of the failure, as fault_code_name; NULL: the call has succeeded */
    const char *body;       /* the reply, as one line */
    const char *detail;     /* of the failure */
    struct json_text error; /* that the recipient has replied with; size 0: none */
    enum delivered delivered;
    bool is_of_server; /* it was not delivered, and another server may do better */
    uint64_t retry_after_ms;
};
typedef void child_call_done(const struct child_call_result *result, void *data);

struct child_call {
    /* The owner may set these before each attempt. */
    char *idempotency_key; /* owned, and valid in a header; or NULL */
    uint64_t timeout_ms;

    char *query, *body;
    unsigned attempts;
    child_call_done *done;
    void *data;
};

/* Fills a zeroed call from the members `to`, `key` and `body` of a JSON object. Returns false with
 * a fault if they are invalid. Call child_call_clear in any case. */
bool child_call_read(struct child_call *call, const struct channel_origin *from,
                     struct json_text line, struct fault *fault);
void child_call_clear(struct child_call *call);

/* Sends it once, each time to another server. Calls `done` from the loop, unless the client is
 * closed first. The call must stay in place until then. */
void child_call_attempt(struct child_call *call, const struct child_caller *caller,
                        child_call_done *done, void *data);

/* The `error` of the line "result", as one line of JSON. For g_free. */
char *child_call_describe_failure(const struct child_call_result *result);

#endif
