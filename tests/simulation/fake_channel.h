/* fake_channel.h — what a simulated child hands over: it is lost by no fault, and called delivered
 * only when a process has read it. */
#ifndef BROOD_SIMULATION_FAKE_CHANNEL_H
#define BROOD_SIMULATION_FAKE_CHANNEL_H

#include "raft_fsm/state.h"

/* For the world that begins, and has ended. */
void fake_channels_open(void);
void fake_channels_close(void);
/* A report was applied for the first time; `state` is what it has led to. */
void fake_channels_reported(const struct state *state, const Brood__ChildStatus *status);
/* What is not as it should be of a child after the last fault, for g_free; NULL: all is well. */
char *fake_channels_unsettled(const struct child_record *child);

#endif
