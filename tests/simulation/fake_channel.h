/* fake_channel.h — checks handoff: no fault loses the state that a child handed over, and it
 * counts as delivered only when a process has read it. */
#ifndef BROOD_SIMULATION_FAKE_CHANNEL_H
#define BROOD_SIMULATION_FAKE_CHANNEL_H

#include "raft_fsm/state.h"

/* Called when a world begins and when it ends. */
void fake_channels_open(void);
void fake_channels_close(void);
/* A report was applied for the first time; `state` is what it has led to. */
void fake_channels_reported(const struct state *state, const Brood__ChildStatus *status);
/* `state` was recovered from an older copy: only the hand-offs that it holds are still owed. */
void fake_channels_recovered(const struct state *state);
/* After the last fault: what is wrong with the child's handoff, for g_free, or NULL. */
char *fake_channels_unsettled(const struct child_record *child);

#endif
