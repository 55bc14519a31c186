#include "agent/isolation/decide/outbound_rules.h"
#include "agent/isolation/decide/gateway_program.h"
#include "lib/base/each.h"
#include <string.h>

static void add_range(GArray *ranges, const char *text)
{
    struct address_range range;
    if (address_range_parse(text, &range) == NULL) g_array_append_val(ranges, range);
}

struct outbound_rules *outbound_rules_new(char *const *allow, size_t count, bool has_api,
                                          const char *text)
{
    struct outbound_rules *rules = g_new(struct outbound_rules, 1);
    rules->allowed = g_array_new(FALSE, FALSE, sizeof(struct address_range));
    rules->node_networks = g_array_new(FALSE, FALSE, sizeof(struct address_range));
    for (size_t i = 0; i < count; i++)
        add_range(rules->allowed, allow[i]);
    g_auto(GStrv) lines = g_strsplit(text, "\n", -1);
    for (char **line = lines; *line != NULL; line++)
        if (g_str_has_prefix(*line, OUTBOUND_NETWORK))
            add_range(rules->node_networks, *line + strlen(OUTBOUND_NETWORK));
        else if (has_api && g_str_has_prefix(*line, OUTBOUND_SERVER))
            add_range(rules->allowed, *line + strlen(OUTBOUND_SERVER));
    return rules;
}

void outbound_rules_free(struct outbound_rules *rules)
{
    if (rules == NULL) return;
    g_array_unref(rules->allowed);
    g_array_unref(rules->node_networks);
    g_free(rules);
}

/* Whether a range has the address, and exactly this `port`, which may be 0. */
static bool has_range(const GArray *ranges, const struct in6_addr *address, uint16_t port)
{
    EACH_ELEMENT (const struct address_range, range, ranges)
        if (range->port == port && address_range_contains(range, address)) return true;
    return false;
}

enum outbound_verdict outbound_rules_judge(const struct outbound_rules *rules,
                                           const struct in6_addr *address, uint16_t port,
                                           bool is_own)
{
    enum address_scope scope = address_scope_of(address);
    if (scope == ADDRESS_SPECIAL || scope == ADDRESS_LOOPBACK) return OUTBOUND_SPECIAL;
    if (port != 0 && has_range(rules->allowed, address, port)) return OUTBOUND_OPEN;
    if (is_own || has_range(rules->node_networks, address, 0)) return OUTBOUND_NODE;
    if (scope == ADDRESS_PUBLIC || has_range(rules->allowed, address, 0)) return OUTBOUND_OPEN;
    return OUTBOUND_PRIVATE;
}

char *outbound_rules_explain(enum outbound_verdict verdict, const struct in6_addr *address,
                             uint16_t port)
{
    g_assert(verdict != OUTBOUND_OPEN);
    g_autofree char *rule = address_range_format_one(address, port);
    if (verdict == OUTBOUND_SPECIAL)
        return g_strdup_printf("refused a connection to %s: link-local, multicast and metadata "
                               "addresses need 'isolation.network: host'",
                               rule);
    return g_strdup_printf(
        "refused a connection to %s, which is %s; to open it, add \"%s\" to 'isolation.allow'",
        rule, verdict == OUTBOUND_NODE ? "a node of the cluster" : "in a private network", rule);
}
