/* local_status.h — what `brood agent status` shows: a node's lease, witnesses and children. Pure:
 * times are CLOCK_BOOTTIME in milliseconds. */
#ifndef BROOD_AGENT_STATUS_DECIDE_LOCAL_STATUS_H
#define BROOD_AGENT_STATUS_DECIDE_LOCAL_STATUS_H

#include "agent/helpers/warden/protocol.h"
#include "agent/lease/decide/vouches.h"
#include "agent/life/decide/manager.h"

/* All borrowed. */
struct local_status_input {
    const char *node;
    const struct manager *manager;
    const struct lease *lease;
    const Brood__LeaseParameters *parameters; /* NULL: the node has had no lease */
    const struct vouches *vouches;
    bool in_outage;                  /* witnesses have made the last extension */
    struct warden_watchdog watchdog; /* all zero: the warden has not reported it */
};

/* For message_free. It contains no keys, and nothing of a spec. */
Brood__LocalStatus *local_status_new(const struct local_status_input *input, uint64_t now_ms);

#endif
