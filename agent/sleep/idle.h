/* idle.h — tracks how the node's workers are used other than through their channels, so that the
 * manager can decide when they sleep (docs/design/workers.md#sleep). Any other child is ignored.
 * Loop thread only; times are clock_boot_ms. */
#ifndef BROOD_AGENT_SLEEP_IDLE_H
#define BROOD_AGENT_SLEEP_IDLE_H

#include "agent/checks/checks.h"
#include "agent/sleep/eviction.h"

/* A proxy tries to connect again at least once a second. A short `idle` must not end first. */
#define PROXY_RETURN_MS 3000

struct idle;
/* Borrows its arguments. */
struct idle *idle_new(const struct manager *manager, struct eviction *eviction,
                      struct child_checks *checks);
/* Accepts NULL. */
void idle_free(struct idle *idle);

/* A worker is being used or is about to be, which keeps it awake for its idle_ms unless it is
 * already being stopped. */
void idle_record_use(struct idle *idle, const char *name);
/* A proxy has had connections to the worker until now, and they were last used `unused_ms` ago. */
void idle_record_visit(struct idle *idle, const char *name, uint64_t unused_ms);
/* A proxy without a link may have streams or held responses, and needs time to report them again.
 */
void idle_await_proxy(struct idle *idle, const char *name);
/* The child's assignment has ended. */
void idle_forget(struct idle *idle, const char *name);
/* Adds what is recorded here, and the traffic on the worker's ports, to `use`. */
void idle_add_use(struct idle *idle, const char *name, struct worker_use *use);

#endif
