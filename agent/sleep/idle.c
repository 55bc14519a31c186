#include "agent/sleep/idle.h"
#include "agent/processes/child_network.h"
#include "agent/processes/port_listener.h"
#include "lib/base/clock.h"
#include "lib/base/each.h"
#include "lib/base/files/autoclose.h"
#include "lib/httpd/route_message.h"
#include "lib/model/spec/expose.h"
#include "lib/model/spec/isolation.h"

/* Listing the node's connections is expensive, so workers that are due together share one list. */
#define SILENCES_REUSE_MS 100

/* The last use of a worker other than through its channel. */
struct other_use {
    uint64_t epoch;
    uint64_t used_ms;          /* 0: none */
    uint64_t connected_ms;     /* see struct worker_use */
    uint64_t awaited_until_ms; /* see idle_await_proxy */
};

struct idle {
    const struct manager *manager;
    struct eviction *eviction;
    struct child_checks *checks;
    GHashTable *uses;     /* name → struct other_use */
    GHashTable *silences; /* the last result of listeners_silence_ms, or NULL */
    uint64_t silences_ms; /* when that was obtained */
};

struct idle *idle_new(const struct manager *manager, struct eviction *eviction,
                      struct child_checks *checks)
{
    struct idle *idle = g_new(struct idle, 1);
    *idle = (struct idle){.manager = manager, .eviction = eviction, .checks = checks};
    idle->uses = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
    return idle;
}

void idle_free(struct idle *idle)
{
    if (idle == NULL) return;
    g_hash_table_unref(idle->uses);
    g_clear_pointer(&idle->silences, g_hash_table_unref);
    g_free(idle);
}

/* Creates the entry if necessary. Returns NULL if the child is not a worker of this node. */
static struct other_use *other_use_of(struct idle *idle, const char *name)
{
    const Brood__Assignment *assignment = manager_assignment(idle->manager, name);
    if (assignment == NULL || assignment->key == NULL) return NULL;
    struct other_use *use = g_hash_table_lookup(idle->uses, name);
    if (use != NULL && use->epoch == assignment->epoch) return use;
    use = g_new(struct other_use, 1);
    *use = (struct other_use){.epoch = assignment->epoch};
    g_hash_table_insert(idle->uses, g_strdup(name), use);
    return use;
}

void idle_record_use(struct idle *idle, const char *name)
{
    struct other_use *use = other_use_of(idle, name);
    if (use != NULL) use->used_ms = clock_boot_ms();
}

void idle_record_visit(struct idle *idle, const char *name, uint64_t unused_ms)
{
    struct other_use *use = other_use_of(idle, name);
    if (use == NULL) return;
    use->connected_ms = clock_boot_ms();
    use->used_ms = MAX(use->used_ms, use->connected_ms - MIN(use->connected_ms, unused_ms));
}

void idle_await_proxy(struct idle *idle, const char *name)
{
    struct other_use *use = other_use_of(idle, name);
    if (use != NULL) use->awaited_until_ms = clock_boot_ms() + PROXY_RETURN_MS;
    idle_record_use(idle, name);
    eviction_protect(idle->eviction, name, ROUTE_SILENCE_MS);
}

void idle_forget(struct idle *idle, const char *name)
{
    g_hash_table_remove(idle->uses, name);
}

static void record_silence(struct other_use *use, GHashTable *silences, uint64_t listed_ms,
                           uint32_t port)
{
    void *silence_ms;
    if (!g_hash_table_lookup_extended(silences, GUINT_TO_POINTER(port), NULL, &silence_ms)) return;
    uint64_t ago_ms = MIN(listed_ms, GPOINTER_TO_UINT(silence_ms));
    use->used_ms = MAX(use->used_ms, listed_ms - ago_ms);
}

static void record_node_port(struct idle *idle, struct other_use *use, uint32_t port)
{
    if (idle->silences == NULL || clock_boot_ms() >= idle->silences_ms + SILENCES_REUSE_MS) {
        g_autoptr(GHashTable) own = child_checks_connections(idle->checks);
        g_clear_pointer(&idle->silences, g_hash_table_unref);
        idle->silences_ms = clock_boot_ms();
        idle->silences = listeners_silence_ms(own);
    }
    record_silence(use, idle->silences, idle->silences_ms, port);
}

/* Only proxies reach a private port, and they report their use unless they have lost their link. */
static void record_private_port(struct idle *idle, struct other_use *use, uint32_t port, pid_t pid)
{
    if (use->awaited_until_ms == 0) return;
    g_autoptr(GHashTable) own = child_checks_connections(idle->checks);
    autoclose int runner = child_network_open(pid);
    if (runner < 0 || !child_network_enter(runner)) return;
    g_autoptr(GHashTable) silences = listeners_silence_ms(own);
    child_network_leave();
    record_silence(use, silences, clock_boot_ms(), port);
    /* It needs no further look once the connections of that link have ended. */
    if (!g_hash_table_contains(silences, GUINT_TO_POINTER(port))) use->awaited_until_ms = 0;
}

/* Counts the last data on the connections to the worker's ports as use. On those of a connected
 * proxy, that may be a heartbeat. */
static void record_connections(struct idle *idle, const char *name, struct other_use *use,
                               bool is_connected)
{
    const Brood__ChildSpec *spec = manager_assignment(idle->manager, name)->spec;
    const Brood__ChildStatus *status = manager_status(idle->manager, name);
    EACH_REPEATED (const Brood__PortEntry, port, status, ports) {
        if (is_connected && expose_has_port(spec, port->key) && !spec->expose->publish) continue;
        if (!spec_port_is_private(spec, port->key)) record_node_port(idle, use, port->value);
        else record_private_port(idle, use, port->value, status->pid);
    }
}

void idle_add_use(struct idle *idle, const char *name, struct worker_use *use)
{
    struct other_use *other = other_use_of(idle, name);
    if (other == NULL) return;
    if (clock_boot_ms() < other->awaited_until_ms) use->is_in_use = true;
    if (!use->is_in_use) record_connections(idle, name, other, use->is_connected);
    use->other_ms = other->used_ms;
    use->connected_ms = other->connected_ms;
}
