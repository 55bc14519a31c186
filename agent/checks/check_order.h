/* check_order.h — what the commands that check a process are run with. It is found out in a thread:
 * a name service that does not answer, or a disk that stands still, delays this child's checks
 * alone. Then it is kept, so that nobody is asked again at each check. Loop thread only. */
#ifndef BROOD_AGENT_CHECKS_CHECK_ORDER_H
#define BROOD_AGENT_CHECKS_CHECK_ORDER_H

#include "agent/account.h"
#include "agent/launch.h"
#include <uv.h>

struct check_order;
/* As the child itself, with `command` in place of its own, and without the sockets that are the
 * child's alone. All that is given is copied, but for `launch` and
 * `accounts`. `found` is called once, from the
 * loop: `order` belongs to the check_order; NULL: it could not be had, because of `failure`. */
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
