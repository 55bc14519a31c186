#include "agent/messages/server_link.h"
#include "lib/httpd/call_link.h"
#include "lib/httpd/connections.h"
#include <fcntl.h>

struct server_link {
    const struct server_links *links;
    struct MHD_Connection *connection;
    struct link *link;    /* NULL: ended */
    GHashTable *messages; /* id → struct message */
};

struct message {
    uint64_t id;
    struct server_link *link;
    struct channel_call *call;
};

static void on_done(enum channel_outcome outcome, const struct channel_line *line, void *data)
{
    static const enum frame_kind results[] = {
        [CHANNEL_DONE] = FRAME_DONE,          [CHANNEL_TIMEOUT] = FRAME_TIMEOUT,
        [CHANNEL_ENDED] = FRAME_ENDED,        [CHANNEL_NONE] = FRAME_NO_CHANNEL,
        [CHANNEL_CLOSED] = FRAME_NOT_READY,   [CHANNEL_BUSY] = FRAME_BUSY,
        [CHANNEL_TOO_LARGE] = FRAME_TOO_LARGE};
    struct message *message = data;
    struct link_frame result = {.kind = results[outcome], .id = message->id};
    if (line != NULL) result.body = line->body;
    link_send(message->link->link, &result);
    g_hash_table_remove(message->link->messages, &result.id);
}

static void abandon(struct message *message)
{
    channel_cancel(message->call);
    on_done(CHANNEL_ENDED, NULL, message);
}

static void deliver(struct server_link *link, const struct link_frame *frame)
{
    const struct server_links *links = link->links;
    struct message *message = g_new(struct message, 1);
    *message = (struct message){.id = frame->id, .link = link};
    g_hash_table_insert(link->messages, &message->id, message);
    struct channel_order order = {.name = frame->name,
                                  .epoch = frame->epoch,
                                  .type = "message",
                                  .key = "body",
                                  .value = frame->body,
                                  .timeout_ms = frame->timeout_ms,
                                  .done = on_done,
                                  .data = message};
    enum channel_outcome refusal = CHANNEL_CLOSED;
    /* This may be one of the calls for which the agent's restart is waiting. */
    bool accepts = !links->refusing ||
                   (frame->kind == FRAME_CHILD_CALL && channels_have_own_calls(links->channels));
    if (accepts && !link_is_congested(link->link))
        message->call = frame->kind != FRAME_SEND ? channel_call(links->channels, &order, &refusal)
                                                  : channel_send(links->channels, &order, &refusal);
    if (message->call != NULL) return;
    if (refusal == CHANNEL_NONE && !links->runs(frame->name, frame->epoch, links->data))
        refusal = CHANNEL_CLOSED;
    on_done(refusal, NULL, message);
}

/* A link may outlast the server's certificate, or the trust in its CA. */
static bool is_still_trusted(const struct server_link *link)
{
    struct tls_connection *tls = connections_find(link->connection)->tls;
    struct tls_identity sender;
    return tls == NULL || tls_connection_identify(tls, &sender, NULL);
}

static void on_received(const struct link_frame *frame, void *data)
{
    struct server_link *link = data;
    struct message *known = g_hash_table_lookup(link->messages, &frame->id);
    bool is_message = frame->kind < FRAME_GOODBYE && frame->kind != FRAME_CANCEL &&
                      frame->epoch != 0 && frame->body.size > 0;
    if (is_message && known == NULL && is_still_trusted(link)) deliver(link, frame);
    else if (frame->kind != FRAME_CANCEL) server_link_end(link);
    else if (known != NULL) abandon(known);
}

static void on_broken(const char *reason, void *link)
{
    (void)reason; /* the server reports it to the callers */
    server_link_end(link);
}

/* libmicrohttpd's own support for upgrades would copy all TLS traffic through a socket pair. It
 * does not touch a suspended connection, so the link can use the session directly. */
struct server_link *server_link_open(const struct server_links *links,
                                     struct MHD_Connection *connection)
{
    int fd = MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
    gnutls_session_t tls = NULL;
    if (connections_find(connection)->tls != NULL)
        tls = MHD_get_connection_info(connection, MHD_CONNECTION_INFO_GNUTLS_SESSION)->tls_session;
    g_autofree struct server_link *link = g_new(struct server_link, 1);
    *link = (struct server_link){.links = links, .connection = connection};
    link->link = link_open(links->loop, fcntl(fd, F_DUPFD_CLOEXEC, 0), tls, NULL,
                           &(struct link_hooks){link, NULL, on_received, on_broken});
    if (link->link == NULL) return NULL;
    link->messages = g_hash_table_new_full(g_int64_hash, g_int64_equal, NULL, g_free);
    MHD_suspend_connection(connection);
    return g_steal_pointer(&link);
}

void server_link_end(struct server_link *link)
{
    if (link->link == NULL) return;
    g_autoptr(GList) messages = g_hash_table_get_values(link->messages);
    for (GList *item = messages; item != NULL; item = item->next)
        abandon(item->data);
    link_send(link->link, &(struct link_frame){.kind = FRAME_GOODBYE});
    link_close(g_steal_pointer(&link->link));
    MHD_resume_connection(link->connection);
    link->links->wake(link->links->data);
}

void server_link_free(struct server_link *link)
{
    g_assert(link->link == NULL);
    g_hash_table_unref(link->messages);
    g_free(link);
}
