/* decisions.h — a state and the reconciler that decides about it, for the tests of what the leader
 * decides. */
#ifndef BROOD_TESTS_UNIT_CONTROLPLANE_DECISIONS_H
#define BROOD_TESTS_UNIT_CONTROLPLANE_DECISIONS_H

#include "controlplane/decide/reconciler.h"
#include "tests/unit/raft_fsm/build.h"

extern struct state *state;
extern struct reconciler *reconciler;
void set_up(void);
void tear_down(void);

void add_node(const char *name, const char *zone);
/* A child with a constraint, or a preference; NULL: without. */
void add_child(const char *name, const char *require, const char *prefer);
/* One in a group, or that keeps apart from somebody; NULL: not. */
void put_placed(const char *name, Brood__Placement__Strategy strategy, const char *group,
                const char *apart_from);
/* Shows the reconciler what has happened since the last time. */
void observe(void);
/* One round; its commands are applied. Returns how many there were. */
guint round_at(uint64_t at_ms);

TCase *bad_node_tests(void);
TCase *brake_tests(void);
TCase *data_tests(void);
TCase *data_path_tests(void);
TCase *flapping_tests(void);
TCase *large_change_tests(void);
TCase *names_tests(void);
TCase *placement_tests(void);
TCase *token_review_tests(void);
TCase *problem_list_tests(void);
TCase *problem_tests(void);
TCase *waiting_tests(void);
TCase *rebalance_tests(void);
TCase *reconciler_tests(void);
TCase *replica_tests(void);
TCase *schedule_tests(void);
TCase *scheduler_tests(void);
TCase *lease_planner_tests(void);

#endif
