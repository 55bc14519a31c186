/* state_values.h — lists every value in a state, without the code that writes snapshots. The
 * members are taken from the struct definitions by state_fields.py, so none can be forgotten. */
#ifndef BROOD_TESTS_UNIT_RAFT_FSM_STATE_VALUES_H
#define BROOD_TESTS_UNIT_RAFT_FSM_STATE_VALUES_H

#include "raft_fsm/store/state.h"

/* "struct.member" for each listed member, followed by NULL. */
extern const char *const state_field_names[];

struct state_value {
    size_t field;    /* a position in state_field_names */
    uint64_t number; /* the value, or its hash */
    bool is_struct;  /* the number only says that a struct exists, whose members follow */
};
/* Returns an array of struct state_value, which the caller unrefs. */
GArray *state_values(const struct state *state);
/* Returns the name of the first member in which two such arrays differ, or NULL. */
const char *state_values_difference(const GArray *a, const GArray *b);

#endif
