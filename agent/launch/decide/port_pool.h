/* port_pool.h — the dynamic ports of a node. The port that has been free longest is chosen first,
 * so that an outdated address leads to another child as late as possible. Pure. */
#ifndef BROOD_AGENT_LAUNCH_DECIDE_PORT_POOL_H
#define BROOD_AGENT_LAUNCH_DECIDE_PORT_POOL_H

#include <stdint.h>

struct port_range {
    uint16_t first, last; /* inclusive */
};
/* Below the range from which the kernel takes ports for outgoing connections. */
#define PORT_RANGE_DEFAULT ((struct port_range){20000, 31999})

/* Parses "FIRST-LAST". Returns false unless 1 <= FIRST <= LAST <= 65535. */
bool port_range_parse(const char *text, struct port_range *range);

struct port_pool;
/* `seed` determines the order of the ports that have never been used. */
struct port_pool *port_pool_new(struct port_range range, uint32_t seed);
void port_pool_free(struct port_pool *pool);

/* Returns the port that has been free longest among those that are usable, or 0. Every port that it
 * examines moves to the end of the order, because another program has it or the caller will take
 * it. */
unsigned port_pool_choose(struct port_pool *pool, bool (*is_usable)(unsigned number));
/* Gives a port to `owner` (copied), in place of the one that it had. Numbers outside the range are
 * not recorded. */
void port_pool_take(struct port_pool *pool, const char *owner, unsigned number);
/* The port of `owner`, or 0. */
unsigned port_pool_find(const struct port_pool *pool, const char *owner);
/* Frees the ports of all owners that begin with `prefix`. */
void port_pool_return(struct port_pool *pool, const char *prefix);

#endif
