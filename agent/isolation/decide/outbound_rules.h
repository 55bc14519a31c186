/* outbound_rules.h — decides where an isolated child may connect to
 * (docs/design/isolation.md#outbound-connections). Pure; any thread. */
#ifndef BROOD_AGENT_ISOLATION_DECIDE_OUTBOUND_RULES_H
#define BROOD_AGENT_ISOLATION_DECIDE_OUTBOUND_RULES_H

#include "lib/base/address_range.h"
#include <glib.h>

/* Both arrays have elements of struct address_range. */
struct outbound_rules {
    GArray *allowed;
    GArray *node_networks;
};

/* `allow` has the rules of a spec, and `text` is that of the OUTBOUND_FILE. Invalid rules and lines
 * are ignored. */
struct outbound_rules *outbound_rules_new(char *const *allow, size_t count, bool has_api,
                                          const char *text);
/* Accepts NULL. */
void outbound_rules_free(struct outbound_rules *rules);
typedef struct outbound_rules outbound_rules;
G_DEFINE_AUTOPTR_CLEANUP_FUNC(outbound_rules, outbound_rules_free)

enum outbound_verdict {
    OUTBOUND_OPEN,
    OUTBOUND_PRIVATE, /* any rule for the address would open it */
    OUTBOUND_NODE,    /* only a rule with the port would */
    OUTBOUND_SPECIAL, /* no rule would */
};
/* `is_own` says that the node would deliver to itself. Loopback addresses are special here, because
 * connections to them never pass through the gateway. */
enum outbound_verdict outbound_rules_judge(const struct outbound_rules *rules,
                                           const struct in6_addr *address, uint16_t port,
                                           bool is_own);
/* A sentence for the child's log about a verdict that is not open, for g_free. */
char *outbound_rules_explain(enum outbound_verdict verdict, const struct in6_addr *address,
                             uint16_t port);

#endif
