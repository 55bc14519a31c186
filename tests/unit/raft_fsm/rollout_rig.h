/* rollout_rig.h — a state with the service "web" on the node "n1", and the parts of leader and
 * agent. A second state applies the same commands, and is restored from a snapshot before each: it
 * is the leader that has just taken over, and must not differ. A large state is compared less
 * often, or a test would take a time that is quadratic in its commands. */
#ifndef BROOD_TESTS_UNIT_RAFT_FSM_ROLLOUT_RIG_H
#define BROOD_TESTS_UNIT_RAFT_FSM_ROLLOUT_RIG_H

#include "raft_fsm/store/rollouts.h"
#include "tests/unit/raft_fsm/build.h"

#define REQUEST(kind) BROOD__ROLLOUT_REQUEST__KIND__##kind

extern struct state *state;
extern uint64_t
    current; /* the rollout of the last response, or the rollback that has superseded it */

/* Three replicas run release 1. */
void set_up(void);
void tear_down(void);

/* Applies and frees the command. */
enum fault_code ask(Brood__Command *command);
#define DO(command) ck_assert_int_eq(ask(command), FAULT_NONE)
/* Lets a put_child command change a deployed workload. Returns the command. */
Brood__Command *adopting(Brood__Command *put);
/* The manifest in which "web" has three replicas of the program `number`. */
Brood__Command *release(int number, const char *update);

/* Does what leader and agent would, until the child runs or is gone. */
void bring_up(const char *name);
/* The same, and then stable_ms goes by. */
void pass(const char *name);
void crash(const char *name);
void complete(const char *name);

/* "running: 2/done 2/starting 1/waiting": each step's child has this program, and the step this
 * state. A rollback that has superseded a rollout is shown with the children of that one, as
 * "skipped" where it has no step, and ends as "rolled_back". Static. */
const char *picture(void);
#define EXPECT(text) ck_assert_str_eq(picture(), text)

#endif
