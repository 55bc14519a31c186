#include "agent/exposure.h"
#include "agent/messages/server_link.h"
#include "lib/base/clock.h"
#include "lib/base/compare.h"
#include "lib/base/deadline.h"
#include "lib/base/message.h"
#include "lib/httpd/route_message.h"
#include "lib/model/spec/spec.h"
#include <string.h>

/* A link needs no certificate, so its memory is bounded. */
#define LINKS_MAX 128
#define SUBSCRIPTIONS_MAX (2 * LIMIT_SERVICES)
#define LINK_SAVES_MAX (2 * LIMIT_NODE_CHILDREN) /* a proxy requests one for each process */
#define ORPHANED_SAVES_MAX (4 * LINK_SAVES_MAX)
#define SUBSCRIBE_PAUSE_MS 20 /* so that a burst of subscriptions costs one search */
#define OUTDATED_MAX_MS 3000  /* how long an outdated link may last for its requests in progress */
#define FENCES_PER_EPOCH 65536

struct exposed_ports {
    uv_loop_t *loop;
    const char *node;
    const struct manager *manager;
    struct exposure_hooks hooks;
    GPtrArray *links;      /* struct proxy_link, borrowed */
    GHashTable *changed;   /* the names that `timer` will review */
    uint64_t search_ms;    /* when it will review all names; UINT64_MAX: never */
    GQueue orphaned_saves; /* struct proxy_save, whose link has ended */
    struct deadline timer;
};

struct proxy_link {
    struct exposed_ports *exposure;
    struct MHD_Connection *connection;
    struct link *link; /* NULL: ended */
    void (*resumed)(void *data);
    void *data;
    GTree *proofs;      /* not a hash table, because the peer chooses the keys */
    GHashTable *offers; /* name → struct offer */
    GQueue saves;       /* struct proxy_save */
    uint64_t heard_ms;
    uint64_t outdated_ms; /* since when the secret of one of its offers is replaced; 0: none is */
};

/* What one proxy knows about one child. */
struct offer {
    uint64_t fence;                    /* of the process that is offered; 0: none is */
    unsigned unconfirmed;              /* withdrawals */
    char secret[ROUTE_PROOF_SIZE + 1]; /* that the proxy has proved to know */
    bool is_busy;
    bool was_busy; /* at any time, so the proxy may have a confirmed connection */
};

/* A SAVE in progress. It cannot be cancelled, so it may outlive its link and the module. */
struct proxy_save {
    struct proxy_link *link; /* NULL: it has ended */
    GQueue *queue;           /* that has `place`, or NULL */
    GList place;
    uint64_t number;
    char name[LIMIT_CHILD_NAME_SIZE + 1];
};

/* ------------------------------------------------------------------ offers */

/* Returns the exposed port if the child takes requests, and otherwise 0. */
static uint32_t open_port(const struct exposed_ports *exposure, const char *name)
{
    if (!manager_admits_calls(exposure->manager, name)) return 0;
    const Brood__Assignment *assignment = manager_assignment(exposure->manager, name);
    const Brood__ChildStatus *status = manager_status(exposure->manager, name);
    if (assignment->route_secret == NULL || assignment->workload == NULL) return 0;
    if (status_is_marked_unready(status)) return 0;
    /* The servers end a trial once they know that the child is ready, and a worker requested. */
    if (assignment->on_trial) return 0;
    EACH_REPEATED (const Brood__PortEntry, port, status, ports)
        if (g_strcmp0(port->key, assignment->spec->expose) == 0) return port->value;
    return 0;
}

static void send_offer(struct proxy_link *link, const char *name, uint64_t fence, uint32_t port)
{
    const struct exposed_ports *exposure = link->exposure;
    const Brood__Assignment *assignment = manager_assignment(exposure->manager, name);
    const char *secret = assignment->route_secret;
    g_autofree char *required = route_proof_new(secret, ROUTE_MESSAGE(SUBSCRIBE), exposure->node);
    if (g_tree_lookup_node(link->proofs, required) == NULL) return;

    g_autofree char *proof = route_proof_new(secret, ROUTE_MESSAGE(OFFER), exposure->node);
    Brood__RouteMessage message = BROOD__ROUTE_MESSAGE__INIT;
    message.kind = ROUTE_MESSAGE(OFFER);
    message.proof = proof;
    message.name = (char *)name;
    message.workload = assignment->workload;
    message.key = assignment->key;
    MESSAGE_SET(&message, fence, fence);
    MESSAGE_SET(&message, port, port);
    if (spec_saves(assignment->spec)->durable_responses)
        MESSAGE_SET(&message, durable_responses, true);
    route_message_send(link->link, &message);

    struct offer *offer = g_hash_table_lookup(link->offers, name);
    if (offer == NULL) {
        offer = g_new0(struct offer, 1);
        g_hash_table_insert(link->offers, g_strdup(name), offer);
    }
    offer->fence = fence;
    g_strlcpy(offer->secret, secret, sizeof offer->secret);
}

static bool has_other_secret(const Brood__Assignment *assignment, const struct offer *offer)
{
    if (assignment == NULL || assignment->route_secret == NULL) return false;
    return strcmp(assignment->route_secret, offer->secret) != 0;
}

static void review_child(struct exposed_ports *exposure, const char *name)
{
    uint32_t port = open_port(exposure, name);
    const Brood__ChildStatus *status = manager_status(exposure->manager, name);
    const Brood__Assignment *assignment = manager_assignment(exposure->manager, name);
    uint64_t open_fence = port != 0 ? status->epoch * FENCES_PER_EPOCH + status->incarnation : 0;
    EACH_POINTER (struct proxy_link, link, exposure->links) {
        struct offer *offer = g_hash_table_lookup(link->offers, name);
        if (offer != NULL && link->outdated_ms == 0 && has_other_secret(assignment, offer)) {
            link->outdated_ms = clock_boot_ms();
            exposure->search_ms = 0; /* to withdraw its other offers too */
        }
        uint64_t fence = link->outdated_ms == 0 ? open_fence : 0;
        if (offer != NULL && offer->fence == fence) continue;
        if (offer != NULL && offer->fence != 0) {
            route_message_send_name(link->link, ROUTE_MESSAGE(WITHDRAW), name);
            offer->fence = 0;
            offer->unconfirmed += 1;
        }
        if (fence != 0) send_offer(link, name, fence, port);
    }
}

static void review_changes(void *data)
{
    struct exposed_ports *exposure = data;
    if (clock_boot_ms() >= exposure->search_ms) {
        exposure->search_ms = UINT64_MAX;
        EACH_LOCAL_CHILD (view, exposure->manager)
            if (view->spec != NULL && view->spec->expose != NULL)
                review_child(exposure, view->name);
    }
    EACH_HASH_KEY (const char, name, exposure->changed)
        review_child(exposure, name);
    g_hash_table_remove_all(exposure->changed);
    deadline_set(&exposure->timer, exposure->search_ms);
}

void exposure_review(struct exposed_ports *exposure, const char *name)
{
    if (exposure->links->len == 0 || g_hash_table_contains(exposure->changed, name)) return;
    g_hash_table_add(exposure->changed, g_strdup(name));
    deadline_set(&exposure->timer, 0);
}

bool exposure_has_requests(struct exposed_ports *exposure, const char *name)
{
    exposure_review(exposure, name);
    EACH_POINTER (const struct proxy_link, link, exposure->links) {
        const struct offer *offer = g_hash_table_lookup(link->offers, name);
        /* A proxy reports BUSY before it asks for a confirmation. A stalled proxy therefore delays
         * only the stops of processes that it has used. */
        if (offer == NULL || !offer->was_busy) continue;
        if (offer->fence != 0 || offer->unconfirmed > 0) return true;
    }
    return false;
}

bool exposure_is_in_use(const struct exposed_ports *exposure, const char *name)
{
    EACH_POINTER (const struct proxy_link, link, exposure->links) {
        const struct offer *offer = g_hash_table_lookup(link->offers, name);
        if (offer != NULL && offer->is_busy) return true;
    }
    return false;
}

/* ------------------------------------------------------------------ durable responses */

static void send_saved(struct proxy_link *link, const char *name, uint64_t number,
                       const char *error)
{
    Brood__RouteMessage message = BROOD__ROUTE_MESSAGE__INIT;
    message.kind = ROUTE_MESSAGE(SAVED);
    message.name = (char *)name;
    message.error = (char *)error;
    MESSAGE_SET(&message, number, number);
    route_message_send(link->link, &message);
}

static void on_saved(const char *error, void *data)
{
    g_autofree struct proxy_save *save = data;
    if (save->queue != NULL) g_queue_unlink(save->queue, &save->place);
    if (save->link != NULL) send_saved(save->link, save->name, save->number, error);
}

/* An offer proves the subscription, and stays after its withdrawal while the proxy uses it. */
static void begin_save(struct proxy_link *link, const Brood__RouteMessage *request)
{
    const struct exposed_ports *exposure = link->exposure;
    if (!g_hash_table_contains(link->offers, request->name)) {
        send_saved(link, request->name, request->number, "the process is not offered");
        return;
    }
    if (link->saves.length >= LINK_SAVES_MAX ||
        exposure->orphaned_saves.length >= ORPHANED_SAVES_MAX) {
        send_saved(link, request->name, request->number, "too many saves are in progress");
        return;
    }
    struct proxy_save *save = g_new(struct proxy_save, 1);
    *save = (struct proxy_save){
        .link = link, .queue = &link->saves, .place.data = save, .number = request->number};
    g_strlcpy(save->name, request->name, sizeof save->name);
    g_queue_push_tail_link(save->queue, &save->place);
    exposure->hooks.save_files(save->name, request->fence / FENCES_PER_EPOCH, on_saved, save,
                               exposure->hooks.data);
}

/* Moves the saves to `orphans`, which may be NULL. */
static void orphan_saves(GQueue *saves, GQueue *orphans)
{
    while (!g_queue_is_empty(saves)) {
        struct proxy_save *save = g_queue_pop_head_link(saves)->data;
        save->link = NULL;
        save->queue = orphans;
        if (orphans != NULL) g_queue_push_tail_link(orphans, &save->place);
    }
}

/* ------------------------------------------------------------------ a proxy's messages */

static void subscribe(struct proxy_link *link, const char *proof)
{
    struct exposed_ports *exposure = link->exposure;
    g_tree_replace(link->proofs, g_strdup(proof), NULL);
    exposure->search_ms = MIN(exposure->search_ms, clock_boot_ms() + SUBSCRIBE_PAUSE_MS);
    deadline_set(&exposure->timer, MIN(exposure->timer.due_ms, exposure->search_ms));
}

/* The proxy relies on the order: an offer that is not withdrawn before the PONG is still valid. */
static void answer_ping(struct proxy_link *link, uint64_t number)
{
    review_changes(link->exposure);
    Brood__RouteMessage pong = BROOD__ROUTE_MESSAGE__INIT;
    pong.kind = ROUTE_MESSAGE(PONG);
    MESSAGE_SET(&pong, number, number);
    route_message_send(link->link, &pong);
}

/* A proxy holds new requests while it reconnects and proves that it knows the new secret. Those in
 * progress must end first, because their saves and the order of stops depend on the link. */
static bool must_reconnect(const struct proxy_link *link)
{
    if (link->outdated_ms == 0) return false;
    EACH_HASH_VALUE (const struct offer, offer, link->offers)
        if (offer->fence != 0 || offer->unconfirmed > 0)
            return clock_boot_ms() > link->outdated_ms + OUTDATED_MAX_MS;
    return true;
}

static void update_offer(struct proxy_link *link, const Brood__RouteMessage *message)
{
    struct offer *offer = g_hash_table_lookup(link->offers, message->name);
    if (offer == NULL) return;
    if (message->kind != ROUTE_MESSAGE(WITHDRAWN)) {
        offer->is_busy = message->kind == ROUTE_MESSAGE(BUSY);
        if (offer->is_busy) offer->was_busy = true;
        link->exposure->hooks.used(message->name, link->exposure->hooks.data);
    } else if (offer->unconfirmed > 0) {
        offer->unconfirmed -= 1;
    }
    if (offer->fence == 0 && offer->unconfirmed == 0 && !offer->is_busy)
        g_hash_table_remove(link->offers, message->name);
    if (must_reconnect(link)) proxy_link_end(link);
}

static void on_received(const struct link_frame *frame, void *data)
{
    struct proxy_link *link = data;
    message_autofree Brood__RouteMessage *message = route_message_decode(frame);
    bool is_overloaded =
        call_link_is_congested(link->link) || g_tree_nnodes(link->proofs) > SUBSCRIPTIONS_MAX;
    if (message == NULL || is_overloaded) {
        proxy_link_end(link);
        return;
    }
    link->heard_ms = clock_boot_ms();
    switch (message->kind) {
    case ROUTE_MESSAGE(PING): answer_ping(link, message->number); break;
    case ROUTE_MESSAGE(SUBSCRIBE): subscribe(link, message->proof); break;
    case ROUTE_MESSAGE(SAVE): begin_save(link, message); break;
    case ROUTE_MESSAGE(BUSY):
    case ROUTE_MESSAGE(QUIET):
    case ROUTE_MESSAGE(WITHDRAWN): update_offer(link, message); break;
    default: proxy_link_end(link);
    }
}

/* ------------------------------------------------------------------ opening and closing */

static void on_broken(const char *reason, void *link)
{
    (void)reason; /* the proxy logs it */
    proxy_link_end(link);
}

struct proxy_link *proxy_link_open(struct exposed_ports *exposure,
                                   struct MHD_Connection *connection, void (*resumed)(void *data),
                                   void *data)
{
    if (exposure->links->len == LINKS_MAX) return NULL;
    g_autofree struct proxy_link *link = g_new(struct proxy_link, 1);
    *link = (struct proxy_link){.exposure = exposure,
                                .connection = connection,
                                .resumed = resumed,
                                .data = data,
                                .heard_ms = clock_boot_ms()};
    struct link_hooks hooks = {.data = link, .received = on_received, .broken = on_broken};
    link->link = link_accept(exposure->loop, connection, &hooks);
    if (link->link == NULL) return NULL;
    link->proofs = g_tree_new_full(compare_keys, NULL, g_free, NULL);
    link->offers = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
    g_ptr_array_add(exposure->links, link);
    return g_steal_pointer(&link);
}

void proxy_link_tick(struct proxy_link *link)
{
    if (must_reconnect(link) || clock_boot_ms() > link->heard_ms + ROUTE_SILENCE_MS)
        proxy_link_end(link);
}

void proxy_link_end(struct proxy_link *link)
{
    if (link->link == NULL) return;
    const struct exposure_hooks *hooks = &link->exposure->hooks;
    EACH_HASH_KEY (const char, name, link->offers) {
        const struct offer *offer = g_hash_table_lookup(link->offers, name);
        if (offer->is_busy) hooks->may_have_streams(name, hooks->data);
    }
    orphan_saves(&link->saves, &link->exposure->orphaned_saves);
    g_ptr_array_remove_fast(link->exposure->links, link);
    call_link_close(g_steal_pointer(&link->link));
    MHD_resume_connection(link->connection);
    link->resumed(link->data);
}

void proxy_link_free(struct proxy_link *link)
{
    g_assert(link->link == NULL);
    g_tree_unref(link->proofs);
    g_hash_table_unref(link->offers);
    g_free(link);
}

struct exposed_ports *exposure_open(uv_loop_t *loop, const char *node,
                                    const struct manager *manager,
                                    const struct exposure_hooks *hooks)
{
    struct exposed_ports *exposure = g_new(struct exposed_ports, 1);
    *exposure = (struct exposed_ports){
        .loop = loop, .node = node, .manager = manager, .hooks = *hooks, .search_ms = UINT64_MAX};
    exposure->links = g_ptr_array_new();
    exposure->changed = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    deadline_open(&exposure->timer, loop, review_changes, exposure);
    return exposure;
}

void exposure_close(struct exposed_ports *exposure)
{
    g_assert(exposure->links->len == 0);
    orphan_saves(&exposure->orphaned_saves, NULL);
    g_ptr_array_unref(exposure->links);
    g_hash_table_unref(exposure->changed);
    deadline_close_and_free(&exposure->timer);
}
