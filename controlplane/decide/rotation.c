#include "controlplane/decide/rotation.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "raft_fsm/store/key_rotation.h"
#include "raft_fsm/store/machines.h"
#include "raft_fsm/store/sealed_secrets.h"
#include "raft_fsm/store/tokens.h"

#define PATIENCE_MS 60000 /* machines that run have normally renewed by then */
#define NOTICE_MS (UINT64_C(7) * 24 * 3600 * 1000)

static bool is_rotating(const Brood__Authority *authority)
{
    return authority != NULL && authority->has_rotating_since_ms;
}

static bool has_lasted(const Brood__Authority *authority, const struct rotation_facts *facts,
                       int64_t duration_ms)
{
    return facts->steady_ms > authority->rotating_since_ms + (uint64_t)duration_ms;
}

/* The fingerprint of the CA that a rotation of the secrets key waits to see replaced, or NULL. */
static const char *find_exposed(const struct state *state)
{
    const Brood__KeyRotation *keys = state_key_rotation(state);
    return keys != NULL && keys->phase == KEY_PHASE(REPLACING_CA) ? keys->exposed_authority : NULL;
}

bool rotation_is_due(const struct state *state, uint64_t wall_ms)
{
    const Brood__Authority *authority = state_authority(state);
    if (authority == NULL || is_rotating(authority)) return false;
    if (g_strcmp0(find_exposed(state), authority->fingerprint) == 0) return true;
    /* A date beyond the expiry is more likely a wrong clock. */
    return wall_ms < authority->expires_at &&
           wall_ms + LIMIT_AUTHORITY_MS / 2 >= authority->expires_at;
}

static void add_pending(GPtrArray *names, const struct state *state,
                        const struct rotation_facts *facts)
{
    const Brood__Authority *authority = state_authority(state);
    uint64_t wanted = is_rotating(authority) ? authority->first_version : authority->version;
    /* A server can return at any time, with a new certificate from its copy of the previous CA. */
    for (size_t i = 0; i < state_server_count(state); i++) {
        uint64_t id = state_server(state, i)->id;
        if (facts->server_version(id, facts->data) < wanted)
            g_ptr_array_add(names, g_strdup(state_server_label(state, id).text));
    }
    /* An absent node is not awaited, because its key obtains a certificate from any later CA. */
    EACH_NODE (node, state, NULL) {
        if (node_is_gone(node) || state_node_key(state, node->name) == NULL) continue;
        if (facts->node_version(node->name, facts->data) < wanted)
            g_ptr_array_add(names, g_strconcat("node ", node->name, NULL));
    }
}

char **rotation_pending(const struct state *state, const struct rotation_facts *facts)
{
    GPtrArray *names = g_ptr_array_new_with_free_func(g_free);
    if (state_authority(state) != NULL) add_pending(names, state, facts);
    g_ptr_array_set_size(names, (int)MIN(names->len, LIMIT_NODES_NAMED));
    g_ptr_array_add(names, NULL);
    return (char **)g_ptr_array_free(names, FALSE);
}

Brood__Authority *rotation_finish(const struct state *state, const struct rotation_facts *facts)
{
    if (!is_rotating(state_authority(state))) return NULL;
    g_auto(GStrv) pending = rotation_pending(state, facts);
    if (pending[0] != NULL) return NULL;
    Brood__Authority *next = message_copy(&state_authority(state)->base);
    next->version++;
    next->has_rotating_since_ms = false;
    string_set(&next->bundle, next->certificate);
    return next;
}

bool rotation_has_retired_exposed(const struct state *state, const struct rotation_facts *facts)
{
    const Brood__Authority *authority = state_authority(state);
    const char *exposed = find_exposed(state);
    if (authority == NULL || exposed == NULL || is_rotating(authority)) return false;
    if (g_strcmp0(exposed, authority->fingerprint) == 0) return false;
    g_auto(GStrv) pending = rotation_pending(state, facts);
    return pending[0] == NULL;
}

void rotation_problems_find(struct problem_list *list, const struct state *state,
                            const struct rotation_facts *facts)
{
    const Brood__Authority *authority = state_authority(state);
    /* The servers cannot see the copies, so they cannot tell when all have been renewed. */
    if (authority != NULL && authority->has_replaced_ms &&
        facts->steady_ms < authority->replaced_ms + NOTICE_MS)
        problem_raise(list, PROBLEM_CA_REPLACED, NULL,
                      "the CA has been replaced: the certificate for scraping metrics is no longer "
                      "valid, and a copy of the CA file outlasts only one replacement");
    if (!is_rotating(authority)) return;
    g_auto(GStrv) pending = rotation_pending(state, facts);
    if (pending[0] == NULL ||
        !has_lasted(authority, facts, MIN(PATIENCE_MS, authority->lifetime_ms / 3)))
        return;
    g_autofree char *names = g_strjoinv(", ", pending);
    problem_raise(list, PROBLEM_CA_ROTATION_DELAYED, NULL,
                  "the previous CA stays trusted until these machines have new certificates: %s",
                  names);
}
