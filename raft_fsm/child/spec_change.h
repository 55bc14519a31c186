/* spec_change.h — plans the effects of a new spec on its child. A dry run shows this plan. A
 * rollout plans each child again when it reaches it. */
#ifndef BROOD_RAFT_FSM_CHILD_SPEC_CHANGE_H
#define BROOD_RAFT_FSM_CHILD_SPEC_CHANGE_H

#include "raft_fsm/store/state.h"

/* Appends one step per spec, in order. Evaluates apart_from as if all the specs were applied.
 * The step of a service is left for the caller to complete. */
void plan_puts(const struct state *state, Brood__ChildSpec *const *specs, size_t count,
               GPtrArray *plan);
/* Gives the first `count` steps the warnings about their specs. `is_on_demand` has an element for
 * each, or is NULL if none is. `planned` is as in node_survey. */
void plan_add_warnings(const struct state *state, Brood__ChildSpec *const *specs, size_t count,
                       const bool *is_on_demand, GHashTable *planned, GPtrArray *plan);
/* Plans the update of a single child. Fills in only the fields of the step that have an effect:
 * restarts, moves, reloads, and the reason, which the caller frees. `stored` is the unpacked spec
 * of `old`. */
void plan_update(const struct state *state, const struct child_record *old,
                 const Brood__ChildSpec *stored, const Brood__ChildSpec *spec,
                 Brood__PlanStep *step);
/* The caller fills in the other fields. */
Brood__PlanStep *plan_step_new(const char *name, const char *action);
/* Stores copies of both specs, from which the response's diff is computed. `is_key`: they are
 * those of an on-demand service. */
void plan_step_set_specs(Brood__PlanStep *step, const struct spec *before, const struct spec *after,
                         bool is_key);

/* Like spec_needs_restart, except that new secrets alone are no reason to run a job again. */
bool spec_is_new_work(const Brood__ChildSpec *before, const Brood__ChildSpec *after);

#endif
