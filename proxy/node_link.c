#include "lib/base/each.h"
#include "lib/base/files/descriptor_passing.h"
#include "lib/base/message.h"
#include "lib/model/auth/proxy_ticket.h"
#include "proxy/node_link_internal.h"
#include <string.h>

#define CONNECT_MS 3000
#define HELLO_MS 15000     /* includes the name lookup */
#define TICKET_WAIT_MS 500 /* before an old ticket is tried, in case the servers are down */
#define RECONNECT_MAX_MS 1000
#define UNUSED_RECONNECT_MS 5000 /* only to notice the end of a failure */
#define EAGER_FAILURES 10        /* each of which has the servers asked at once */
#define BUSY_PING_MS 1000
#define AWAIT_MS 100 /* at least, between two AWAITs. A quick start needs none */
#define POSITION_KEPT_MS 1000
#define UNUSED_MS 60000
#define RESTART_MS 10000 /* how long saves wait for an agent that may only be restarting */

static bool is_used(const struct node_link *link)
{
    return g_hash_table_size(link->watches) + g_hash_table_size(link->processes) > 0;
}

static void send_watch(const struct node_link *link, const char *name, uint64_t epoch)
{
    Brood__RouteMessage message = BROOD__ROUTE_MESSAGE__INIT;
    message.kind = ROUTE_MESSAGE(WATCH);
    message.name = (char *)name;
    MESSAGE_SET(&message, number, epoch);
    if (link->state == LINK_OPEN) route_message_send(link->link, &message);
}

static void send_ticket(const struct node_link *link)
{
    Brood__RouteMessage message = BROOD__ROUTE_MESSAGE__INIT;
    message.kind = ROUTE_MESSAGE(TICKET);
    message.ticket = link->ticket;
    message.scope = link->scope;
    if (link->state == LINK_OPEN) route_message_send(link->link, &message);
}

/* Unless one is unanswered. */
static void send_ping(struct node_link *link)
{
    if (link->pong != link->ping) return;
    link->ping += 1;
    link->ping_ms = node_link_now_ms(link);
    Brood__RouteMessage message = BROOD__ROUTE_MESSAGE__INIT;
    message.kind = ROUTE_MESSAGE(PING);
    MESSAGE_SET(&message, number, link->ping);
    route_message_send(link->link, &message);
}

/* ------------------------------------------------------------------ the connection */

/* The tunnel stays open for the requests that use it, as direct connections do. */
static void disconnect(struct node_link *link, enum link_state next)
{
    bool was_open = link->state == LINK_OPEN;
    if (was_open) link->restart_ms = node_link_now_ms(link) + RESTART_MS;
    link->state = next;
    g_clear_pointer(&link->link, call_link_close);
    g_clear_pointer(&link->connector, connector_close);
    g_clear_pointer(&link->tunnel, tunnel_retire);
    processes_disconnect(link, was_open);
}

static void on_broken(const char *reason, void *data)
{
    struct node_link *link = data;
    uint64_t now_ms = node_link_now_ms(link);
    if (link->failures == 0) link->failing_since_ms = now_ms;
    if (link->failures == 0 ||
        (link->failures < EAGER_FAILURES && strcmp(reason, link->error) != 0))
        g_warning("cannot reach the agent node=%s address=%s: %s", link->node->name,
                  link->node->http, reason);
    string_set(&link->error, reason);
    disconnect(link, LINK_WAITING);
    uint64_t pause_ms = MIN((uint64_t)link->failures * NODE_LINK_TICK_MS, RECONNECT_MAX_MS);
    link->due_ms = now_ms + (is_used(link) ? pause_ms : UNUSED_RECONNECT_MS);
    link->failures += 1;
    /* A restarted agent has other keys. */
    node_link_renew_ticket(link);
    if (is_used(link) && link->failures < EAGER_FAILURES)
        link->links->needs_servers(link->links->data);
}

static void on_working(void *data)
{
    struct node_link *link = data;
    if (link->failures > 0) g_message("connected to the agent node=%s", link->node->name);
    link->failures = 0;
}

/* The arguments of a dial, which borrow from the link and from `header`. */
struct dial {
    struct stream_agent agent;
    struct stream_upgrade upgrade;
    char header[sizeof ROUTE_TICKET_HEADER + PROXY_TICKET_SIZE_MAX + sizeof ": \r\n"];
};

static void prepare_dial(struct dial *dial, const struct node_link *link, const char *protocol)
{
    g_snprintf(dial->header, sizeof dial->header, ROUTE_TICKET_HEADER ": %s\r\n", link->ticket);
    dial->agent = (struct stream_agent){
        .address = link->node->http, .key = link->node->http_key, .timeout_ms = CONNECT_MS};
    dial->upgrade = (struct stream_upgrade){
        .path = ROUTE_PATH, .protocol = protocol, .headers = dial->header, .is_taken_over = true};
}

/* The address is checked too, so that no other machine can direct requests to a socket on this one.
 * Offers follow only after this, and so prove that the socket was still the agent's. */
static bool attach(struct node_link *link, const char *agent_socket)
{
    if (agent_socket[0] == '\0' || !call_link_is_local(link->link)) return false;
    struct socket_name own;
    int socket = descriptor_socket_dial(agent_socket, &own);
    if (socket >= 0) link->connector = connector_open(link->links->loop, socket, on_broken, link);
    if (link->connector == NULL) return false;
    Brood__RouteMessage message = BROOD__ROUTE_MESSAGE__INIT;
    message.kind = ROUTE_MESSAGE(ATTACH);
    message.socket = own.text;
    route_message_send(link->link, &message);
    return true;
}

static void take_hello(struct node_link *link, const Brood__RouteMessage *hello)
{
    link->state = LINK_OPEN;
    link->pong = link->ping;
    link->due_ms = node_link_now_ms(link) + UNUSED_MS;
    bool is_attached = attach(link, hello->socket);
    send_ticket(link);
    EACH_HASH_KEY (const char, name, link->watches) {
        const struct watch *watch = g_hash_table_lookup(link->watches, name);
        send_watch(link, name, watch->epoch);
    }
    if (is_attached) {
        on_working(link);
        return;
    }
    struct dial dial;
    prepare_dial(&dial, link, ROUTE_TUNNEL_PROTOCOL);
    const struct tunnel_hooks hooks = {.data = link, .opened = on_working, .broken = on_broken};
    link->tunnel = tunnel_dial_agent(link->links->loop, &dial.agent, &dial.upgrade, &hooks);
}

static void take_pong(struct node_link *link, uint64_t number)
{
    if (number == link->ping) link->pong = number;
}

static void take_delay(struct node_link *link, const Brood__RouteMessage *delayed)
{
    struct watch *watch = g_hash_table_lookup(link->watches, delayed->name);
    if (watch != NULL) watch->delay = (struct start_delay){node_link_now_ms(link), delayed->number};
}

static void on_received(const struct link_frame *frame, void *data)
{
    struct node_link *link = data;
    message_autofree Brood__RouteMessage *message = route_message_decode(frame);
    if (message == NULL || (message->kind == ROUTE_MESSAGE(HELLO)) == (link->state == LINK_OPEN))
        on_broken("it sent an invalid message", link);
    else if (call_link_is_congested(link->link)) on_broken("it does not read", link);
    else if (message->kind == ROUTE_MESSAGE(HELLO)) take_hello(link, message);
    else if (message->kind == ROUTE_MESSAGE(PONG)) take_pong(link, message->number);
    else if (message->kind == ROUTE_MESSAGE(DELAYED)) take_delay(link, message);
    else processes_take_message(link, message);
}

static void begin_connect(struct node_link *link)
{
    struct dial dial;
    prepare_dial(&dial, link, ROUTE_LINK_PROTOCOL);
    const struct link_hooks hooks = {.data = link, .received = on_received, .broken = on_broken};
    link->link = call_link_dial_agent(link->links->loop, &dial.agent, &dial.upgrade, &hooks);
    link->state = LINK_CONNECTING;
    link->due_ms = node_link_now_ms(link) + HELLO_MS;
}

static void connect_when_admitted(struct node_link *link)
{
    link->state = LINK_WAITING;
    link->due_ms = node_link_now_ms(link) + TICKET_WAIT_MS;
    if (node_link_wants_ticket(link, false)) link->links->needs_servers(link->links->data);
    else begin_connect(link);
}

static void tick_open(struct node_link *link)
{
    uint64_t now_ms = node_link_now_ms(link);
    processes_tick(link);
    if (is_used(link)) link->due_ms = now_ms + UNUSED_MS;
    uint64_t ping_period_ms = g_hash_table_size(link->busy) > 0 ? BUSY_PING_MS : ROUTE_PING_MS;
    if (now_ms >= link->ping_ms + ping_period_ms) send_ping(link);
    if (now_ms >= link->ping_ms + ROUTE_SILENCE_MS) on_broken("it does not respond", link);
    else if (now_ms >= link->due_ms) disconnect(link, LINK_UNUSED);
}

void node_link_tick(struct node_link *link)
{
    uint64_t now_ms = node_link_now_ms(link);
    if (link->restart_ms != 0 && now_ms >= link->restart_ms) processes_stop_awaiting_offers(link);
    if (link->state == LINK_OPEN) tick_open(link);
    else if (now_ms < link->due_ms) return;
    else if (link->state == LINK_WAITING && link->ticket != NULL) begin_connect(link);
    else if (link->state == LINK_CONNECTING) on_broken("it does not respond", link);
}

/* ------------------------------------------------------------------ tickets */

bool node_link_wants_ticket(const struct node_link *link, bool standby)
{
    return (standby || link->state != LINK_UNUSED) && node_link_now_ms(link) >= link->renew_ms;
}

void node_link_renew_ticket(struct node_link *link)
{
    link->renew_ms = 0;
}

static void clear_ticket(struct node_link *link)
{
    g_clear_pointer(&link->ticket, g_free);
    g_clear_pointer(&link->scope, g_ref_string_release);
    link->renew_ms = 0;
}

void node_link_set_ticket(struct node_link *link, const char *ticket, char *scope)
{
    bool was_awaited = link->ticket == NULL || link->failures == 0;
    clear_ticket(link);
    link->ticket = g_strndup(ticket, PROXY_TICKET_SIZE_MAX);
    link->scope = g_ref_string_acquire(scope);
    link->renew_ms = node_link_now_ms(link) + PROXY_TICKET_RENEW_MS;
    send_ticket(link);
    if (link->state == LINK_WAITING && was_awaited) begin_connect(link);
}

/* ------------------------------------------------------------------ watches */

static void watch_free(void *data)
{
    struct watch *watch = data;
    g_free(watch->destination);
    g_free(watch);
}

void node_link_watch(struct node_link *link, const char *name, uint64_t epoch,
                     const char *destination)
{
    const struct watch *known = g_hash_table_lookup(link->watches, name);
    if (known != NULL && known->epoch == epoch) return;
    struct watch watch = {
        .epoch = epoch, .destination = g_strdup(destination), .awaited_ms = node_link_now_ms(link)};
    g_hash_table_insert(link->watches, g_strdup(name), g_memdup2(&watch, sizeof watch));
    processes_drop(link, name);
    send_watch(link, name, epoch);
    if (link->state == LINK_UNUSED) connect_when_admitted(link);
    else if (link->state == LINK_WAITING)
        link->due_ms = MIN(link->due_ms, node_link_now_ms(link) + TICKET_WAIT_MS);
}

void node_link_unwatch(struct node_link *link, const char *name)
{
    if (!g_hash_table_remove(link->watches, name)) return;
    if (!processes_drop(link, name) && link->state == LINK_OPEN)
        route_message_send_name(link->link, ROUTE_MESSAGE(UNWATCH), name);
}

void node_link_await(struct node_link *link, const char *name)
{
    struct watch *watch = g_hash_table_lookup(link->watches, name);
    if (watch == NULL || link->state != LINK_OPEN) return;
    if (node_link_now_ms(link) < watch->awaited_ms + AWAIT_MS) return;
    watch->awaited_ms = node_link_now_ms(link);
    route_message_send_name(link->link, ROUTE_MESSAGE(AWAIT), name);
}

struct start_delay node_link_start_delay(const struct node_link *link, const char *name)
{
    const struct watch *watch = g_hash_table_lookup(link->watches, name);
    struct start_delay delay = watch != NULL ? watch->delay : (struct start_delay){0};
    if (delay.heard_ms + POSITION_KEPT_MS < node_link_now_ms(link)) delay.position = 0;
    return delay;
}

/* ------------------------------------------------------------------ failures */

bool node_link_is_failing(const struct node_link *link)
{
    return link->failures > 0 || link->state == LINK_CONNECTING ||
           (link->state == LINK_OPEN && !node_link_is_responsive(link));
}

char *node_link_describe_failure(const struct node_link *link)
{
    if (link->failures < 2 || node_link_now_ms(link) < link->failing_since_ms + FAILURE_REPORT_MS)
        return processes_describe_failure(link);
    return g_strdup_printf("cannot reach the agent at %s: %s", link->node->http, link->error);
}

/* ------------------------------------------------------------------ the object */

struct node_link *node_link_new(const struct node_links *links, const Brood__RouteNode *node)
{
    struct node_link link = {.links = links,
                             .node = message_copy(&node->base),
                             .watches =
                                 g_hash_table_new_full(g_str_hash, g_str_equal, g_free, watch_free),
                             .processes = g_hash_table_new(g_str_hash, g_str_equal),
                             .replaced = g_hash_table_new(NULL, NULL),
                             .busy = g_hash_table_new(NULL, NULL),
                             .failing = g_hash_table_new(NULL, NULL)};
    return g_memdup2(&link, sizeof link);
}

void node_link_update(struct node_link *link, const Brood__RouteNode *node)
{
    if (message_equal(&link->node->base, &node->base)) return;
    disconnect(link, LINK_UNUSED);
    clear_ticket(link);
    message_free(link->node);
    link->node = message_copy(&node->base);
    link->failures = 0;
    if (is_used(link)) connect_when_admitted(link);
}

void node_link_free(struct node_link *link)
{
    disconnect(link, LINK_UNUSED);
    processes_stop_awaiting_offers(link);
    processes_revoke(link);
    clear_ticket(link);
    g_hash_table_unref(link->watches);
    g_hash_table_unref(link->processes);
    g_hash_table_unref(link->replaced);
    g_hash_table_unref(link->busy);
    g_hash_table_unref(link->failing);
    message_free(link->node);
    g_free(link->error);
    g_free(link);
}
