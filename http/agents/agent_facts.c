#include "http/agents/agent_facts.h"
#include "http/agents/agent_calls.h"
#include "http/core/thread_state.h"
#include "lib/base/clock.h"
#include "lib/base/lock_scope.h"

#define RETRY_MS 10000             /* also the timeout, and the delay of a node's first probe */
#define SPACING_MS UINT64_C(30000) /* handshakes are expensive, so healthy nodes take turns */
#define PROXY_FAILURE_MS 6000      /* a proxy repeats its failures every two seconds */

struct agent_facts {
    GMutex mutex;
    GHashTable *by_node;       /* struct agent_fact */
    struct agent_fact *probed; /* NULL: no probe is in progress */
    uint64_t next_turn_ms;     /* see renewal_take_turn */
};

struct agent_facts *agent_facts_new(void)
{
    struct agent_facts *facts = g_new0(struct agent_facts, 1);
    g_mutex_init(&facts->mutex);
    facts->by_node = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
    return facts;
}

void agent_facts_free(struct agent_facts *facts)
{
    g_hash_table_unref(facts->by_node);
    g_mutex_clear(&facts->mutex);
    g_free(facts);
}

static void copy_text(char *copy, size_t size, const char *text)
{
    const char *end;
    g_strlcpy(copy, text != NULL ? text : "", size);
    g_utf8_validate(copy, -1, &end); /* the last character may have been cut */
    copy[end - copy] = '\0';
}

static struct process_facts copy_findings(const Brood__ProcessFindings *findings)
{
    struct process_facts copy = {0};
    if (findings == NULL) return copy;
    copy_text(copy.agent_replaced_file, sizeof copy.agent_replaced_file,
              findings->agent_replaced_file);
    copy_text(copy.warden_replaced_file, sizeof copy.warden_replaced_file,
              findings->warden_replaced_file);
    copy_text(copy.unkillable_child, sizeof copy.unkillable_child, findings->unkillable_child);
    return copy;
}

/* With the mutex held. */
static struct agent_fact *find_or_add(struct agent_facts *facts, const char *node)
{
    struct agent_fact *fact = g_hash_table_lookup(facts->by_node, node);
    if (fact == NULL) {
        fact = g_new0(struct agent_fact, 1);
        fact->probe_due_ms = clock_boot_ms() + RETRY_MS;
        g_hash_table_insert(facts->by_node, g_strdup(node), fact);
    }
    return fact;
}

void agent_facts_record_refusal(struct agent_facts *facts, const char *node, const char *reason)
{
    LOCK_SCOPE(&facts->mutex);
    struct agent_fact *fact = find_or_add(facts, node);
    copy_text(fact->refusal, sizeof fact->refusal, reason);
}

void agent_facts_record_proxy_failure(struct agent_facts *facts, const char *node, const char *text)
{
    LOCK_SCOPE(&facts->mutex);
    struct agent_fact *fact = find_or_add(facts, node);
    copy_text(fact->proxy_failure, sizeof fact->proxy_failure, text);
    for (char *at = fact->proxy_failure; *at != '\0'; at++)
        if (!g_ascii_isprint(*at)) *at = '?';
    fact->proxy_failure_ms = clock_boot_ms();
}

const char *agent_fact_proxy_failure(const struct agent_fact *fact)
{
    bool is_recent =
        fact->proxy_failure_ms != 0 && clock_boot_ms() < fact->proxy_failure_ms + PROXY_FAILURE_MS;
    return is_recent ? fact->proxy_failure : NULL;
}

const char *agent_fact_refusal(const struct agent_fact *fact, const struct node_record *node)
{
    bool is_absent = node_is_gone(node) || node->state == BROOD__NODE_STATE__NODE_SILENT;
    return is_absent && fact->refusal[0] != '\0' ? fact->refusal : NULL;
}

void agent_facts_record(struct agent_facts *facts, const char *node,
                        const struct tls_identity *shown, const Brood__LeaseRequest *request)
{
    LOCK_SCOPE(&facts->mutex);
    struct agent_fact *fact = find_or_add(facts, node);
    fact->refusal[0] = '\0';
    if (shown->issued_s != fact->validity.from_s) fact->attempts = (struct renewal_attempts){0};
    fact->validity = (struct validity){shown->issued_s, shown->expires_s};
    copy_text(fact->error, sizeof fact->error, request->credentials_error);
    copy_text(fact->renewal_error, sizeof fact->renewal_error, request->renewal_error);
    fact->authority_version = shown->authority_version;
    fact->session = request->session;
    fact->erased_index = request->erased_index;
    fact->processes = copy_findings(request->findings);
}

bool agent_facts_ask_renewal(struct agent_facts *facts, const char *node,
                             uint64_t authority_version, uint64_t date_ms)
{
    LOCK_SCOPE(&facts->mutex);
    struct agent_fact *fact = g_hash_table_lookup(facts->by_node, node);
    if (fact == NULL || fact->authority_version == 0) return false;
    bool is_due = fact->authority_version != authority_version ||
                  renewal_is_due(fact->validity, node, (int64_t)(date_ms / 1000));
    if (!is_due) return false;
    return renewal_take_turn(&fact->attempts, &facts->next_turn_ms, clock_boot_ms());
}

struct agent_fact agent_facts_get(struct agent_facts *facts, const char *node)
{
    LOCK_SCOPE(&facts->mutex);
    const struct agent_fact *fact = g_hash_table_lookup(facts->by_node, node);
    return fact != NULL ? *fact : (struct agent_fact){0};
}

struct process_facts agent_facts_processes(struct agent_facts *facts,
                                           const struct node_record *node)
{
    struct agent_fact fact = agent_facts_get(facts, node->name);
    bool is_current = fact.session == node->session && !node_is_gone(node);
    return is_current ? fact.processes : (struct process_facts){0};
}

static void on_probed(const struct client_response *response, void *data)
{
    struct agent_facts *facts = data;
    LOCK_SCOPE(&facts->mutex);
    struct agent_fact *fact = g_steal_pointer(&facts->probed);
    fact->failed_probes = response->status == MHD_HTTP_OK ? 0 : fact->failed_probes + 1;
    uint64_t round_ms = SPACING_MS * g_hash_table_size(facts->by_node);
    fact->probe_due_ms = clock_boot_ms() + (fact->failed_probes > 0 ? RETRY_MS : round_ms);
}

void agent_facts_tick(struct agent_facts *facts, struct http_thread *thread)
{
    bool leads = http_thread_status(thread)->leads;
    const struct state *state = shared_state_read(thread->plane->state);
    const struct node_record *first = NULL;
    uint64_t first_ms = clock_boot_ms();
    LOCK_SCOPE(&facts->mutex);
    GHashTableIter each;
    g_hash_table_iter_init(&each, facts->by_node);
    for (void *key, *value; facts->probed == NULL && g_hash_table_iter_next(&each, &key, &value);) {
        const struct node_record *node = state_node(state, key);
        struct agent_fact *fact = value;
        /* By the time that this server leads again, the nodes may have other certificates. */
        if (node == NULL || !leads) {
            g_hash_table_iter_remove(&each);
        } else if (node->state != BROOD__NODE_STATE__NODE_READY) {
            fact->probe_due_ms = fact->failed_probes = 0;
        } else if (fact->probe_due_ms < first_ms && node_has_agent(node)) {
            first = node;
            first_ms = fact->probe_due_ms;
        }
    }
    struct client_request call = {.body_size_max = 1024, .data = facts, .done = on_probed};
    call.connect_timeout_ms = call.timeout_ms = RETRY_MS;
    struct client_call *sent = NULL;
    if (first != NULL) sent = send_to_agent(thread->client, first, "/livez", call);
    if (sent != NULL) facts->probed = g_hash_table_lookup(facts->by_node, first->name);
    shared_state_done(thread->plane->state);
}
