#include "raft_fsm/store/step_index.h"
#include "lib/model/limits.h"
#include "raft_fsm/store/defect.h"
#include "raft_fsm/store/records.h"
#include <string.h>

/* Enough to keep a node busy. More would only wait for it, while their users wait for them. */
#define BATCH_KEYS_PER_NODE 64

/* Describes one step, or all steps below an inner node of the tree. */
struct step_summary {
    uint32_t classes;    /* their union */
    uint32_t slot_limit; /* none of them matches a search with at least so many used slots */
};

/* A segment tree: the root is at 1, the children of n are at 2n and 2n + 1, and the steps begin at
 * `leaves`, which is a power of two. */
struct step_index {
    size_t leaves;
    size_t used_slots;
    GPtrArray *canary_changes;
    struct step_summary tree[];
};

/* -------------------------------------------------------------- classifying */

bool child_is_stranded(const struct state *state, const struct child_record *child)
{
    if (child->no_node_fits && child->has_run) return true;
    return child->node != NULL && node_is_gone(state_node(state, child->node));
}

static bool is_doubtful(const struct step *step)
{
    return step_is_of_worker(step) && step->state != STEP(WAITING) && !step->counts;
}

/* The entries of a release share their slots, except those that are replaced all at once. A worker
 * that may never become ready must not hold up the others. */
bool step_uses_slot(const struct step *step)
{
    return step->disrupts && step->change->update->max_parallel > 0 && !is_doubtful(step);
}

bool change_has_batches(const struct change *change)
{
    return revision_count(change->to) == COUNT_ON_DEMAND && !change->update->has_max_parallel;
}

uint32_t state_key_batch_size(const struct state *state)
{
    size_t size = BATCH_KEYS_PER_NODE * MAX(state_node_count(state), 1);
    return (uint32_t)MIN(size, LIMIT_COMMAND_CHILDREN);
}

static bool stops_replica(const struct step *step, const struct child_record *child)
{
    if (!step->disrupts || child->is_worker) return false;
    if (g_strcmp0(child->spec->service, step->change->name) != 0) return false;
    return step->action == STEP_ACTION(RESTART) || step->action == STEP_ACTION(RELOAD) ||
           !spec_equal(child_assigned_spec(child), revision_spec(step->change->to));
}

static uint32_t queue_of(const struct step *step, const struct child_record *child)
{
    bool is_up = step->failures == 0 && child_is_up(child);
    if (step->change->to == NULL) return is_up ? STEPS_UP_PRUNE : STEPS_DOWN_PRUNE;
    if (step->action == STEP_ACTION(DELETE)) return is_up ? STEPS_UP_SURPLUS : STEPS_DOWN_OTHER;
    if (step->wakes || canary_includes(step->change, step->name))
        return is_up ? STEPS_UP_OTHER : STEPS_DOWN_OTHER;
    if (!is_up) return STEPS_DOWN_PUT;
    return stops_replica(step, child) ? STEPS_UP_STOP : STEPS_UP_PUT;
}

static uint32_t classes_by_state(const struct state *state, const struct step *step,
                                 const struct child_record *child)
{
    if (step->state == STEP(WAITING)) return queue_of(step, child);
    if (step->state == STEP(WATCHING)) return STEPS_WATCHING;
    if (step->state == STEP(FAILED)) return STEPS_FAILED;
    if (step->state != STEP(STARTING)) return 0;
    uint32_t classes = STEPS_STARTING;
    if (child == NULL || step->surge == SURGE_STARTING) return classes;
    if (child->prefetch != NULL && child->prefetch->done) classes |= STEPS_FETCHED;
    if (child_is_stranded(state, child)) classes |= STEPS_STRANDED;
    if (child->no_node_fits) classes |= STEPS_UNPLACED;
    return classes;
}

static uint32_t classes_of(const struct state *state, const struct step *step,
                           const struct child_record *child)
{
    uint32_t classes = classes_by_state(state, step, child);
    bool waits = step->state == STEP(WAITING);
    bool is_in_progress = (classes & STEPS_IN_PROGRESS) != 0;
    bool is_open = waits || is_in_progress;
    bool is_put = step->action != STEP_ACTION(DELETE);
    bool replaces = step->action == STEP_ACTION(CREATE) || step->action == STEP_ACTION(UPDATE);
    if (is_open && is_put) classes |= STEPS_OPEN_PUT;
    if (is_open && replaces) classes |= STEPS_REPLACING;
    if (!is_open && is_put && step->state != STEP(DONE) && !step->excused)
        classes |= STEPS_ABANDONED;
    if (is_in_progress && step_uses_slot(step)) classes |= STEPS_IN_SLOT;
    if ((classes & STEPS_IN_SLOT) != 0 && change_has_batches(step->change))
        classes |= STEPS_IN_BATCH;
    if (!waits && step_uses_slot(step)) classes |= STEPS_HAD_SLOT;
    if (waits && step->surge != SURGE_NONE) classes |= STEPS_SURGED;
    if (step->was_stranded) classes |= STEPS_WAS_STRANDED;
    if (step->wakes) classes |= STEPS_WAKING;
    if (is_in_progress && is_doubtful(step)) classes |= STEPS_DOUBTFUL;
    if (step->disrupts && step_service(step) != NULL && child != NULL &&
        child->desired == BROOD__DESIRED__DESIRED_RUNNING)
        classes |= STEPS_DISRUPTING;
    if (step->action == STEP_ACTION(NONE) && !canary_includes(step->change, step->name))
        classes |= STEPS_INHERITED;
    return classes;
}

/* A step with a surge replica may have its slot already, and a rollback repairs children that are
 * down without waiting for one. */
static uint32_t slot_limit_of(const struct step *step, const struct child_record *child)
{
    if (step->state != STEP(WAITING)) return 1;
    if (!step_uses_slot(step) || step->surge != SURGE_NONE) return UINT32_MAX;
    if (rollout_is_rollback(step->change->rollout) && !child_is_up(child)) return UINT32_MAX;
    return step->change->update->max_parallel;
}

static struct step_summary summarise(const struct state *state, const struct step *step)
{
    const struct child_record *child = state_child(state, step->name);
    return (struct step_summary){classes_of(state, step, child), slot_limit_of(step, child)};
}

/* This cannot become true for a change unless steps are added or removed. */
static bool may_have_canaries(const struct change *change)
{
    const struct canary_state *canary_state = &change->canary_state;
    if (revision_count(change->to) == COUNT_ON_DEMAND || canary_state->is_limited ||
        canary_state->uses_sleeper || change->download != NULL)
        return true;
    if (change->update->canary > 0 && change->to != NULL && change->to->count != COUNT_SINGLE)
        return true;
    if (!canary_state->has_begun) return false;
    for (size_t i = 0; i < change->step_count; i++)
        if (step_target(&change->rollout->steps[change->first_step + i]) != NULL) return false;
    return true;
}

/* -------------------------------------------------------------- maintenance */

static void set_leaf(struct step_index *index, size_t position, struct step_summary summary)
{
    struct step_summary *leaf = &index->tree[index->leaves + position];
    assert_rule((leaf->classes & STEPS_IN_SLOT) == 0 || index->used_slots > 0);
    if ((leaf->classes & STEPS_IN_SLOT) != 0) index->used_slots -= 1;
    if ((summary.classes & STEPS_IN_SLOT) != 0) index->used_slots += 1;
    *leaf = summary;
}

static void combine(struct step_index *index, size_t node)
{
    struct step_summary left = index->tree[2 * node];
    struct step_summary right = index->tree[2 * node + 1];
    index->tree[node].classes = left.classes | right.classes;
    index->tree[node].slot_limit = MAX(left.slot_limit, right.slot_limit);
}

/* Without `origins`, all steps are new. */
static struct step_index *index_new(const struct state *state, const struct rollout *rollout,
                                    const size_t *origins)
{
    size_t leaves = 1;
    while (leaves < rollout->step_count)
        leaves *= 2;
    struct step_index *index = g_malloc0(sizeof *index + 2 * leaves * sizeof index->tree[0]);
    index->leaves = leaves;
    const struct step_index *old = rollout->index;
    for (size_t i = 0; i < rollout->step_count; i++)
        if (origins == NULL || origins[i] == STEP_IS_NEW)
            set_leaf(index, i, summarise(state, &rollout->steps[i]));
        else set_leaf(index, i, old->tree[old->leaves + origins[i]]);
    for (size_t node = leaves - 1; node > 0; node--)
        combine(index, node);
    index->canary_changes = g_ptr_array_new();
    EACH_IN (struct change, change, rollout->changes, rollout->change_count)
        if (may_have_canaries(change)) g_ptr_array_add(index->canary_changes, change);
    return index;
}

void step_index_free(struct step_index *index)
{
    if (index == NULL) return;
    g_ptr_array_unref(index->canary_changes);
    g_free(index);
}

void step_index_rearrange(const struct state *state, struct rollout *rollout, const size_t *origins)
{
    struct step_index *index = index_new(state, rollout, origins);
    step_index_free(rollout->index);
    rollout->index = index;
}

void step_index_build(const struct state *state, struct rollout *rollout)
{
    step_index_rearrange(state, rollout, NULL);
}

/* A snapshot that shares the rollout does not read the index, so no copy is needed. */
void step_index_update(const struct state *state, const struct step *step)
{
    const struct rollout *rollout = step->change->rollout;
    struct step_index *index = rollout->index;
    if (index == NULL) return;
    size_t position = (size_t)(step - rollout->steps);
    set_leaf(index, position, summarise(state, step));
    for (size_t node = (index->leaves + position) / 2; node > 0; node /= 2)
        combine(index, node);
}

void step_index_update_child(const struct state *state, const char *name)
{
    for (enum layer layer = 0; layer < LAYERS; layer++) {
        const struct step *step = state_step_in(state, layer, name);
        if (step != NULL) step_index_update(state, step);
    }
}

static bool indexes_equal(const struct step_index *a, const struct step_index *b)
{
    if (a->leaves != b->leaves || a->used_slots != b->used_slots) return false;
    if (a->canary_changes->len != b->canary_changes->len) return false;
    for (guint i = 0; i < a->canary_changes->len; i++)
        if (a->canary_changes->pdata[i] != b->canary_changes->pdata[i]) return false;
    return memcmp(a->tree, b->tree, 2 * a->leaves * sizeof a->tree[0]) == 0;
}

bool step_index_is_current(const struct state *state, const struct rollout *rollout)
{
    struct step_index *expected = index_new(state, rollout, NULL);
    bool is_current = indexes_equal(rollout->index, expected);
    step_index_free(expected);
    return is_current;
}

/* ------------------------------------------------------------------ queries */

/* The largest subtree that begins right after this one; 0 at the end of the tree. */
static size_t subtree_after(size_t node)
{
    while (node % 2 == 1)
        node /= 2;
    return node > 0 ? node + 1 : 0;
}

struct step *steps_next(const struct rollout *rollout, struct step_search *search)
{
    const struct step_index *index = rollout->index;
    if (search->first >= search->end || (index->tree[1].classes & search->classes) == 0)
        return NULL;
    size_t node = index->leaves + search->first;
    while (node > 0) {
        struct step_summary summary = index->tree[node];
        if ((summary.classes & search->classes) == 0 || summary.slot_limit <= search->used_slots)
            node = subtree_after(node);
        else if (node < index->leaves) node *= 2;
        else break;
    }
    if (node == 0 || node - index->leaves >= search->end) return NULL;
    search->first = node - index->leaves + 1;
    return &rollout->steps[node - index->leaves];
}

struct step_search steps_of_rollout(const struct rollout *rollout, uint32_t classes)
{
    return (struct step_search){.classes = classes, .end = rollout->step_count};
}

struct step_search steps_of_change(const struct change *change, uint32_t classes)
{
    return (struct step_search){.classes = classes,
                                .first = change->first_step,
                                .end = change->first_step + change->step_count};
}

bool change_has_step(const struct change *change, uint32_t classes)
{
    struct step_search search = steps_of_change(change, classes);
    return steps_next(change->rollout, &search) != NULL;
}

const struct change *change_next_with_step(const struct rollout *rollout,
                                           const struct change *after, uint32_t classes)
{
    struct step_search search = steps_of_rollout(rollout, classes);
    if (after != NULL) search.first = after->first_step + after->step_count;
    const struct step *step = steps_next(rollout, &search);
    return step != NULL ? step->change : NULL;
}

size_t rollout_used_slots(const struct rollout *rollout)
{
    return rollout->index->used_slots;
}

GPtrArray *rollout_canary_changes(const struct rollout *rollout)
{
    return rollout->index->canary_changes;
}
