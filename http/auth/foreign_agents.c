#include "http/auth/foreign_agents.h"
#include "lib/base/lock_scope.h"
#include "lib/client/client.h"
#include "lib/model/spec/spec.h"
#include <glib.h>
#include <string.h>

struct refusal {
    char *text;
    uint64_t until_ms; /* 0: there was none */
};

struct foreign_agents {
    GMutex mutex;
    struct refusal latest[2]; /* by `authenticated` */
    struct refusal later_era;
};

struct foreign_agents *foreign_agents_new(void)
{
    struct foreign_agents *agents = g_new0(struct foreign_agents, 1);
    g_mutex_init(&agents->mutex);
    return agents;
}

void foreign_agents_free(struct foreign_agents *agents)
{
    for (size_t i = 0; i < G_N_ELEMENTS(agents->latest); i++)
        g_free(agents->latest[i].text);
    g_free(agents->later_era.text);
    g_mutex_clear(&agents->mutex);
    g_free(agents);
}

static void record(struct foreign_agents *agents, const struct agent_claim *claim,
                   const char *own_id, uint64_t now_ms)
{
    g_autofree char *text = g_strdup_printf(
        "agents of another cluster are refused: node %s at %s belongs to cluster %s, and this is "
        "cluster %s%s",
        claim->node, claim->address, claim->cluster_id, own_id,
        claim->authenticated ? "" : " (the request had no valid credentials)");
    g_mutex_lock(&agents->mutex);
    struct refusal *latest = &agents->latest[claim->authenticated];
    bool is_first = now_ms >= latest->until_ms;
    g_free(latest->text);
    *latest = (struct refusal){g_strdup(text), now_ms + FOREIGN_AGENTS_REPORT_MS};
    g_mutex_unlock(&agents->mutex);
    if (is_first) g_warning("%s", text);
}

bool foreign_agents_check(struct foreign_agents *agents, const struct agent_claim *claim,
                          const char *own_id, uint64_t now_ms, struct fault *fault)
{
    if (*own_id == '\0')
        return fault_set(fault, FAULT_NO_LEADER, "",
                         "this server does not know its cluster id yet");
    if (strcmp(claim->cluster_id, own_id) == 0) return true;
    if (claim->node == NULL)
        return fault_set(fault, FAULT_WRONG_CLUSTER, "", "the machine belongs to another cluster");
    if (!name_check(claim->node, "", fault)) return false;
    /* An id is also a valid name, which makes it safe to log. */
    if (!name_is_valid(claim->cluster_id))
        return fault_set(fault, FAULT_INVALID, "",
                         CLIENT_CLUSTER_HEADER " is not a valid cluster id");
    record(agents, claim, own_id, now_ms);
    return fault_set(fault, FAULT_WRONG_CLUSTER, "",
                     "the server belongs to cluster %s, but node %s belongs to cluster %s", own_id,
                     claim->node, claim->cluster_id);
}

void foreign_agents_record_later_era(struct foreign_agents *agents, const char *node,
                                     uint64_t now_ms)
{
    if (!name_is_valid(node)) return;
    LOCK_SCOPE(&agents->mutex);
    g_free(agents->later_era.text);
    agents->later_era.text = g_strdup_printf(
        "node %s is refused, because it has registered with a later recovery of this cluster",
        node);
    agents->later_era.until_ms = now_ms + FOREIGN_AGENTS_REPORT_MS;
}

char *foreign_agents_describe_later_era(struct foreign_agents *agents, uint64_t now_ms)
{
    LOCK_SCOPE(&agents->mutex);
    return now_ms < agents->later_era.until_ms ? g_strdup(agents->later_era.text) : NULL;
}

char *foreign_agents_describe(struct foreign_agents *agents, bool authenticated, uint64_t now_ms)
{
    LOCK_SCOPE(&agents->mutex);
    const struct refusal *latest = &agents->latest[authenticated];
    return now_ms < latest->until_ms ? g_strdup(latest->text) : NULL;
}
