#include "tests/system/linearizability/name_model.h"

#include <string.h>

static_assert(sizeof(struct name_state) == 5 * 8 + 4 + 4);

struct name_state name_state_absent(bool unplaced)
{
    struct name_state state;
    memset(&state, 0, sizeof state);
    state.unplaced = unplaced;
    return state;
}

struct name_state name_state_unknown(bool unplaced, bool exists, bool removing)
{
    struct name_state state = name_state_absent(unplaced);
    if (exists) {
        state.exists = true;
        state.removing = removing;
        state.value = state.generation = UNKNOWN;
        state.running = removing ? 0 : RUNNING_UNKNOWN;
        state.fence = UNKNOWN;
    }
    return state;
}

static void become_absent(struct name_state *state)
{
    state->exists = state->removing = state->fence_over = false;
    state->running = 0;
    state->value = state->generation = state->fence = 0;
}

bool name_state_remove(const struct name_state *before, struct name_state *after)
{
    if (!before->removing) return false;
    *after = *before;
    become_absent(after);
    return true;
}

/* ------------------------------------------------------------------ what an answer shows */

static bool agree(uint64_t *known, uint64_t shown)
{
    if (*known == UNKNOWN) *known = shown;
    return *known == shown;
}

static bool agree_fence(struct name_state *state, uint64_t shown)
{
    if (state->fence == shown) return true;
    if (state->fence != UNKNOWN && shown != 0 && shown <= state->fence_max) return false;
    /* A new start; or a new assignment, of which nothing has been started yet (0). */
    state->fence = shown;
    state->fence_max = MAX(state->fence_max, shown);
    state->fence_over = false;
    return true;
}

static bool agree_all(struct name_state *state, const struct seen *seen)
{
    if (seen->has_value && !agree(&state->value, seen->value)) return false;
    if (seen->has_generation && !agree(&state->generation, seen->generation)) return false;
    if (seen->has_running) {
        if (state->running == RUNNING_UNKNOWN) state->running = seen->running;
        if (state->running != seen->running) return false;
    }
    if (seen->has_modify) {
        if (seen->modify < state->modify) return false;
        state->modify = seen->modify;
    }
    return !seen->has_fence || agree_fence(state, seen->fence);
}

/* ------------------------------------------------------------------ what each operation does */

/* Does the condition hold? When `refused` says that it did not, that must be possible; otherwise it
 * must be possible that it did: the index may have grown by itself to the one that is asked for. */
static bool condition_holds(struct name_state *state, const struct operation *operation)
{
    bool refused = operation->outcome == OUTCOME_PRECONDITION;

    switch (operation->match) {
    case MATCH_NOT: return true;
    case MATCH_ANY: return state->exists;
    case MATCH_ABSENT: return !state->exists;
    case MATCH_INDEX: break;
    }
    if (!state->exists || refused || operation->match_index < state->modify) return false;
    state->modify = operation->match_index;
    return true;
}

static enum outcome put(struct name_state *state, const struct operation *operation)
{
    if (!condition_holds(state, operation)) return OUTCOME_PRECONDITION;
    if (state->removing) { /* the new child takes over the assignment that is ending */
        state->modify += 1;
        state->removing = false;
        state->running = true;
        state->value = operation->value;
        state->generation = 1;
        return OUTCOME_CREATED;
    }
    if (!state->exists) {
        become_absent(state);
        state->modify += 1;
        state->exists = true;
        state->running = true;
        state->value = operation->value;
        state->generation = 1;
        return OUTCOME_CREATED;
    }
    if (state->value == UNKNOWN) {
        state->generation = UNKNOWN; /* it may have held this very value */
    } else if (state->value != operation->value) {
        state->modify += 1; /* its index is a new one, higher than any before */
        if (state->generation != UNKNOWN) state->generation += 1;
    }
    state->value = operation->value;
    return OUTCOME_UPDATED;
}

static enum outcome create(struct name_state *state, const struct operation *operation)
{
    return state->exists && !state->removing ? OUTCOME_EXISTS : put(state, operation);
}

static enum outcome delete(struct name_state *state, const struct operation *operation) {
    if (!state->exists){return OUTCOME_MISSING;}
if (!condition_holds(state, operation))
{
    return OUTCOME_PRECONDITION;
}
if (state->removing) return OUTCOME_ACCEPTED;
state->modify += 1;
if (state->unplaced) {
    become_absent(state);
} else {
    state->removing = true;
    state->running = false;
}
return OUTCOME_ACCEPTED;
}

static enum outcome request(struct name_state *state, const struct operation *operation)
{
    bool running = operation->kind != OPERATION_STOP;

    if (!state->exists) return OUTCOME_MISSING;
    if (!condition_holds(state, operation)) return OUTCOME_PRECONDITION;
    if (state->removing) return OUTCOME_REMOVING;
    if (state->running != RUNNING_UNKNOWN && state->running != running) state->modify += 1;
    state->running = running;
    return OUTCOME_DONE;
}

static enum outcome check(struct name_state *state, const struct operation *operation)
{
    if (!state->exists) return OUTCOME_MISSING;
    return operation->outcome == OUTCOME_CURRENT ? OUTCOME_CURRENT : OUTCOME_SUPERSEDED;
}

/* What a check says of the token that the holder has: true once only, and never again after false.
 */
static bool check_agrees(struct name_state *state, const struct operation *operation)
{
    bool same = operation->seen.has_fence && operation->seen.fence == operation->fence;

    if (operation->kind != OPERATION_CHECK) return true;
    if (operation->outcome == OUTCOME_CURRENT)
        return same && operation->fence != 0 && !state->fence_over;
    if (operation->outcome == OUTCOME_SUPERSEDED && same) state->fence_over = true;
    return true;
}

bool name_state_step(const struct name_state *before, const struct operation *operation,
                     struct name_state *after)
{
    struct name_state state = *before;
    enum outcome outcome = OUTCOME_UNKNOWN;

    switch (operation->kind) {
    case OPERATION_PUT: outcome = put(&state, operation); break;
    case OPERATION_CREATE: outcome = create(&state, operation); break;
    case OPERATION_DELETE: outcome = delete (&state, operation); break;
    case OPERATION_START:
    case OPERATION_STOP:
    case OPERATION_RESTART: outcome = request(&state, operation); break;
    case OPERATION_GET: outcome = state.exists ? OUTCOME_FOUND : OUTCOME_MISSING; break;
    case OPERATION_CHECK: outcome = check(&state, operation); break;
    }
    if (operation->outcome == OUTCOME_UNKNOWN) {
        if (memcmp(&state, before, sizeof state) == 0) {
            return false;
        } /* as good as never */
    } else if (outcome != operation->outcome) {
        return false;
    } else if (operation->outcome == OUTCOME_PRECONDITION && operation->match == MATCH_INDEX &&
               operation->seen.has_modify && operation->seen.modify == operation->match_index) {
        return false;
    } else if (!agree_all(&state, &operation->seen) || !check_agrees(&state, operation)) {
        return false;
    }
    *after = state;
    return true;
}

bool operation_has_no_effect(const struct operation *operation)
{
    switch (operation->outcome) {
    case OUTCOME_FOUND:
    case OUTCOME_CURRENT:
    case OUTCOME_SUPERSEDED:
    case OUTCOME_MISSING:
    case OUTCOME_EXISTS:
    case OUTCOME_PRECONDITION:
    case OUTCOME_REMOVING: return true;
    default: return false;
    }
}
