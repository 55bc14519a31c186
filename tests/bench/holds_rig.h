/* holds_rig.h — a replicated state whose commands, plans and leader's ticks are timed in the CPU
 * time of the calling thread. Any unexpected refusal ends the program. One thread only. */
#ifndef BROOD_TESTS_BENCH_HOLDS_RIG_H
#define BROOD_TESTS_BENCH_HOLDS_RIG_H

#include "tests/unit/raft_fsm/build.h"

extern struct state *state;
/* Describes the input of the following measurements. A static string. */
extern const char *situation;

void rig_open(void);
/* Prints "NAME MILLISECONDS SITUATION" for the longest hold of each name, and frees the state. With
 * `is_complete`, ends the program if a row of the command table has not been measured. */
void rig_close(bool is_complete);

/* These two surround one hold. */
void hold_begin(void);
void hold_end(const char *name);

/* Gives the command an idempotency key, and a token for the supervisors "big" and "fleet", and
 * returns it. A token with a limited scope needs the most checks. */
Brood__Command *by_team(Brood__Command *command);
/* Plans, applies and frees a command. Returns the number of its rollout, or 0. */
uint64_t submit(Brood__Command *command);
/* The same for a command that a limit may refuse. Returns whether it was accepted. */
bool offer(Brood__Command *command);
/* Submits a command whose `member` of Command is given as JSON, with ' for ". */
void submit_json(const char *member, const char *json);

/* Runs each of the leader's periodic decisions once, and submits their commands. */
void tick(void);
/* The same as a new leader. */
void elect(void);
void pass_time(uint64_t duration_ms);
/* Acts as the scheduler and the agents until no child waits for a start or a stop. Children are
 * placed on `node`, or in groups of 25 on "n0", "n1", ... if that is NULL. */
void settle(const char *node);

/* holds_rollouts.c: measures rollouts in progress, in a cluster with so many records. */
void measure_rollouts(unsigned records);

#endif
