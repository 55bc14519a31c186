/* era_rig.h — helpers for the tests of a state that was recovered from an older copy. */
#ifndef BROOD_TESTS_UNIT_RAFT_FSM_ERA_RIG_H
#define BROOD_TESTS_UNIT_RAFT_FSM_ERA_RIG_H

#include "tests/unit/raft_fsm/build.h"

#define HOUR_MS (60 * 60 * 1000)
#define DO(command) ck_assert_int_eq(apply_code(state, command), FAULT_NONE)

extern struct state *state; /* shared with rollout_rig.h */

/* What a registering node reports about its one child. */
enum said { NOTHING, LIVES = 1, IDLE = 2, WAITS = LIVES | IDLE };

void era_set_up(void);
void era_tear_down(void);
void begin_era(void);
void confirm_nodes(void);
void settle_era(void);
Brood__Command *registering(const char *node, const char *name, uint64_t epoch, enum said said);
struct apply_result back(const char *node, const char *name, uint64_t epoch, enum said said);
void comes_back(const char *node, const char *name, uint64_t epoch, enum said said);
/* Whether the child can be assigned to the node, once the list of nodes is confirmed. */
bool placed(const char *name, const char *node);
void restore_from_snapshot(void);

#endif
