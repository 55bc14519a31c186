/* programs.h — the simulated programs that have a channel. The agent's real channel code talks to
 * each through a real pair of sockets, while the simulation decides when either side reads.
 *
 * Every program hands off its state in its own way. Those that callers.h uses are also counters,
 * and those of traders.h send each other messages. */
#ifndef BROOD_SIMULATION_PROGRAMS_H
#define BROOD_SIMULATION_PROGRAMS_H

#include "tests/simulation/node.h"

/* Called when a world begins and when it ends. */
void programs_open(void);
void programs_close(void);

/* The node's warden is asked to start this process with a channel. */
void programs_add(struct agent_node *node, const struct warden_identity *identity,
                  char *const *variables);
/* Returns a new descriptor for the agent's end of its channel, or -1 if it has none. */
int programs_open_channel(const struct agent_node *node, const struct warden_identity *identity);
/* Makes a trader begin new business. Returns false if no process of that name is able to. */
bool programs_prompt(const char *name);
/* This main process has ended. */
void programs_end(const struct task *task);

#endif
