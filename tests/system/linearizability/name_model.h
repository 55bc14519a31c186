/* name_model.h — the sequential specification of a name, which a linearizable history must match.
 * Pure.
 *
 * A name is either absent, or has a spec (`value`), a generation and a desired state. Two changes
 * happen without a request: a name that is being removed disappears once its process has exited,
 * and the modify index grows when its process reports something. The index in the state is
 * therefore a lower bound, and a response may show any index that is not lower. The fence only
 * grows, even if the name is deleted and created again. A fence that was reported as superseded
 * never becomes current again. */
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
