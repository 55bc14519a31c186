/* check_order.h — prepares and caches the launch order for the check commands of one process.
 * Worker threads do it, so a stalled name service or disk delays only the checks. Loop thread only.
 */
#ifndef BROOD_AGENT_CHECKS_CHECK_ORDER_H
#define BROOD_AGENT_CHECKS_CHECK_ORDER_H

#include "agent/start/account.h"
#include "agent/start/launch.h"
#include <uv.h>

struct check_order;
/* The order is the child's, with `command` instead of its own and without its sockets. Borrows
 * `launch` and `accounts`, copies the rest. The loop calls `found` once, with an order that the
 * check_order owns, or with NULL and the reason. */
struct check_order *
check_order_begin(uv_loop_t *loop, struct launch *launch, struct account_lookups *accounts,
                  const Brood__Assignment *assignment, const Brood__ChildStatus *status,
                  char **command, size_t count,
                  void (*found)(const struct launch_order *order, const char *failure, void *data),
                  void *data);
/* NULL as long as it is not known. */
const struct launch_order *check_order_get(const struct check_order *order);
/* `found` is not called any more. NULL is taken. */
void check_order_free(struct check_order *order);

#endif
