/* fuzz_state.h — small states for the targets of the state machine. The builders of commands are
 * those of its unit tests; what checks by way of Check is not used, because no test runs here. */
#ifndef BROOD_TESTS_FUZZ_STATE_H
#define BROOD_TESTS_FUZZ_STATE_H

#include "tests/unit/raft_fsm/build.h"

/* Applies and frees. */
void fuzz_apply(struct state *state, Brood__Command *command);
/* A node and a child that runs on it. */
void fuzz_run_child(struct state *state, const char *name, const char *node);
/* A manifest with a surge replica and an order. */
Brood__Command *fuzz_release(const char *program);
/* Runs the child "clerk" on that node, and fills its inbox and that of the key "account/a". */
void fuzz_fill_inboxes(struct state *state, const char *node);
/* A report in which "clerk" commits the operations (JSON, with ' for "). */
Brood__Command *fuzz_operations(const struct state *state, const char *operations);
/* Aborts unless the state keeps its invariants, and a snapshot of it gives the same one again. */
void fuzz_check_state(const struct state *state);

#endif
