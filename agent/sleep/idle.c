/* idle.c — tells the manager how the node's children are being used, so that it can decide when a
 * worker sleeps (docs/design/workers.md#sleep). Times are clock_boot_ms. */
#include "agent/agent_internal.h"
#include "agent/processes/port_listener.h"
#include "lib/base/clock.h"
#include "lib/httpd/route_message.h"

/* Listing the node's connections is expensive, so workers that are due together share one list. */
#define SILENCES_REUSE_MS 100
/* A proxy tries to connect again at least once a second. A short `idle` must not end first. */
#define PROXY_RETURN_MS 3000

/* The last use of a worker other than through its channel. */
struct other_use {
    uint64_t epoch;
    uint64_t used_ms;          /* 0: none */
    uint64_t awaited_until_ms; /* see agent_await_proxy */
};

/* Creates the entry if necessary. Returns NULL if the child is not a worker of this node. */
static struct other_use *other_use_of(struct agent *agent, const char *name)
{
    const Brood__Assignment *assignment = manager_assignment(agent->manager, name);
    if (assignment == NULL || assignment->key == NULL) return NULL;
    struct other_use *use = g_hash_table_lookup(agent->worker_uses, name);
    if (use != NULL && use->epoch == assignment->epoch) return use;
    use = g_new(struct other_use, 1);
    *use = (struct other_use){.epoch = assignment->epoch};
    g_hash_table_insert(agent->worker_uses, g_strdup(name), use);
    return use;
}

void agent_record_use(struct agent *agent, const char *name)
{
    struct other_use *use = other_use_of(agent, name);
    if (use != NULL) use->used_ms = clock_boot_ms();
}

void agent_await_proxy(const char *name, void *data)
{
    struct agent *agent = data;
    struct other_use *use = other_use_of(agent, name);
    if (use != NULL) use->awaited_until_ms = clock_boot_ms() + PROXY_RETURN_MS;
    agent_record_use(agent, name);
    eviction_protect(agent->eviction, name, ROUTE_SILENCE_MS);
}

void agent_await_proxies_of_predecessor(struct agent *agent, const char *name)
{
    agent->proxies_return_ms = clock_boot_ms() + PROXY_RETURN_MS;
    agent_await_proxy(name, agent);
}

bool agent_keep_awake(const char *name, uint64_t epoch, void *data)
{
    struct agent *agent = data;
    const Brood__ChildStatus *status = manager_status(agent->manager, name);
    if (status == NULL || status->epoch != epoch) return false;
    agent_record_use(agent, name);
    return manager_admits_calls(agent->manager, name);
}

/* Counts the last data on the connections to the worker's ports as use. */
static void record_connections(struct agent *agent, const Brood__ChildStatus *status,
                               struct other_use *use)
{
    if (status->n_ports == 0) return;
    if (agent->silences == NULL || clock_boot_ms() >= agent->silences_ms + SILENCES_REUSE_MS) {
        g_autoptr(GHashTable) own = child_checks_connections(agent->checks);
        g_clear_pointer(&agent->silences, g_hash_table_unref);
        agent->silences_ms = clock_boot_ms();
        agent->silences = listeners_silence_ms(own);
    }
    for (size_t i = 0; i < status->n_ports; i++) {
        void *port = GUINT_TO_POINTER(status->ports[i]->value);
        void *silence_ms;
        if (!g_hash_table_lookup_extended(agent->silences, port, NULL, &silence_ms)) continue;
        uint64_t ago_ms = MIN(agent->silences_ms, GPOINTER_TO_UINT(silence_ms));
        use->used_ms = MAX(use->used_ms, agent->silences_ms - ago_ms);
    }
}

struct worker_use agent_query_use(const char *name, void *data)
{
    struct agent *agent = data;
    struct worker_use use = {.channel_ms = channel_used_ms(agent->channels, name)};
    use.is_in_use =
        channel_is_in_use(agent->channels, name) || states_has_changes(agent->states, name) ||
        states_is_sending(agent->states, name) || exposure_use(agent->exposure, name).is_in_use ||
        exec_sessions_use(agent->execs, name);
    struct other_use *other = other_use_of(agent, name);
    if (other == NULL) return use;
    if (clock_boot_ms() < other->awaited_until_ms) use.is_in_use = true;
    if (!use.is_in_use) record_connections(agent, manager_status(agent->manager, name), other);
    use.other_ms = other->used_ms;
    return use;
}

struct child_calls agent_query_calls(const char *name, void *data)
{
    struct agent *agent = data;
    /* A gate also closes with time, and the proxies must be told of that. */
    exposure_review(agent->exposure, name);
    struct proxied_use proxied = exposure_use(agent->exposure, name);
    if (clock_boot_ms() < agent->proxies_return_ms &&
        manager_assignment(agent->manager, name)->workload != NULL)
        proxied.has_requests = proxied.holds_gate = true;
    bool has_calls = channel_has_calls(agent->channels, name);
    return (struct child_calls){
        .are_in_progress =
            proxied.has_requests || has_calls || channel_has_own_calls(agent->channels, name),
        .have_callers = has_calls,
        .hold_gate = proxied.holds_gate,
        .await_state = states_owes_state(agent->states, name),
        .store_state = states_come_with_replies(agent->states, name),
    };
}
