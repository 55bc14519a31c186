/* ask_servers.h — asks other servers over HTTP, in rounds, on a loop of its own. For a server that
 * cannot ask through Raft: before it is a member, or after. One thread at a time.
 */
#ifndef BROOD_SERVER_ASK_SERVERS_H
#define BROOD_SERVER_ASK_SERVERS_H

#include "client/client.h"
#include "model/brood.pb-c.h"

struct asker {
    /* Set by the caller. */
    void (*round)(void *data);
    void *data;                  /* also of each reply */
    uint64_t delay_ms, every_ms; /* before the first round, and between rounds */
    uint64_t timeout_ms;         /* of a request */
    struct tls_watch *tls;       /* NULL: plain HTTP */

    unsigned pending; /* replies that are still to come */
    bool over, interrupted;
    uv_loop_t loop;
    uv_timer_t timer;
    uv_async_t cancel;
    struct client *client;
};

/* Valid during the callback, which comes from the loop, and not after asker_stop. */
struct reply {
    const char *address;
    unsigned status;     /* HTTP's; 0: no answer */
    const void *message; /* the decoded answer, unless the request has failed */
    const char *failure; /* a sentence; NULL: success */
    bool refused;        /* asking again will not help */
};
typedef void (*reply_done)(const struct reply *reply, void *data);

/* Opens, runs rounds until asker_stop, and closes. False without an error: SIGTERM or SIGINT came,
 * perhaps earlier, while it was blocked. */
bool asker_wait(struct asker *asker, GError **error);
/* From a round or a reply. */
void asker_stop(struct asker *asker);

/* The steps of asker_wait, without signals, for a thread of its own. Any thread may cancel. */
bool asker_open(struct asker *asker, GError **error);
void asker_run(struct asker *asker);
void asker_cancel(struct asker *asker);
void asker_close(struct asker *asker);

/* `address` is host:port. The message is a Brood__ServerSelf. */
void ask_server_self(struct asker *asker, const char *address, reply_done done);
/* The message is a Brood__Cluster, as the leader sees it: a follower's own view may be stale. */
void ask_server_cluster(struct asker *asker, const char *address, reply_done done);
/* Asks that `self`, which has a directory token, be added in the place of server `replaces` (0: of
 * none). */
void ask_server_to_add(struct asker *asker, const char *address, const Brood__ServerSelf *self,
                       uint64_t replaces, reply_done done);
/* Reports the release that server `id` runs. No reply: the state shows whether it arrived. */
void ask_server_to_note(struct asker *asker, const char *address, uint64_t id,
                        const Brood__ServerRelease *release);
/* Asks that the token with this hash become the first admin's. No reply either. */
void ask_server_to_bootstrap(struct asker *asker, const char *address, const char *hash);

#endif
