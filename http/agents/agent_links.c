#include "http/agents/agent_links.h"
#include "lib/base/handles.h"
#include <string.h>

#define CONNECT_MS 3000 /* after the address is resolved */
#define IDLE_MS 30000

struct agent_links {
    uv_loop_t *loop;
    struct tls_watch *tls;
    GHashTable *all; /* set of struct agent_link */
    uint64_t last_id;
};

/* When one of these changes, new messages take a new link, and the old one becomes idle. */
struct link_identity {
    char *address, *key;
    struct tls_credentials *credentials;
    uint64_t stall_id; /* 0, or a unique number once the link has been found stalled */
};

struct agent_link {
    struct link_identity identity;
    struct agent_links *links; /* NULL: closed */
    struct link *link;
    bool upgraded, used;
    GHashTable *messages; /* id → struct agent_message; all are sent if `upgraded`, else none */
    uv_timer_t timer;     /* closes it when it is idle */
};

static guint hash_identity(const void *identity)
{
    return g_str_hash(((const struct link_identity *)identity)->address);
}

static gboolean is_same_identity(const void *first, const void *second)
{
    const struct link_identity *a = first, *b = second;
    return strcmp(a->address, b->address) == 0 && g_strcmp0(a->key, b->key) == 0 &&
           a->credentials == b->credentials && a->stall_id == b->stall_id;
}

/* ------------------------------------------------------------------ results */

static void finish(struct agent_message *message, const struct link_frame *result,
                   const char *error)
{
    g_hash_table_remove(g_steal_pointer(&message->link)->messages, &message->frame.id);
    message->done(message, result, error);
}

static void end_link(struct agent_link *link, enum frame_kind result, const char *error)
{
    g_hash_table_remove(g_steal_pointer(&link->links)->all, link);
    call_link_close(link->link);
    while (g_hash_table_size(link->messages) > 0) { /* a callback may cancel other messages */
        GHashTableIter iterator;
        void *message = NULL;
        g_hash_table_iter_init(&iterator, link->messages);
        g_hash_table_iter_next(&iterator, NULL, &message);
        finish(message, &(struct link_frame){.kind = result}, error);
    }
    g_hash_table_unref(link->messages);
    tls_credentials_unref(link->identity.credentials);
    g_free(link->identity.address);
    g_free(link->identity.key);
    HANDLES_CLOSE(g_free, link, &link->timer);
}

static void on_broken(const char *reason, void *data)
{
    struct agent_link *link = data;
    end_link(link, link->upgraded ? FRAME_ENDED : FRAME_NOT_READY, reason);
}

static void on_received(const struct link_frame *frame, void *data)
{
    struct agent_link *link = data;
    struct agent_message *message = g_hash_table_lookup(link->messages, &frame->id);
    if (frame->kind < FRAME_GOODBYE) on_broken("it sent an unexpected frame", link);
    else if (frame->kind == FRAME_GOODBYE)
        end_link(link, FRAME_NOT_READY, "it closed the connection");
    else if (message != NULL) finish(message, frame, NULL);
}

static void on_timer(uv_timer_t *timer)
{
    struct agent_link *link = timer->data;
    if (link->used || g_hash_table_size(link->messages) > 0) link->used = false;
    else on_broken("the connection is idle", link);
}

/* ------------------------------------------------------------------ connecting */

static void on_upgraded(void *data)
{
    struct agent_link *link = data;
    g_autoptr(GList) messages = g_hash_table_get_values(link->messages);
    link->upgraded = true;
    for (GList *item = messages; item != NULL; item = item->next)
        call_link_send(link->link, &((struct agent_message *)item->data)->frame);
}

static struct agent_link *link_to(struct agent_links *links, const char *address, const char *key)
{
    g_autoptr(tls_credentials) credentials = tls_watch_current(links->tls);
    struct link_identity wanted = {(char *)address, (char *)key, credentials, 0};
    struct agent_link *link = g_hash_table_lookup(links->all, &wanted);
    if (link != NULL) {
        if (!link->upgraded || !call_link_is_stalled(link->link)) return link;
        /* TCP may give up on it even after a partition has ended, and the outcome of all of its
         * messages is then unknown. A new link sends nothing until the agent has responded. */
        link->identity.stall_id = ++links->last_id;
    }
    link = g_new0(struct agent_link, 1);
    link->identity =
        (struct link_identity){g_strdup(address), g_strdup(key), g_steal_pointer(&credentials), 0};
    link->links = links;
    link->messages = g_hash_table_new(g_int64_hash, g_int64_equal);
    uv_timer_init(links->loop, &link->timer);
    link->timer.data = link;
    uv_timer_start(&link->timer, on_timer, IDLE_MS, IDLE_MS);
    static const struct stream_upgrade upgrade = {.path = LINK_PATH, .protocol = LINK_PROTOCOL};
    const struct stream_agent agent = {address, key, link->identity.credentials, CONNECT_MS};
    const struct link_hooks hooks = {link, on_upgraded, on_received, on_broken};
    link->link = call_link_dial_agent(links->loop, &agent, &upgrade, &hooks);
    g_hash_table_add(links->all, link);
    return link;
}

/* ------------------------------------------------------------------ the interface */

bool agent_links_send(struct agent_links *links, const char *address, const char *key,
                      struct agent_message *message)
{
    struct agent_link *link = link_to(links, address != NULL ? address : "", key);
    if (link->upgraded && call_link_is_congested(link->link)) return false;
    link->used = true;
    message->link = link;
    message->frame.id = ++links->last_id;
    g_hash_table_insert(link->messages, &message->frame.id, message);
    if (link->upgraded) call_link_send(link->link, &message->frame);
    return true;
}

bool agent_links_cancel(struct agent_message *message)
{
    struct agent_link *link = g_steal_pointer(&message->link);
    g_hash_table_remove(link->messages, &message->frame.id);
    if (link->upgraded && link->links != NULL)
        call_link_send(link->link,
                       &(struct link_frame){.kind = FRAME_CANCEL, .id = message->frame.id});
    return link->upgraded;
}

struct agent_links *agent_links_open(uv_loop_t *loop, struct tls_watch *tls)
{
    struct agent_links links = {loop, tls, g_hash_table_new(hash_identity, is_same_identity), 0};
    return g_memdup2(&links, sizeof links);
}

void agent_links_close(struct agent_links *links)
{
    g_autoptr(GList) all = g_hash_table_get_keys(links->all);
    for (GList *item = all; item != NULL; item = item->next)
        on_broken("the server is stopping", item->data);
    g_hash_table_unref(links->all);
    g_free(links);
}
