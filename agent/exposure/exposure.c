#include "agent/exposure/exposure.h"
#include "agent/exposure/relay_host.h"
#include "agent/processes/child_network.h"
#include "agent/processes/port_listener.h"
#include "agent/processes/process_owner.h"
#include "lib/base/address.h"
#include "lib/base/clock.h"
#include "lib/base/deadline.h"
#include "lib/base/files/autoclose.h"
#include "lib/base/files/descriptor_passing.h"
#include "lib/base/handles.h"
#include "lib/base/message.h"
#include "lib/base/quota.h"
#include "lib/base/threads/resolver.h"
#include "lib/httpd/route_message.h"
#include "lib/model/auth/proxy_ticket.h"
#include "lib/model/spec/expose.h"
#include "lib/model/spec/isolation.h"
#include "lib/model/spec/spec.h"
#include <gnutls/crypto.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#define LINKS_MAX (4 * LIMIT_NODES)
#define WAITING_CONNECTIONS_MAX 1024
#define DESCRIPTORS_PER_WAITING_CONNECTION 8
#define DESCRIPTORS_PER_LINK 4                   /* the children need most of them */
#define LINK_SAVES_MAX (2 * LIMIT_NODE_CHILDREN) /* a proxy requests one for each process */
#define ORPHANED_SAVES_MAX (4 * LINK_SAVES_MAX)
#define PASS_BITS 52 /* every JSON parser reads such a number exactly */
#define TICK_MS 1000
#define FENCES_PER_EPOCH 65536

struct exposed_ports {
    struct exposure_options options;
    char *address;
    struct ticket_verifier verifier;
    GHashTable *links;     /* set of struct proxy_link */
    struct quota *shares;  /* of the links, by holder */
    GHashTable *tunnelled; /* holder → its newest ticket, while the relay may have its tunnels */
    struct connect_service *connections;
    struct relay_host *relay;
    GHashTable *passes;     /* &watch->pass → struct watch, while it has an offer */
    GHashTable *children;   /* name → struct watched_child */
    GHashTable *changed;    /* the names that `review` will examine */
    GHashTable *unresolved; /* the same for `tick`: their target could not be found yet */
    GQueue orphaned_saves;  /* struct proxy_save, whose link has ended */
    struct deadline review, tick;
};

struct proxy_link {
    struct exposed_ports *exposure;
    struct link *link;
    char holder[PROXY_TICKET_HOLDER_SIZE + 1];
    char *ticket;
    enum { SCOPE_UNKNOWN, SCOPE_LISTED, SCOPE_ALL } scope;
    GHashTable *workloads; /* set of the names in SCOPE_LISTED */
    GHashTable *watches;   /* name, borrowed from the child → struct watch */
    GQueue saves;          /* struct proxy_save */
    uint64_t heard_ms;
    /* A proxy on this machine has one of these; otherwise they are -1 and NULL. */
    int listener; /* until its ATTACH */
    struct connect_client *client;
};

/* A name that at least one proxy watches. It need not be assigned to the node yet. */
struct watched_child {
    char *name;
    GPtrArray *watches; /* struct watch, borrowed */
    /* Of the process that takes requests; `fence` is 0 if there is none. */
    uint64_t fence;
    struct connect_target target;
};

/* What one proxy knows about one child. */
struct watch {
    struct proxy_link *link;
    struct watched_child *child;
    uint64_t epoch;       /* that the servers have named to the proxy */
    uint64_t fence;       /* of the process that is offered; 0: none is */
    uint64_t pass;        /* of that offer */
    unsigned unconfirmed; /* withdrawals */
    enum { WATCH_SERVING, WATCH_HELD, WATCH_RELEASED } stop;
    bool was_offered;
    bool is_on_trial;                                   /* according to the offer */
    enum { WATCH_QUIET, WATCH_SILENT, WATCH_BUSY } use; /* as the proxy has last said */
    bool lingers;                                       /* see RouteMessage */
    bool was_busy; /* since the offer, or it was given a connection */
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
static uint16_t open_port(const struct exposure_options *options, const char *name)
{
    const struct manager *manager = options->manager;
    if (!manager_admits_calls(manager, name) || options->has_lost_state(name, options->data))
        return 0;
    const Brood__Assignment *assignment = manager_assignment(manager, name);
    const Brood__ChildStatus *status = manager_status(manager, name);
    if (assignment->workload == NULL || status_is_marked_unready(status)) return 0;
    EACH_REPEATED (const Brood__PortEntry, port, status, ports)
        if (expose_has_port(assignment->spec, port->key)) return (uint16_t)port->value;
    return 0;
}

static void close_process(struct watched_child *child)
{
    if (child->fence != 0 && child->target.runner >= 0) close(child->target.runner);
    child->fence = 0;
}

/* The runner may have exited unnoticed, and another child may have its pid. Returns -1 then. */
static int open_runner(const struct exposure_options *options, const Brood__ChildSpec *spec,
                       const Brood__ChildStatus *status)
{
    const struct process_owner owner = {.cgroup = options->warden->cgroup,
                                        .ends_with_lease = spec_ends_with_lease(spec),
                                        .name = status->name,
                                        .epoch = status->epoch,
                                        .incarnation = status->incarnation,
                                        .pid = status->pid};
    autoclose int runner = child_network_open(status->pid);
    if (runner < 0) return -1;
    return process_owner_has(&owner, status->pid) ? g_steal_fd(&runner) : -1;
}

static void follow_process(struct exposed_ports *exposure, struct watched_child *child)
{
    const struct manager *manager = exposure->options.manager;
    uint16_t port = open_port(&exposure->options, child->name);
    const Brood__ChildStatus *status = manager_status(manager, child->name);
    uint64_t fence = port != 0 ? status->epoch * FENCES_PER_EPOCH + status->incarnation : 0;
    if (fence == child->fence) return;
    close_process(child);
    if (fence == 0) return;
    const Brood__Assignment *assignment = manager_assignment(manager, child->name);
    const Brood__ChildSpec *spec = assignment->spec;
    /* A request to stop may carry the spec of the next process. */
    bool is_private = assignment->want == BROOD__ASSIGNMENT__WANT__UP
                          ? spec_has_private_network(spec)
                          : status->runner != NULL && child_network_is_private(status->pid);
    /* A readiness check of the port says so too, but the spec may have another kind. */
    if (!is_private && exposure->options.leaves_port_open(spec, exposure->options.data) &&
        listener_is_remote(port)) {
        g_warning("refusing requests name=%s: the exposed port is open to the network; listen only "
                  "on 127.0.0.1, or set 'expose.publish'",
                  child->name);
        return;
    }
    g_autofree char *address = spec->expose->publish ? resolver_peek_one(exposure->address) : NULL;
    autoclose int runner = is_private ? open_runner(&exposure->options, spec, status) : -1;
    if ((spec->expose->publish && address == NULL) || (is_private && runner < 0)) {
        g_hash_table_add(exposure->unresolved, g_strdup(child->name));
        return;
    }
    child->fence = fence;
    child->target =
        (struct connect_target){g_steal_fd(&runner), address_parse_mapped(address), port};
}

static bool may_offer(const struct watch *watch)
{
    const struct proxy_link *link = watch->link;
    const struct watched_child *child = watch->child;
    if (child->fence == 0 || child->fence / FENCES_PER_EPOCH != watch->epoch) return false;
    const char *workload =
        manager_assignment(link->exposure->options.manager, child->name)->workload;
    return link->scope == SCOPE_ALL || g_hash_table_contains(link->workloads, workload);
}

static void begin_offer(struct watch *watch)
{
    GHashTable *passes = watch->link->exposure->passes;
    do {
        if (gnutls_rnd(GNUTLS_RND_RANDOM, &watch->pass, sizeof watch->pass) != 0)
            g_error("no random numbers");
        watch->pass >>= 64 - PASS_BITS;
    } while (g_hash_table_contains(passes, &watch->pass));
    g_hash_table_insert(passes, &watch->pass, watch);
    watch->fence = watch->child->fence;
}

static void end_offer(struct watch *watch)
{
    if (watch->fence != 0) g_hash_table_remove(watch->link->exposure->passes, &watch->pass);
    watch->fence = 0;
}

static void send_offer(struct watch *watch, bool is_stopping, bool is_on_trial)
{
    const struct watched_child *child = watch->child;
    const struct manager *manager = watch->link->exposure->options.manager;
    const Brood__ChildSpec *spec = manager_assignment(manager, child->name)->spec;
    Brood__RouteMessage message = BROOD__ROUTE_MESSAGE__INIT;
    message.kind = ROUTE_MESSAGE(OFFER);
    message.name = child->name;
    MESSAGE_SET(&message, fence, child->fence);
    MESSAGE_SET(&message, pass, watch->pass);
    MESSAGE_SET(&message, is_published, spec->expose->publish);
    MESSAGE_SET(&message, awaits_commits, spec_has_durable_responses(spec) || spec->channel);
    MESSAGE_SET(&message, drain_ms, expose_drain_ms(spec));
    MESSAGE_SET(&message, stopping, is_stopping);
    MESSAGE_SET(&message, on_trial, is_on_trial);
    route_message_send(watch->link->link, &message);
    watch->stop = is_stopping ? WATCH_HELD : WATCH_SERVING;
    watch->was_offered = true;
    watch->is_on_trial = is_on_trial;
}

static void send_withdrawal(const struct watch *watch)
{
    Brood__RouteMessage message = BROOD__ROUTE_MESSAGE__INIT;
    message.kind = ROUTE_MESSAGE(WITHDRAW);
    message.name = watch->child->name;
    if (manager_gives_way(watch->link->exposure->options.manager, message.name))
        MESSAGE_SET(&message, gives_way, true);
    route_message_send(watch->link->link, &message);
}

static void review_watch(struct watch *watch)
{
    const struct watched_child *child = watch->child;
    uint64_t fence = may_offer(watch) ? child->fence : 0;
    if (watch->fence != 0 && watch->fence != fence) {
        send_withdrawal(watch);
        end_offer(watch);
        watch->unconfirmed += 1;
    }
    if (fence == 0) return;
    const struct manager *manager = watch->link->exposure->options.manager;
    bool is_stopping = manager_delays_stop(manager, child->name);
    bool is_on_trial = manager_assignment(manager, child->name)->on_trial;
    bool is_new = watch->fence == 0;
    if (is_new) begin_offer(watch);
    if (is_new || is_stopping != (watch->stop != WATCH_SERVING) ||
        is_on_trial != watch->is_on_trial)
        send_offer(watch, is_stopping, is_on_trial);
}

void exposure_flush(struct exposed_ports *exposure)
{
    EACH_HASH_KEY (const char, name, exposure->changed) {
        struct watched_child *child = g_hash_table_lookup(exposure->children, name);
        if (child == NULL) continue;
        follow_process(exposure, child);
        EACH_POINTER (struct watch, watch, child->watches)
            review_watch(watch);
    }
    g_hash_table_remove_all(exposure->changed);
}

static void on_review_due(void *exposure)
{
    exposure_flush(exposure);
}

void exposure_review(struct exposed_ports *exposure, const char *name)
{
    if (!g_hash_table_contains(exposure->children, name) ||
        g_hash_table_contains(exposure->changed, name))
        return;
    g_hash_table_add(exposure->changed, g_strdup(name));
    deadline_set(&exposure->review, 0);
}

struct proxied_use exposure_use(const struct exposed_ports *exposure, const char *name)
{
    struct proxied_use use = {0};
    const struct watched_child *child = g_hash_table_lookup(exposure->children, name);
    if (child == NULL) return use;
    EACH_POINTER (const struct watch, watch, child->watches) {
        if (watch->use == WATCH_BUSY) use.is_in_use = true;
        if (watch->use == WATCH_SILENT) use.is_connected = true;
        /* A stalled proxy delays only the stops of processes that it has used. */
        if (!watch->was_busy) continue;
        if (watch->fence != 0 || watch->unconfirmed > 0) use.has_requests = true;
        if (watch->fence != 0 && watch->stop != WATCH_RELEASED) use.holds_gate = true;
    }
    return use;
}

void exposure_hurry(const struct exposed_ports *exposure, const char *name)
{
    const struct watched_child *child = g_hash_table_lookup(exposure->children, name);
    if (child == NULL) return;
    EACH_POINTER (struct watch, watch, child->watches) {
        if (watch->lingers) route_message_send_name(watch->link->link, ROUTE_MESSAGE(HURRY), name);
        watch->lingers = false;
    }
}

bool exposure_holds_request(const struct exposed_ports *exposure, const char *name)
{
    const struct watched_child *child =
        exposure != NULL ? g_hash_table_lookup(exposure->children, name) : NULL;
    if (child == NULL) return false;
    EACH_POINTER (const struct watch, watch, child->watches)
        if (watch->fence != 0 && watch->is_on_trial && watch->use != WATCH_QUIET) return true;
    return false;
}

/* ------------------------------------------------------------------ connections */

/* The request may overtake the proxy's BUSY, and a stop must wait for it all the same. */
static const struct connect_target *redeem_pass(uint64_t pass, void *data)
{
    struct exposed_ports *exposure = data;
    exposure_flush(exposure);
    struct watch *watch = g_hash_table_lookup(exposure->passes, &pass);
    if (watch == NULL) return NULL;
    watch->was_busy = true;
    return &watch->child->target;
}

/* `origin` may be NULL. */
static void make_room(const struct watched_child *child, const struct watch *origin)
{
    EACH_POINTER (const struct watch, watch, child->watches)
        if (watch != origin && watch->fence != 0 && watch->was_busy)
            route_message_send_name(watch->link->link, ROUTE_MESSAGE(MAKE_ROOM), child->name);
}

void exposure_make_room(const struct exposed_ports *exposure, const char *name)
{
    const struct watched_child *child = g_hash_table_lookup(exposure->children, name);
    if (child != NULL) make_room(child, NULL);
}

/* ------------------------------------------------------------------ watches */

static struct watched_child *find_or_add_child(struct exposed_ports *exposure, const char *name)
{
    struct watched_child *child = g_hash_table_lookup(exposure->children, name);
    if (child != NULL) return child;
    child = g_new(struct watched_child, 1);
    *child = (struct watched_child){.name = g_strdup(name), .watches = g_ptr_array_new()};
    g_hash_table_insert(exposure->children, child->name, child);
    return child;
}

/* A repeated WATCH comes from a proxy that has dropped the offer, if there was one. */
static void add_watch(struct proxy_link *link, const char *name, uint64_t epoch)
{
    struct watch *watch = g_hash_table_lookup(link->watches, name);
    if (watch == NULL) {
        watch = g_new(struct watch, 1);
        *watch = (struct watch){.link = link, .child = find_or_add_child(link->exposure, name)};
        g_ptr_array_add(watch->child->watches, watch);
        g_hash_table_insert(link->watches, watch->child->name, watch);
    }
    watch->epoch = epoch;
    end_offer(watch);
    exposure_review(link->exposure, name);
}

static void watch_free(void *data)
{
    g_autofree struct watch *watch = data;
    struct exposed_ports *exposure = watch->link->exposure;
    struct watched_child *child = watch->child;
    end_offer(watch);
    g_ptr_array_remove_fast(child->watches, watch);
    if (child->watches->len > 0) return;
    close_process(child);
    g_hash_table_remove(exposure->children, child->name);
    g_ptr_array_unref(child->watches);
    g_free(child->name);
    g_free(child);
}

static void update_watch(struct proxy_link *link, const Brood__RouteMessage *message)
{
    const struct exposure_options *options = &link->exposure->options;
    struct watch *watch = g_hash_table_lookup(link->watches, message->name);
    if (watch == NULL || !watch->was_offered) return;
    if (message->kind == ROUTE_MESSAGE(WITHDRAWN)) {
        if (watch->unconfirmed > 0) watch->unconfirmed -= 1;
        if (watch->fence == 0 && watch->unconfirmed == 0 && watch->use == WATCH_QUIET)
            watch->was_busy = false;
    } else if (message->kind == ROUTE_MESSAGE(MAKE_ROOM)) {
        make_room(watch->child, watch);
    } else if (message->kind == ROUTE_MESSAGE(HOLD) || message->kind == ROUTE_MESSAGE(RELEASE)) {
        if (watch->stop != WATCH_SERVING)
            watch->stop = message->kind == ROUTE_MESSAGE(HOLD) ? WATCH_HELD : WATCH_RELEASED;
    } else {
        if (message->kind == ROUTE_MESSAGE(QUIET)) watch->use = WATCH_QUIET;
        else watch->use = message->kind == ROUTE_MESSAGE(BUSY) ? WATCH_BUSY : WATCH_SILENT;
        if (watch->use != WATCH_QUIET) watch->was_busy = true;
        watch->lingers = message->lingers;
        options->used(message->name, message->number, message->gives_way, options->data);
    }
}

static void answer_await(struct proxy_link *link, const char *name)
{
    const struct exposure_options *options = &link->exposure->options;
    const Brood__Assignment *assignment = manager_assignment(options->manager, name);
    if (assignment == NULL || assignment->workload == NULL) return;
    if (link->scope != SCOPE_ALL && !g_hash_table_contains(link->workloads, assignment->workload))
        return;
    uint32_t position;
    if (!options->await_start(name, &position, options->data)) return;
    Brood__RouteMessage message = BROOD__ROUTE_MESSAGE__INIT;
    message.kind = ROUTE_MESSAGE(DELAYED);
    message.name = (char *)name;
    MESSAGE_SET(&message, number, position);
    route_message_send(link->link, &message);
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

/* A watch stays after a withdrawal, while the proxy uses the process. */
static void begin_save(struct proxy_link *link, const Brood__RouteMessage *request)
{
    const struct exposed_ports *exposure = link->exposure;
    const struct watch *watch = g_hash_table_lookup(link->watches, request->name);
    if (watch == NULL || !watch->was_offered) {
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
    exposure->options.await_output(save->name, request->fence / FENCES_PER_EPOCH,
                                   (uint32_t)(request->fence % FENCES_PER_EPOCH), on_saved, save,
                                   exposure->options.data);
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

/* ------------------------------------------------------------------ tickets */

static bool accepts(const struct exposed_ports *exposure, const char *ticket)
{
    return !exposure->options.requires_tickets ||
           ticket_verifier_accepts(&exposure->verifier, ticket);
}

void exposure_record_grant(struct exposed_ports *exposure, const Brood__LeaseGrant *grant)
{
    if (grant->ticket_key == NULL) return;
    ticket_verifier_record_grant(&exposure->verifier, grant->ticket_key, grant->ticket_time_ms,
                                 clock_boot_ms());
}

bool exposure_admits(const struct exposed_ports *exposure, const char *ticket, struct fault *fault)
{
    char holder[PROXY_TICKET_HOLDER_SIZE + 1];
    if (!accepts(exposure, ticket))
        return fault_set(fault, FAULT_UNAUTHORIZED, "", "the ticket is invalid or has expired");
    proxy_ticket_holder(ticket, holder);
    if (quota_has_capacity(exposure->shares, holder)) return true;
    return fault_set(fault, FAULT_OVERLOADED, "", "the token has too many links to this node");
}

static void set_scope(struct proxy_link *link, const char *scope)
{
    g_auto(GStrv) names = g_strsplit(scope, ",", -1);
    bool was_unlimited = link->scope == SCOPE_ALL;
    link->scope = strcmp(scope, PROXY_SCOPE_ALL) == 0 ? SCOPE_ALL : SCOPE_LISTED;
    if (was_unlimited && link->scope == SCOPE_ALL) return;
    g_hash_table_remove_all(link->workloads);
    for (char **name = names; *name != NULL; name++)
        g_hash_table_add(link->workloads, g_strdup(*name));
    EACH_HASH_KEY (const char, name, link->watches)
        exposure_review(link->exposure, name);
}

/* Proxies may share a token, and one of them may be cut off from the servers. */
static void prolong_tunnels(struct exposed_ports *exposure, const char *holder, const char *ticket)
{
    const char *known = g_hash_table_lookup(exposure->tunnelled, holder);
    if (known == NULL || !accepts(exposure, known) ||
        proxy_ticket_issued_ms(ticket) >= proxy_ticket_issued_ms(known))
        g_hash_table_insert(exposure->tunnelled, g_strdup(holder), g_strdup(ticket));
}

/* A ticket that is not accepted is ignored, because its key may be newer than the last grant. */
static void renew_ticket(struct proxy_link *link, const Brood__RouteMessage *message)
{
    struct exposed_ports *exposure = link->exposure;
    if (!accepts(exposure, message->ticket)) return;
    if (exposure->options.requires_tickets &&
        !proxy_ticket_has_scope(message->ticket, message->scope))
        return;
    string_set(&link->ticket, message->ticket);
    if (g_hash_table_contains(exposure->tunnelled, link->holder))
        prolong_tunnels(exposure, link->holder, link->ticket);
    set_scope(link, message->scope);
}

/* ------------------------------------------------------------------ links */

static void end_link(struct proxy_link *link)
{
    struct exposed_ports *exposure = link->exposure;
    EACH_HASH_VALUE (const struct watch, watch, link->watches)
        if (watch->use != WATCH_QUIET)
            exposure->options.may_have_streams(watch->child->name, exposure->options.data);
    orphan_saves(&link->saves, &exposure->orphaned_saves);
    quota_return(exposure->shares, link->holder, 1);
    g_hash_table_remove(exposure->links, link);
    call_link_close(link->link);
    connect_client_close(link->client);
    if (link->listener >= 0) close(link->listener);
    g_hash_table_unref(link->watches);
    g_hash_table_unref(link->workloads);
    g_free(link->ticket);
    g_free(link);
}

/* Any local process can connect to the listener, so the proxy says which connection is its own. If
 * there is none, the proxy sees its socket closed. */
static void attach(struct proxy_link *link, const char *peer)
{
    if (link->listener < 0) return;
    int socket = descriptor_socket_accept(link->listener, peer);
    close(g_steal_fd(&link->listener));
    if (socket >= 0) link->client = connect_client_open(link->exposure->connections, socket);
}

static void answer_ping(struct proxy_link *link, uint64_t number)
{
    Brood__RouteMessage pong = BROOD__ROUTE_MESSAGE__INIT;
    pong.kind = ROUTE_MESSAGE(PONG);
    MESSAGE_SET(&pong, number, number);
    route_message_send(link->link, &pong);
}

static void on_received(const struct link_frame *frame, void *data)
{
    struct proxy_link *link = data;
    message_autofree Brood__RouteMessage *message = route_message_decode(frame);
    bool is_overloaded =
        call_link_is_congested(link->link) || g_hash_table_size(link->watches) > ROUTE_WATCHES_MAX;
    if (message == NULL || is_overloaded) {
        end_link(link);
        return;
    }
    link->heard_ms = clock_boot_ms();
    switch (message->kind) {
    case ROUTE_MESSAGE(PING): answer_ping(link, message->number); break;
    case ROUTE_MESSAGE(TICKET): renew_ticket(link, message); break;
    case ROUTE_MESSAGE(WATCH): add_watch(link, message->name, message->number); break;
    case ROUTE_MESSAGE(UNWATCH): g_hash_table_remove(link->watches, message->name); break;
    case ROUTE_MESSAGE(AWAIT): answer_await(link, message->name); break;
    case ROUTE_MESSAGE(SAVE): begin_save(link, message); break;
    case ROUTE_MESSAGE(ATTACH): attach(link, message->socket); break;
    case ROUTE_MESSAGE(MAKE_ROOM):
    case ROUTE_MESSAGE(BUSY):
    case ROUTE_MESSAGE(SILENT):
    case ROUTE_MESSAGE(QUIET):
    case ROUTE_MESSAGE(HOLD):
    case ROUTE_MESSAGE(RELEASE):
    case ROUTE_MESSAGE(WITHDRAWN): update_watch(link, message); break;
    default: end_link(link);
    }
}

static void on_broken(const char *reason, void *link)
{
    (void)reason; /* the proxy logs it */
    end_link(link);
}

static gboolean drop_expired_tunnels(void *holder, void *ticket, void *data)
{
    struct exposed_ports *exposure = data;
    return !accepts(exposure, ticket) && relay_host_drop(exposure->relay, holder);
}

static void on_tick(void *data)
{
    struct exposed_ports *exposure = data;
    g_autoptr(GList) links = g_hash_table_get_keys(exposure->links);
    EACH_LINKED (struct proxy_link, link, links)
        if (clock_boot_ms() > link->heard_ms + ROUTE_SILENCE_MS || !accepts(exposure, link->ticket))
            end_link(link);
    EACH_HASH_KEY (const char, name, exposure->unresolved)
        exposure_review(exposure, name);
    g_hash_table_remove_all(exposure->unresolved);
    g_hash_table_foreach_remove(exposure->tunnelled, drop_expired_tunnels, exposure);
    if (g_hash_table_size(exposure->links) + g_hash_table_size(exposure->tunnelled) > 0)
        deadline_set(&exposure->tick, clock_boot_ms() + TICK_MS);
}

static void start_ticking(struct exposed_ports *exposure)
{
    deadline_set(&exposure->tick, MIN(exposure->tick.due_ms, clock_boot_ms() + TICK_MS));
}

void exposure_add_link(struct exposed_ports *exposure, const struct stream_socket *socket,
                       const char *ticket)
{
    struct proxy_link *link = g_new(struct proxy_link, 1);
    *link = (struct proxy_link){
        .exposure = exposure,
        .ticket = g_strdup(ticket),
        .workloads = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL),
        .watches = g_hash_table_new_full(g_str_hash, g_str_equal, NULL, watch_free),
        .heard_ms = clock_boot_ms(),
        .listener = -1};
    proxy_ticket_holder(ticket, link->holder);
    const struct link_hooks hooks = {.data = link, .received = on_received, .broken = on_broken};
    link->link = call_link_adopt(exposure->options.loop, socket, &hooks);
    quota_acquire(exposure->shares, link->holder, 1);
    g_hash_table_add(exposure->links, link);
    start_ticking(exposure);

    struct socket_name name;
    if (call_link_is_local(link->link)) link->listener = descriptor_socket_listen(&name);
    Brood__RouteMessage hello = BROOD__ROUTE_MESSAGE__INIT;
    hello.kind = ROUTE_MESSAGE(HELLO);
    if (link->listener >= 0) hello.socket = name.text;
    route_message_send(link->link, &hello);
}

/* Tunnels are tracked apart from links, so that a proxy cannot keep one by closing its link. */
void exposure_add_tunnel(struct exposed_ports *exposure, const struct stream_socket *socket,
                         const char *ticket)
{
    char holder[PROXY_TICKET_HOLDER_SIZE + 1];
    proxy_ticket_holder(ticket, holder);
    prolong_tunnels(exposure, holder, ticket);
    relay_host_adopt(exposure->relay, socket, holder);
    start_ticking(exposure);
}

/* ------------------------------------------------------------------ opening and closing */

struct exposed_ports *exposure_open(const struct exposure_options *options)
{
    struct rlimit descriptors = {.rlim_cur = RLIM_INFINITY};
    getrlimit(RLIMIT_NOFILE, &descriptors);
    struct exposed_ports *exposure = g_new(struct exposed_ports, 1);
    *exposure = (struct exposed_ports){
        .options = *options,
        .links = g_hash_table_new(NULL, NULL),
        .shares = quota_new((unsigned)MIN(descriptors.rlim_cur / DESCRIPTORS_PER_LINK, LINKS_MAX)),
        .tunnelled = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free),
        .passes = g_hash_table_new(g_int64_hash, g_int64_equal),
        .children = g_hash_table_new(g_str_hash, g_str_equal),
        .unresolved = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL),
        .changed = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL)};
    rlim_t waiting_max =
        MIN(descriptors.rlim_cur / DESCRIPTORS_PER_WAITING_CONNECTION, WAITING_CONNECTIONS_MAX);
    exposure->connections =
        connect_service_open(options->loop, (unsigned)waiting_max, redeem_pass, exposure);
    exposure->relay = relay_host_new(exposure->connections);
    deadline_open(&exposure->review, options->loop, on_review_due, exposure);
    deadline_open(&exposure->tick, options->loop, on_tick, exposure);
    return exposure;
}

void exposure_set_address(struct exposed_ports *exposure, const char *address)
{
    exposure->address = address_without_brackets(address);
}

void exposure_close(struct exposed_ports *exposure)
{
    if (exposure == NULL) return;
    g_autoptr(GList) links = g_hash_table_get_keys(exposure->links);
    EACH_LINKED (struct proxy_link, link, links)
        end_link(link);
    orphan_saves(&exposure->orphaned_saves, NULL);
    relay_host_free(exposure->relay);
    connect_service_close(exposure->connections);
    quota_free(exposure->shares);
    g_hash_table_unref(exposure->passes);
    g_hash_table_unref(exposure->links);
    g_hash_table_unref(exposure->tunnelled);
    g_hash_table_unref(exposure->children);
    g_hash_table_unref(exposure->changed);
    g_hash_table_unref(exposure->unresolved);
    g_free(exposure->address);
    HANDLES_CLOSE(g_free, exposure, &exposure->review.timer, &exposure->tick.timer);
}
