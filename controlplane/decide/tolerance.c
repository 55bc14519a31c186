#include "controlplane/decide/tolerance.h"
#include "lib/base/address.h"
#include "lib/base/message.h"
#include "lib/model/lease_parameters.h"
#include <glib.h>

#define SHORT_OUTAGE_MS 3600000 /* a lower max_outage_ms is worth a mention */
#define CAUSE(name) BROOD__NODE_AT_RISK__CAUSE__##name

/* ---------------------------------------------------------------- servers */

static unsigned spare_servers(const struct tolerance_input *input)
{
    size_t up = 0, quorum = input->server_count / 2 + 1;
    for (size_t i = 0; i < input->server_count; i++)
        up += input->servers[i].reachable;
    return up > quorum ? (unsigned)(up - quorum) : 0;
}

/* `address` is that of a witness socket, which is always numeric. Either argument may be NULL. */
static bool is_same_machine(const char *address, char **hosts)
{
    char host[ADDRESS_HOST_SIZE], port[ADDRESS_PORT_SIZE];
    if (address == NULL || hosts == NULL || !address_split(address, host, port)) return false;
    for (; *hosts != NULL; hosts++)
        if (g_str_equal(host, *hosts) ||
            (address_host_is_loopback(host) && address_host_is_loopback(*hosts)))
            return true;
    return false;
}

static uint32_t witnesses_beside(const Brood__LeaseParameters *parameters, char **hosts)
{
    uint32_t slots = 0;
    for (unsigned slot = 0; slot < WITNESS_SLOTS; slot++) {
        const Brood__Witness *witness = lease_parameters_witness(parameters, slot);
        if (witness != NULL && is_same_machine(witness->address, hosts)) slots |= 1u << slot;
    }
    return slots;
}

/* Whether the loss of just enough machines to end the quorum can leave a node without enough
 * witnesses. Takes the machines with the most witnesses first. */
static bool shares_machines(const struct tolerance_input *input, uint32_t down)
{
    g_autoptr(GPtrArray) lost = g_ptr_array_new();
    for (unsigned i = 0; i <= spare_servers(input); i++) {
        char **worst = NULL;
        uint32_t most = 0;
        EACH_IN (const struct tolerance_server, server, input->servers, input->server_count) {
            uint32_t slots = witnesses_beside(input->parameters, server->hosts) & ~down;
            if (!server->reachable || __builtin_popcount(slots) <= __builtin_popcount(most))
                continue;
            worst = server->hosts;
            most = slots;
        }
        if (worst != NULL) g_ptr_array_add(lost, worst);
        down |= most;
    }
    if (lease_parameters_have_quorum(input->parameters, down)) return false;
    for (size_t i = 0; i < input->node_count; i++) {
        bool survives = true;
        for (guint j = 0; j < lost->len; j++)
            survives &= !is_same_machine(input->nodes[i].address, lost->pdata[j]);
        if (survives) return true;
    }
    return false;
}

/* ---------------------------------------------------------------- nodes */

static uint32_t witnesses_down(const struct tolerance_input *input)
{
    uint32_t down = 0;
    for (unsigned slot = 0; slot < WITNESS_SLOTS; slot++) {
        const Brood__Witness *witness = lease_parameters_witness(input->parameters, slot);
        bool missing = witness != NULL;
        for (size_t i = 0; missing && i < input->node_count; i++)
            missing = !g_str_equal(input->nodes[i].name, witness->name);
        if (missing) down |= 1u << slot;
    }
    return down;
}

static void add_node_at_risk(Brood__Tolerance *tolerance, const Brood__LeaseParameters *parameters,
                             const struct tolerance_node *node, Brood__NodeAtRisk__Cause cause,
                             uint32_t slots)
{
    if (tolerance->nodes_at_risk++ >= LIMIT_NODES_NAMED) return;
    Brood__NodeAtRisk *risk = message_new(&brood__node_at_risk__descriptor);
    bool loopback = node->address != NULL && address_is_loopback(node->address);
    risk->name = g_strdup(node->name);
    risk->witnesses = g_new0(char *, WITNESS_SLOTS + 1);
    for (unsigned slot = 0; slot < WITNESS_SLOTS; slot++) {
        const Brood__Witness *witness = lease_parameters_witness(parameters, slot);
        if (witness == NULL || (slots & 1u << slot) == 0 ||
            g_strv_contains((const char *const *)risk->witnesses, witness->name))
            continue;
        risk->witnesses[risk->n_witnesses++] = g_strdup(witness->name);
        loopback |= address_is_loopback(witness->address);
    }
    MESSAGE_SET(risk, cause, cause == CAUSE(UNREACHABLE) && loopback ? CAUSE(LOOPBACK) : cause);
    tolerance->at_risk[tolerance->n_at_risk++] = risk;
}

static void find_nodes_at_risk(Brood__Tolerance *tolerance, const struct tolerance_input *input,
                               uint32_t down)
{
    const Brood__LeaseParameters *parameters = input->parameters;
    /* The first witnesses are chosen a moment after the first node has joined. */
    bool chosen = witness_set_size(parameters->witnesses) > 0;
    bool too_few = chosen && !lease_parameters_have_quorum(parameters, down);
    tolerance->at_risk = g_new0(Brood__NodeAtRisk *, LIMIT_NODES_NAMED);
    MESSAGE_SET(tolerance, nodes_at_risk, 0);
    if (input->fences_nothing) {
        MESSAGE_SET(tolerance, survives_outage, true);
        return;
    }
    EACH_IN (const struct tolerance_node, node, input->nodes, input->node_count) {
        if (parameters->max_outage_ms == 0)
            add_node_at_risk(tolerance, parameters, node, CAUSE(WITNESSES_OFF), 0);
        else if (too_few) add_node_at_risk(tolerance, parameters, node, CAUSE(WITNESS_DOWN), down);
        else if (node->isolated ||
                 (chosen && down != 0 &&
                  !lease_parameters_have_quorum(parameters, down | node->unreachable)))
            add_node_at_risk(tolerance, parameters, node, CAUSE(UNREACHABLE),
                             down | node->unreachable);
    }
    if (tolerance->nodes_at_risk > 0 || parameters->max_outage_ms == 0)
        MESSAGE_SET(tolerance, survives_outage, false);
    else if (chosen) MESSAGE_SET(tolerance, survives_outage, !too_few);
}

/* ---------------------------------------------------------------- text */

char *node_names_text(char *const *names, size_t count, size_t total)
{
    GString *text = g_string_new(NULL);
    for (size_t i = 0; i < count; i++)
        g_string_append_printf(text, "%s%s", i > 0 ? ", " : "", names[i]);
    if (total > count) g_string_append_printf(text, " and %zu more", total - count);
    return g_string_free(text, FALSE);
}

static char *describe(const Brood__Tolerance *tolerance, int64_t max_outage_ms)
{
    GString *text = g_string_new("The cluster ");
    unsigned spare = tolerance->server_failures, nodes = tolerance->nodes_at_risk;
    if (spare == 0) g_string_append(text, "cannot lose any server.");
    else g_string_append_printf(text, "can lose %u server%s.", spare, spare == 1 ? "" : "s");
    if (!tolerance->has_survives_outage) {
        g_string_append(text, " It has no witnesses yet.");
    } else if (tolerance->survives_outage) {
        g_string_append(text, " Children would survive an outage of the servers");
        if (max_outage_ms < SHORT_OUTAGE_MS)
            g_string_append_printf(text, " of less than %d s", (int)((max_outage_ms + 999) / 1000));
        g_string_append(
            text, tolerance->shares_machines
                      ? ", unless the servers' machines fail: those machines also host witnesses."
                      : ".");
    } else {
        g_string_append(text, " An outage of the servers would stop children");
        if (nodes > 0) g_string_append_printf(text, " on %u node%s", nodes, nodes == 1 ? "" : "s");
        g_string_append_c(text, '.');
    }
    return g_string_free(text, FALSE);
}

static char *describe_cause(const Brood__NodeAtRisk *risk)
{
    g_autofree char *names = risk->n_witnesses > 0
                                 ? node_names_text(risk->witnesses, risk->n_witnesses, 0)
                                 : g_strdup("too few are reachable");
    switch (risk->cause) {
    case CAUSE(WITNESSES_OFF):
        return g_strdup(
            "witnesses are disabled; run 'brood cluster set --max-outage 24h' to enable them");
    case CAUSE(WITNESS_DOWN): return g_strdup_printf("too many witnesses are down (%s)", names);
    case CAUSE(LOOPBACK):
        return g_strdup_printf(
            "%s cannot reach witnesses (%s), and an agent listens on a loopback address; set "
            "--http on each agent to an address that the other nodes can reach",
            risk->name, names);
    default:
        return g_strdup_printf(
            "%s cannot reach witnesses (%s); allow UDP between all nodes on "
            "each agent's --http port, or restart the agent of a node whose address has changed",
            risk->name, names);
    }
}

char *tolerance_describe_risk(const Brood__Tolerance *tolerance)
{
    g_assert(tolerance->n_at_risk > 0);
    char *names[LIMIT_NODES_NAMED];
    for (size_t i = 0; i < tolerance->n_at_risk; i++)
        names[i] = tolerance->at_risk[i]->name;
    g_autofree char *nodes = node_names_text(names, tolerance->n_at_risk, tolerance->nodes_at_risk);
    g_autofree char *cause = describe_cause(tolerance->at_risk[0]);
    return g_strdup_printf("an outage of the servers would stop the children on %s: %s", nodes,
                           cause);
}

Brood__Tolerance *tolerance_assess(const struct tolerance_input *input)
{
    Brood__Tolerance *tolerance = message_new(&brood__tolerance__descriptor);
    uint32_t down = witnesses_down(input);
    MESSAGE_SET(tolerance, server_failures, spare_servers(input));
    find_nodes_at_risk(tolerance, input, down);
    MESSAGE_SET(tolerance, shares_machines,
                tolerance->survives_outage && !input->fences_nothing &&
                    shares_machines(input, down));
    tolerance->detail =
        describe(tolerance, input->fences_nothing ? INT64_MAX : input->parameters->max_outage_ms);
    return tolerance;
}
