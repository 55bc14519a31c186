/* name_model.h — what a name does when it is asked one thing after the other: the sequential object
 * that a linearizable history must look like. Pure.
 *
 * A name is absent, or has a spec (`value`), its generation, and what is desired of it. Two things
 * happen by themselves: a name that is being removed goes away once its process has ended, and the
 * modify index grows when its process reports something. So the index in the state is the lowest
 * that it can have; of an answer it may be any that is not lower. A token (`fence`) only ever
 * grows, over all lives of the name, and is never current again once it was said to be superseded.
 */
#ifndef BROOD_TESTS_SYSTEM_LINEARIZABILITY_NAME_MODEL_H
#define BROOD_TESTS_SYSTEM_LINEARIZABILITY_NAME_MODEL_H

#include "tests/system/linearizability/history.h"

#define UNKNOWN                                                                                    \
    UINT64_MAX /* of a field: nothing is known of it yet, whatever is shown first is so */

/* Compared and hashed by its bytes: made by memset, and without padding. */
struct name_state {
    uint64_t value, generation; /* 0 while it is absent */
    uint64_t modify;            /* at least; grows over all lives */
    uint64_t fence;             /* as it was last shown in this life; 0: none yet */
    uint64_t fence_max;         /* the highest of all lives */
    uint32_t running;           /* desired; RUNNING_UNKNOWN */
    uint8_t exists, removing, fence_over, unplaced;
};
#define RUNNING_UNKNOWN 2

/* No such name yet. */
struct name_state name_state_absent(bool unplaced);
/* One of the states of which nothing but this is known. */
struct name_state name_state_unknown(bool unplaced, bool exists, bool removing);

/* The name as it is once its removal is done. False: it is not being removed. */
bool name_state_remove(const struct name_state *before, struct name_state *after);

/* May this operation happen now, and be answered as it was? `after` is set when it may. One whose
 * outcome is unknown may happen whenever it would change something. */
bool name_state_step(const struct name_state *before, const struct operation *operation,
                     struct name_state *after);

/* Does it leave every state as it was, whatever its answer was worth knowing? */
bool operation_has_no_effect(const struct operation *operation);

#endif
