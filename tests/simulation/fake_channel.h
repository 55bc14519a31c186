/* fake_channel.h — checks handoff: no fault loses the state that a child handed over, and it
 * counts as delivered only when a process has read it. */
#ifndef BROOD_SIMULATION_FAKE_CHANNEL_H
#define BROOD_SIMULATION_FAKE_CHANNEL_H

#include "raft_fsm/store/state.h"

/* Called when a world begins and when it ends. */
void fake_channels_open(void);
void fake_channels_close(void);
/* Called when a report is first applied. `state` is the resulting state. */
void fake_channels_reported(const struct state *state, const Brood__ChildStatus *status);
/* `state` was recovered from an older copy. Only the handoffs in it must still be delivered. */
void fake_channels_recovered(const struct state *state);
/* After the last fault: describes an error in the child's handoff (free with g_free), or NULL. */
char *fake_channels_unsettled(const struct child_record *child);

#endif
