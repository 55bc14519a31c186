/* process_behaviour.h — how the simulated programs behave: drawn from the seed and the program's
 * name, so that the same start behaves the same whatever else happens. */
#ifndef BROOD_SIMULATION_PROCESS_BEHAVIOUR_H
#define BROOD_SIMULATION_PROCESS_BEHAVIOUR_H

#include "tests/simulation/world.h"

struct process_behaviour {
    moment lives; /* until it ends by itself; MOMENT_NEVER: it does not */
    int code;     /* it ends with */
    bool ignores_sigterm;
    moment stops_within;    /* unless it ignores SIGTERM */
    unsigned grandchildren; /* that it forks, and that do not end with it */
};
struct process_behaviour process_behaviour(const char *name, uint64_t epoch, uint32_t incarnation);
/* Is its partition policy `overlap`? Then it may live twice. */
bool process_may_overlap(const char *name);
/* Does it crash when the lease ends, if it is not fenced? Half of them do, if any crashes. */
bool process_crashes_without_lease(const char *name);
/* Every `one_in`-th start crashes after a while; 0: none does. */
void process_behaviour_crashes(unsigned one_in);

#endif
