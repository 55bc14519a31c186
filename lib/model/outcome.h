/* outcome.h — what a request can wait for, and for how long. Shared by the servers, which decide
 * the outcome, and their clients. Pure. */
#ifndef BROOD_MODEL_OUTCOME_H
#define BROOD_MODEL_OUTCOME_H

#include "lib/model/schema/api.pb-c.h"

#define OUTCOME(name) BROOD__VERDICT__OUTCOME__##name

/* How long `unplaced` and `blocked` must last to become final, because a node may be joining. */
#define OUTCOME_GRACE_MS 5000
/* The warning about an unsuccessful exit during a stop. Takes the child's name and the reason. */
#define STOP_FAILURE_FORMAT "%s did not stop cleanly: %s"

enum goal {
    GOAL_NONE,
    GOAL_RUNNING, /* or completed, with the newest spec */
    GOAL_READY,   /* for a look-up: running, with any spec */
    GOAL_MOVED,
    GOAL_COMPLETED,
    GOAL_STOPPED,
    GOAL_REMOVED,
    GOAL_ERASED, /* removed, and no server, bucket or node has the purged files any more */
    GOAL_RELOADED,
    GOAL_RESTORED,
    GOAL_DEPLOYED,
    GOAL_ROLLED_BACK, /* as GOAL_DEPLOYED, but a rollback is the desired end */
    GOAL_DRAINED,
    GOAL_SUPERVISOR_REMOVED,
    GOAL_REBALANCED,
    GOAL_SERVER_JOINED,   /* it is a voter, and has the objects */
    GOAL_MACHINE_REMOVED, /* and the keys that it had are replaced */
    GOALS
};

/* The value of ?wait, such as "running". Static. */
const char *goal_name(enum goal goal);
/* The default timeout. Time in which the verdict is `bounded` does not count towards it. */
uint64_t goal_timeout_ms(enum goal goal);
bool goal_is_of_rollout(enum goal goal);

/* Whether the requested state was reached: `succeeded`, `not_tried`, `killed` or `state_lost`. */
bool outcome_is_reached(Brood__Verdict__Outcome outcome);

#endif
