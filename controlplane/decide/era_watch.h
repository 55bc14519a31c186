/* era_watch.h — when an era that has begun with an older copy (raft_fsm/era.h) is settled: once
 * this leader has led for longer than any lease that was granted before. Pure; times are
 * CLOCK_BOOTTIME in milliseconds. */
#ifndef BROOD_CONTROLPLANE_DECIDE_ERA_WATCH_H
#define BROOD_CONTROLPLANE_DECIDE_ERA_WATCH_H

#include "raft_fsm/era.h"

struct era_watch {
    uint64_t number;   /* the era that settles; 0: none does */
    uint64_t since_ms; /* since when this leader has known of it */
};

/* Call on each tick; a new leader starts with a zeroed watch. True: propose SettleEra. */
bool era_watch_look(struct era_watch *watch, const struct state *state, uint64_t now_ms);

#endif
