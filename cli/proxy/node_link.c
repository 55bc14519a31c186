#include "cli/proxy/node_link.h"
#include "lib/base/message.h"
#include "lib/base/threads/resolver.h"
#include "lib/tls/pinned.h"
#include <errno.h>
#include <netinet/in.h>
#include <string.h>

#define CONNECT_MS 5000
#define RECONNECT_MAX_MS 1000
#define UNRESPONSIVE_MS 2000 /* without a PONG, after which the node gets no new requests */
#define RESTART_MS 10000     /* how long saves wait for an agent that may only be restarting */
#define FAILURE_PAUSE_MS 100
#define LOG_INTERVAL_MS 10000
#define TURNS_MIN 4 /* fits the smallest usual listen backlog, which is Python's 5 */
#define REQUESTS_PER_EXTRA_TURN 4

struct node_link {
    const struct node_links *links;
    Brood__RouteNode *node;
    struct sockaddr_storage address; /* of the node's children, without a port */
    struct link *link;               /* NULL: it waits to connect */
    gnutls_session_t session;
    bool is_open;
    uint64_t due_ms;        /* while it is not open: when to connect, or to give that up */
    unsigned failures;      /* since it was last open */
    uint64_t ping, pong;    /* the numbers of the last ones; at most one is unanswered */
    uint64_t ping_ms;       /* when the last one was sent */
    uint64_t last_save;     /* the number of the last SAVE */
    uint64_t restart_ms;    /* when processes stop awaiting their offers; 0: none does */
    GHashTable *processes;  /* name → struct process */
    GHashTable *busy;       /* set of those that the agent knows to be in use */
    GHashTable *confirming; /* set of those that may have waits */
};

/* A route. It outlives its withdrawal while it is in use, and can then be offered again. */
struct process {
    struct route route; /* first, for the casts */
    const struct node_links *links;
    struct node_link *link; /* NULL: it has been replaced, or its node is gone */
    char *destination;
    uint64_t fence;
    unsigned requests, streams;
    bool owes_withdrawn;
    uint64_t avoided_until_ms;
    GQueue waits;         /* struct route_wait, by ping */
    GQueue awaiting_turn; /* struct route_wait */
    unsigned turns;       /* requests whose connection the process may not have accepted yet */
    uint64_t save;        /* the number of its unanswered SAVE; 0: there is none */
    GQueue saving;        /* struct route_wait, for that one */
    GQueue awaiting_save; /* struct route_wait, for the next one */
    bool awaits_offer;    /* since the connection broke; its next SAVE waits for that */
    uint64_t next_log_ms; /* of a failed save */
};

static uint64_t now_ms_of(const struct node_link *link)
{
    return uv_now(link->links->loop);
}

void route_wait_cancel(struct route_wait *wait)
{
    if (wait->queue != NULL) g_queue_unlink(wait->queue, &wait->link);
    wait->queue = NULL;
}

void route_wait_enqueue(struct route_wait *wait, GQueue *queue)
{
    route_wait_cancel(wait);
    wait->queue = queue;
    wait->link.data = wait;
    g_queue_push_tail_link(queue, &wait->link);
}

/* ------------------------------------------------------------------ processes */

static bool is_used(const struct process *process)
{
    return process->requests > 0 || process->streams > 0;
}

static void set_busy(struct process *process, bool is_busy)
{
    struct node_link *link = process->link;
    if (is_busy == (bool)g_hash_table_contains(link->busy, process)) return;
    if (is_busy) g_hash_table_add(link->busy, process);
    else g_hash_table_remove(link->busy, process);
    route_message_send_name(link->link, is_busy ? ROUTE_MESSAGE(BUSY) : ROUTE_MESSAGE(QUIET),
                            process->route.name);
}

static void send_withdrawn(struct process *process)
{
    if (!process->owes_withdrawn) return;
    process->owes_withdrawn = false;
    route_message_send_name(process->link->link, ROUTE_MESSAGE(WITHDRAWN), process->route.name);
}

static void finish_all(const struct process *process, GQueue *waits, enum route_outcome outcome)
{
    while (!g_queue_is_empty(waits))
        process->links->finish(g_queue_peek_head(waits), outcome, process->links->data);
}

static void abandon_saves(struct process *process)
{
    process->save = 0;
    finish_all(process, &process->saving, ROUTE_NOT_SAVED);
    finish_all(process, &process->awaiting_save, ROUTE_NOT_SAVED);
}

/* For a withdrawn process: settles it with the agent, and removes it from its link. */
static void detach(struct process *process)
{
    abandon_saves(process);
    set_busy(process, false);
    send_withdrawn(process);
    g_hash_table_remove(process->link->processes, process->route.name);
    process->link = NULL;
}

/* May free the process. */
static void follow_use(struct process *process)
{
    if (!process->route.is_withdrawn || process->requests > 0) return;
    if (process->streams > 0) {
        send_withdrawn(process);
        return;
    }
    if (process->link != NULL) detach(process);
    g_free(process->destination);
    g_free(process);
}

static void finish_waits(struct process *process, uint64_t ping, enum route_outcome outcome)
{
    while (!g_queue_is_empty(&process->waits)) {
        struct route_wait *wait = g_queue_peek_head(&process->waits);
        if (wait->ping > ping) return;
        process->links->finish(wait, outcome, process->links->data);
    }
}

/* May free the process. */
static void withdraw(struct process *process)
{
    if (process->route.is_withdrawn) return;
    process->route.is_withdrawn = true;
    finish_waits(process, UINT64_MAX, ROUTE_TRY_AGAIN);
    g_hash_table_remove(process->link->confirming, process);
    process->links->withdrawn(&process->route, process->destination, process->links->data);
    follow_use(process);
}

static bool is_responsive(const struct node_link *link)
{
    return link->pong == link->ping || now_ms_of(link) < link->ping_ms + UNRESPONSIVE_MS;
}

bool route_is_usable(const struct route *route)
{
    const struct process *process = (const struct process *)route;
    if (now_ms_of(process->link) < process->avoided_until_ms) return false;
    return is_responsive(process->link) || route->idle_connections.length > 0;
}

uint64_t route_fence(const struct route *route)
{
    return ((const struct process *)route)->fence;
}

void route_acquire(struct route *route)
{
    struct process *process = (struct process *)route;
    g_assert(!route->is_withdrawn);
    process->requests += 1;
    set_busy(process, true);
}

void route_begin_stream(struct route *route)
{
    ((struct process *)route)->streams += 1;
    route_return(route, false);
}

void route_return(struct route *route, bool is_stream)
{
    struct process *process = (struct process *)route;
    unsigned *count = is_stream ? &process->streams : &process->requests;
    g_assert(*count > 0);
    *count -= 1;
    follow_use(process);
}

void route_record_failure(struct route *route)
{
    struct process *process = (struct process *)route;
    process->avoided_until_ms = uv_now(process->links->loop) + FAILURE_PAUSE_MS;
}

/* ------------------------------------------------------------------ pacing new connections */

/* The limit grows with the requests that the process has taken, so that a burst of long polls is
 * admitted in logarithmic time. */
static bool has_free_turn(const struct process *process)
{
    unsigned taken = process->requests - process->awaiting_turn.length - process->turns;
    return process->turns < TURNS_MIN + taken / REQUESTS_PER_EXTRA_TURN;
}

static void grant_turns(struct process *process)
{
    bool is_usable = !process->route.is_withdrawn && route_is_usable(&process->route);
    enum route_outcome outcome = is_usable ? ROUTE_MAY_CONNECT : ROUTE_TRY_AGAIN;
    while (!g_queue_is_empty(&process->awaiting_turn)) {
        if (is_usable && !has_free_turn(process)) return;
        struct route_wait *wait = g_queue_peek_head(&process->awaiting_turn);
        wait->has_turn = is_usable;
        if (is_usable) process->turns += 1;
        process->links->finish(wait, outcome, process->links->data);
    }
}

void route_await_turn(struct route *route, struct route_wait *wait)
{
    struct process *process = (struct process *)route;
    route_wait_enqueue(wait, &process->awaiting_turn);
    grant_turns(process);
}

void route_end_turn(struct route *route, struct route_wait *wait)
{
    struct process *process = (struct process *)route;
    if (!wait->has_turn) return;
    wait->has_turn = false;
    process->turns -= 1;
    grant_turns(process);
}

/* ------------------------------------------------------------------ confirmations */

static void send_ping(struct node_link *link)
{
    if (link->pong != link->ping) return;
    link->ping += 1;
    link->ping_ms = now_ms_of(link);
    Brood__RouteMessage message = BROOD__ROUTE_MESSAGE__INIT;
    message.kind = ROUTE_MESSAGE(PING);
    MESSAGE_SET(&message, number, link->ping);
    route_message_send(link->link, &message);
}

/* Only a ping that is sent after the connection was made says anything about that connection. */
void route_confirm(struct route *route, struct route_wait *wait)
{
    struct process *process = (struct process *)route;
    if (route->is_withdrawn) {
        process->links->finish(wait, ROUTE_TRY_AGAIN, process->links->data);
        return;
    }
    wait->ping = process->link->ping + 1;
    route_wait_enqueue(wait, &process->waits);
    g_hash_table_add(process->link->confirming, process);
    send_ping(process->link);
}

static gboolean confirm_process(void *key, void *value, void *data)
{
    struct process *process = key;
    (void)value, (void)data;
    finish_waits(process, process->link->pong, ROUTE_CONFIRMED);
    return g_queue_is_empty(&process->waits);
}

static void take_pong(struct node_link *link, uint64_t number)
{
    if (number != link->ping) return;
    link->pong = number;
    g_hash_table_foreach_remove(link->confirming, confirm_process, NULL);
    if (g_hash_table_size(link->confirming) > 0) send_ping(link);
}

/* ------------------------------------------------------------------ saves */

/* The agent could not begin a second save before the end of the first anyway. */
static void send_save(struct process *process)
{
    if (process->save != 0 || g_queue_is_empty(&process->awaiting_save)) return;
    while (!g_queue_is_empty(&process->awaiting_save))
        route_wait_enqueue(g_queue_peek_head(&process->awaiting_save), &process->saving);
    process->link->last_save += 1;
    process->save = process->link->last_save;
    Brood__RouteMessage message = BROOD__ROUTE_MESSAGE__INIT;
    message.kind = ROUTE_MESSAGE(SAVE);
    message.name = process->route.name;
    MESSAGE_SET(&message, number, process->save);
    MESSAGE_SET(&message, fence, process->fence);
    route_message_send(process->link->link, &message);
}

/* The response to its SAVE is lost. A later one covers the same writes, if the process still runs.
 */
static void suspend_saves(struct process *process)
{
    process->save = 0;
    process->awaits_offer = true;
    while (!g_queue_is_empty(&process->saving))
        route_wait_enqueue(g_queue_peek_head(&process->saving), &process->awaiting_save);
}

static void resume_saves(struct process *process)
{
    process->awaits_offer = false;
    if (process->link->is_open) send_save(process);
    else abandon_saves(process);
}

void route_await_save(struct route *route, struct route_wait *wait)
{
    struct process *process = (struct process *)route;
    route_wait_enqueue(wait, &process->awaiting_save);
    if (process->link == NULL) abandon_saves(process);
    else if (!process->awaits_offer) resume_saves(process);
}

static void take_saved(struct node_link *link, const Brood__RouteMessage *saved)
{
    struct process *process = g_hash_table_lookup(link->processes, saved->name);
    if (process == NULL || process->save == 0 || process->save != saved->number) return;
    if (saved->error != NULL && now_ms_of(link) >= process->next_log_ms) {
        process->next_log_ms = now_ms_of(link) + LOG_INTERVAL_MS;
        g_warning("cannot save the files for a response name=%s: %s", saved->name, saved->error);
    }
    process->save = 0;
    finish_all(process, &process->saving, saved->error == NULL ? ROUTE_SAVED : ROUTE_NOT_SAVED);
    send_save(process);
}

/* ------------------------------------------------------------------ offers */

/* A node must not attract the requests of a workload that it has never been assigned. */
static bool is_authentic(const struct node_link *link, const Brood__RouteMessage *offer)
{
    const Brood__RouteWorkload *workload =
        g_hash_table_lookup(link->links->workloads, offer->workload);
    if (workload == NULL) return false;
    g_autofree char *proof =
        route_proof_new(workload->secret, ROUTE_MESSAGE(OFFER), link->node->name);
    return gnutls_memcmp(proof, offer->proof, ROUTE_PROOF_SIZE) == 0;
}

static struct process *process_add(struct node_link *link, const Brood__RouteMessage *offer)
{
    struct process *process = g_new(struct process, 1);
    *process = (struct process){.links = link->links, .link = link, .fence = offer->fence};
    g_strlcpy(process->route.name, offer->name, sizeof process->route.name);
    process->destination = g_strjoin("/", offer->workload, offer->key, NULL);
    g_hash_table_insert(link->processes, process->route.name, process);
    return process;
}

static void set_address(struct route *route, const struct sockaddr_storage *host, uint16_t port)
{
    route->address = *host;
    if (host->ss_family == AF_INET) ((struct sockaddr_in *)&route->address)->sin_port = htons(port);
    else ((struct sockaddr_in6 *)&route->address)->sin6_port = htons(port);
}

static void take_offer(struct node_link *link, const Brood__RouteMessage *offer)
{
    struct process *process = g_hash_table_lookup(link->processes, offer->name);
    if (process != NULL && !process->route.is_withdrawn) return;
    if (g_hash_table_size(link->processes) >= 2 * LIMIT_NODE_CHILDREN) return;
    if (!is_authentic(link, offer)) return;
    if (process != NULL && process->fence != offer->fence) detach(g_steal_pointer(&process));
    if (process == NULL) process = process_add(link, offer);
    set_address(&process->route, &link->address, (uint16_t)offer->port);
    process->route.is_withdrawn = false;
    if (offer->durable_responses) process->route.is_durable = true;
    send_withdrawn(process);
    set_busy(process, is_used(process));
    resume_saves(process);
    link->links->offered(&process->route, process->destination, link->links->data);
}

static void take_withdrawal(struct node_link *link, const char *name)
{
    struct process *process = g_hash_table_lookup(link->processes, name);
    if (process == NULL || process->route.is_withdrawn) { /* its offer was ignored */
        route_message_send_name(link->link, ROUTE_MESSAGE(WITHDRAWN), name);
        return;
    }
    process->owes_withdrawn = true;
    withdraw(process);
}

void node_link_subscribe(struct node_link *link, const Brood__RouteWorkload *workload)
{
    if (!link->is_open) return;
    g_autofree char *proof =
        route_proof_new(workload->secret, ROUTE_MESSAGE(SUBSCRIBE), link->node->name);
    Brood__RouteMessage message = BROOD__ROUTE_MESSAGE__INIT;
    message.kind = ROUTE_MESSAGE(SUBSCRIBE);
    message.proof = proof;
    route_message_send(link->link, &message);
}

/* ------------------------------------------------------------------ the connection */

static void disconnect(struct node_link *link)
{
    bool was_open = link->is_open;
    if (was_open) link->restart_ms = now_ms_of(link) + RESTART_MS;
    link->is_open = false;
    g_clear_pointer(&link->link, call_link_close);
    g_clear_pointer(&link->session, gnutls_deinit);
    g_hash_table_remove_all(link->busy);
    g_autoptr(GList) processes = g_hash_table_get_values(link->processes);
    EACH_LINKED (struct process, process, processes) {
        process->owes_withdrawn = false;
        if (was_open) suspend_saves(process);
        withdraw(process);
    }
}

static void on_broken(const char *reason, void *data)
{
    struct node_link *link = data;
    if (link->failures == 0)
        g_warning("cannot reach the agent node=%s address=%s: %s", link->node->name,
                  link->node->http, reason);
    disconnect(link);
    link->due_ms =
        now_ms_of(link) + MIN((uint64_t)link->failures * NODE_LINK_TICK_MS, RECONNECT_MAX_MS);
    link->failures += 1;
}

static void on_received(const struct link_frame *frame, void *data)
{
    struct node_link *link = data;
    message_autofree Brood__RouteMessage *message = route_message_decode(frame);
    if (message == NULL) on_broken("it sent an invalid message", link);
    else if (call_link_is_congested(link->link)) on_broken("it does not read", link);
    else if (message->kind == ROUTE_MESSAGE(PONG)) take_pong(link, message->number);
    else if (message->kind == ROUTE_MESSAGE(OFFER)) take_offer(link, message);
    else if (message->kind == ROUTE_MESSAGE(SAVED)) take_saved(link, message);
    else if (message->kind == ROUTE_MESSAGE(WITHDRAW)) take_withdrawal(link, message->name);
}

static void on_upgraded(void *data)
{
    struct node_link *link = data;
    if (link->failures > 0) g_message("connected to the agent node=%s", link->node->name);
    link->is_open = true;
    link->failures = 0;
    link->pong = link->ping;
    EACH_HASH_VALUE (const Brood__RouteWorkload, workload, link->links->workloads)
        node_link_subscribe(link, workload);
}

/* Returns a code of resolver_pick. */
static int resolve(struct node_link *link, struct sockaddr_storage *agent)
{
    const char *host = link->node->address;
    bool needs_brackets = host[0] != '[' && strchr(host, ':') != NULL;
    g_autofree char *any_port = g_strdup_printf(needs_brackets ? "[%s]:1" : "%s:1", host);
    int code = resolver_pick(any_port, &link->address);
    return code != 0 ? code : resolver_pick(link->node->http, agent);
}

/* Returns NULL, or why it failed. */
static const char *try_connect(struct node_link *link)
{
    struct sockaddr_storage agent = {0};
    int code = resolve(link, &agent);
    if (code != 0) return code == EAI_INPROGRESS ? NULL : gai_strerror(code);
    int fd = socket(agent.ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0) return g_strerror(errno);
    if (link->node->http_key != NULL)
        link->session =
            tls_pinned_session_new(fd, link->node->http_key, link->links->credentials, NULL);
    struct link_hooks hooks = {link, on_upgraded, on_received, on_broken};
    struct link_target target = {link->node->http, ROUTE_LINK_PATH};
    link->link = call_link_open(link->links->loop, fd, link->session, &target, &hooks);
    if (link->link == NULL) return "cannot watch a socket";
    link->due_ms = now_ms_of(link) + CONNECT_MS;
    int result = connect(fd, (const struct sockaddr *)&agent, sizeof agent);
    return result == 0 || errno == EINPROGRESS ? NULL : g_strerror(errno);
}

static void begin_connect(struct node_link *link)
{
    const char *error = try_connect(link);
    if (error != NULL) on_broken(error, link);
}

static void tick_open(struct node_link *link)
{
    /* Only here, so that a steady stream of requests causes few messages. */
    g_autoptr(GList) busy = g_hash_table_get_keys(link->busy);
    EACH_LINKED (struct process, process, busy)
        set_busy(process, is_used(process));
    if (now_ms_of(link) >= link->ping_ms + ROUTE_PING_MS) send_ping(link);
    if (is_responsive(link)) return;
    EACH_HASH_KEY (struct process, process, link->confirming)
        finish_waits(process, UINT64_MAX, ROUTE_TRY_AGAIN);
    if (now_ms_of(link) >= link->ping_ms + ROUTE_SILENCE_MS) on_broken("it does not respond", link);
}

static void stop_awaiting_offers(struct node_link *link)
{
    link->restart_ms = 0;
    g_autoptr(GList) processes = g_hash_table_get_values(link->processes);
    EACH_LINKED (struct process, process, processes)
        resume_saves(process);
}

void node_link_tick(struct node_link *link)
{
    if (link->restart_ms != 0 && now_ms_of(link) >= link->restart_ms) stop_awaiting_offers(link);
    bool is_due = now_ms_of(link) >= link->due_ms;
    if (link->is_open) tick_open(link);
    else if (is_due && link->link == NULL) begin_connect(link);
    else if (is_due) on_broken("the connection timed out", link);
}

struct node_link *node_link_open(const struct node_links *links, const Brood__RouteNode *node)
{
    struct node_link *link = g_new(struct node_link, 1);
    *link = (struct node_link){.links = links, .node = message_copy(&node->base)};
    link->processes = g_hash_table_new(g_str_hash, g_str_equal);
    link->busy = g_hash_table_new(NULL, NULL);
    link->confirming = g_hash_table_new(NULL, NULL);
    begin_connect(link);
    return link;
}

void node_link_update(struct node_link *link, const Brood__RouteNode *node)
{
    if (message_equal(&link->node->base, &node->base)) return;
    disconnect(link);
    message_free(link->node);
    link->node = message_copy(&node->base);
    link->due_ms = 0;
    begin_connect(link);
}

void node_link_close(struct node_link *link)
{
    disconnect(link);
    stop_awaiting_offers(link);
    EACH_HASH_VALUE (struct process, process, link->processes)
        process->link = NULL;
    g_hash_table_unref(link->processes);
    g_hash_table_unref(link->busy);
    g_hash_table_unref(link->confirming);
    message_free(link->node);
    g_free(link);
}
