/* process_behaviour.h — how the simulated programs behave. The behaviour is derived from the seed
 * and the program's name, so it does not depend on other events. */
#ifndef BROOD_SIMULATION_PROCESS_BEHAVIOUR_H
#define BROOD_SIMULATION_PROCESS_BEHAVIOUR_H

#include "tests/simulation/world.h"

struct process_behaviour {
    moment lives; /* until it exits by itself; MOMENT_NEVER if it does not */
    int code;     /* its exit code */
    bool ignores_sigterm;
    moment stops_within;    /* unless it ignores SIGTERM */
    unsigned grandchildren; /* forked processes that outlive it */
};
struct process_behaviour process_behaviour(const char *name, uint64_t epoch, uint32_t incarnation);
/* Whether its partition policy is `overlap`, which allows two instances at once. */
bool process_may_overlap(const char *name);
/* Whether it crashes when the lease expires, if it is not fenced. When crashes are enabled, half of
 * the programs do. */
bool process_crashes_without_lease(const char *name);
/* Every `one_in`-th start crashes after a while; 0: none does. */
void process_behaviour_crashes(unsigned one_in);

#endif
