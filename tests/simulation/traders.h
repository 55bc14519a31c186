/* traders.h — simulated programs that send messages and awaited calls to each other: one child,
 * and the keys of an on-demand service. inbox_checks.h judges them.
 *
 * A handler may pass a letter on, await a call, delete its key, refuse, fail or crash. Meanwhile an
 * operator removes keys, retries and drops messages, moves the child, and releases both. In some
 * worlds there are fewer places than keys, and in some the letters are large enough to fill
 * inboxes. */
#ifndef BROOD_SIMULATION_TRADERS_H
#define BROOD_SIMULATION_TRADERS_H

#include "agent/messages/decide/channel_line.h"
#include "tests/simulation/inbox_checks.h"
#include "tests/simulation/world.h"

/* Called when a world begins and when it ends. */
void traders_open(void);
void traders_close(void);
/* Creates the traders, and lets them begin new business until that moment. */
void traders_begin(moment until);
/* After the last fault: deploys what a recovery has lost, and the release that repairs the
 * handlers, once only the messages that need it are left. */
void traders_assist(const struct state *state);
/* After the last fault: describes a message that is outstanding (for g_free), or returns NULL. Sets
 * `waits` if it is pausing after a failure, or has been set aside. */
char *traders_unsettled(const struct state *state, bool *waits);

/* The memory of one process. Both functions append what it writes to `output`. */
struct trader;
/* Returns NULL if the name is not that of a trader. `expects_state`: see BROOD_HANDOFF. */
struct trader *trader_new(const char *name, bool expects_state);
void trader_free(struct trader *trader);
/* Returns false if the process crashes. */
bool trader_handle_line(struct trader *trader, const struct channel_line *line, GString *output);
/* It sends some letters outside any handler. */
void trader_begin_business(struct trader *trader, GString *output);

#endif
