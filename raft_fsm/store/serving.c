#include "raft_fsm/store/serving.h"
#include "raft_fsm/store/blobs.h"
#include "raft_fsm/store/drift.h"
#include "raft_fsm/store/rollouts.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/secret_store.h"
#include "raft_fsm/store/worker_health.h"
#include "raft_fsm/store/workloads_internal.h"

/* Later crashes are more likely to be caused by the environment than by the release. */
#define EARLY_MS 600000
#define CRASH_LOOP_FAILURES 3

/* ----------------------------------------------------------------- children */

static bool should_run(const struct state *state, const struct child_record *child)
{
    (void)state;
    return child->desired == BROOD__DESIRED__DESIRED_RUNNING;
}

static bool keeps_crashing(const struct state *state, const struct child_record *child)
{
    if (child->state == BROOD__CHILD_STATE__FAILED) return true;
    const Brood__ChildRare *rare = child->rare;
    return MAX(rare->streak, rare->failed_exits) >= CRASH_LOOP_FAILURES && rare->probation_ms > 0 &&
           child_is_on_probation(child, state->steady_ms);
}

bool child_is_suspect(const struct state *state, const struct child_record *child)
{
    if (child->rare->streak == 0 || child->is_worker || spec_is_job(child->spec)) return false;
    const struct workload *workload = state_workload_of(state, child);
    return child_is_up(child) && workload != NULL && !workload_ran_well(state, workload);
}

/* Jobs and workers also fail because of their input, which says nothing about their spec. */
static bool has_early_crash_loop(const struct state *state, const struct child_record *child)
{
    if (spec_is_job(child->spec) || child->is_worker || !should_run(state, child)) return false;
    return keeps_crashing(state, child) && child->since_ms < child->spec_ms + EARLY_MS;
}

static bool is_ready(const struct state *state, const struct child_record *child)
{
    return child_is_up(child) && !keeps_crashing(state, child);
}

static bool may_serve(const struct state *state, const struct child_record *child)
{
    if (!should_run(state, child) || keeps_crashing(state, child)) return false;
    return !child_is_unplaced(child) && child->prefetch == NULL &&
           child->state != BROOD__CHILD_STATE__BACKOFF && !child_start_is_overdue(child);
}

/* ---------------------------------------------------------------- workloads */

static bool any_child(const struct state *state, const struct workload *workload,
                      bool (*matches)(const struct state *, const struct child_record *))
{
    const struct child_record *single = state_single_child(state, workload->name);
    if (single != NULL && matches(state, single)) return true;
    if (!workload_has_replicas(state, workload->name)) return false;
    EACH_CHILD (replica, walk_replicas(state, workload->name, NULL))
        if (!replica->rare->surge && !replica->removing && matches(state, replica)) return true;
    return false;
}

static bool is_outside_crash_loop(const struct state *state, const struct child_record *child)
{
    return should_run(state, child) && !keeps_crashing(state, child);
}

/* Whether the child is outdated, or should run and has not been ready for update.stable_ms. */
static bool is_unstable(const struct state *state, const struct child_record *child)
{
    const struct workload *workload = state_workload_of(state, child);
    if (replica_is_outdated(workload, child)) return true;
    if (!should_run(state, child)) return false;
    if (!child_is_up(child) || child_is_on_probation(child, state->steady_ms)) return true;
    const Brood__UpdatePolicy defaults = BROOD__UPDATE_POLICY__INIT;
    const Brood__UpdatePolicy *update = workload->wanted->rule->update;
    int64_t stable_ms = update != NULL ? update->stable_ms : defaults.stable_ms;
    return state->steady_ms <= MAX(child->since_ms, child->spec_ms) + (uint64_t)stable_ms;
}

/* Whether the rollout that stored the wanted spec, if any, has reached its goal. */
static bool is_rolled_out(const struct state *state, const struct workload *workload)
{
    const struct rollout *rollout = state_rollout(state, workload->spec_index);
    if (rollout != NULL) return rollout->head->state == ROLLOUT(SUCCEEDED);
    return state_service_counts(state, workload).outdated == 0;
}

/* A release of an on-demand service may have had no key on which it could be tried, and workers may
 * never run for long. One working key is therefore enough. */
static bool can_be_proven_by_a_key(const struct state *state, const struct workload *workload)
{
    return workload->wanted->count == COUNT_ON_DEMAND &&
           state_change(state, workload->name) == NULL && is_rolled_out(state, workload);
}

bool workload_ran_well(const struct state *state, const struct workload *workload)
{
    if (workload->ran_well)
        return any_child(state, workload, is_outside_crash_loop) ||
               !any_child(state, workload, has_early_crash_loop);
    if (state_change(state, workload->name) != NULL || spec_is_job(workload->wanted->spec))
        return false;
    if (can_be_proven_by_a_key(state, workload))
        return service_has_working_key(state, workload->name,
                                       spec_fingerprint(workload->wanted->spec));
    return !any_child(state, workload, is_unstable) && any_child(state, workload, should_run);
}

bool child_ran_well(const struct state *state, const struct child_record *child)
{
    const struct workload *workload = state_workload_of(state, child);
    if (workload == NULL) return false;
    if (spec_equal(child->spec, workload->wanted->spec)) return workload->ran_well;
    return spec_equal(child->spec, revision_spec(workload->last_good));
}

/* Whether the spec of a scheduled job has run well, evaluating by its runs; `presumed` if they are
 * inconclusive. */
static bool evaluate_by_runs(const struct state *state, const struct child_record *job,
                             bool presumed)
{
    /* Unless the kept runs say otherwise, a success after the change was one of this spec. */
    bool has_succeeded = job->rare->succeeded_steady_ms > job->spec_ms, has_failed = false;
    EACH_REPEATED (const Brood__Run, run, job->rare, runs) {
        bool is_own = run->has_release && release_has_spec_of(state, run->release, job);
        if (run->state == RUN(SUCCEEDED) && is_own) return true;
        if (run->state == RUN(SUCCEEDED)) has_succeeded = false;
        if (run->state == RUN(FAILED) && is_own) has_failed = true;
    }
    return presumed && (has_succeeded || !has_failed);
}

/* This does not change the object, so modify_index is kept. `child` is its single child, or NULL.
 */
static void set_ran_well(struct state *state, const struct workload *workload,
                         const struct child_record *child, bool ran_well)
{
    const struct spec *spec = workload->wanted->spec;
    if (spec->scheduled && child != NULL && spec_equal(child->spec, spec))
        ran_well = evaluate_by_runs(state, child, ran_well);
    if (workload->ran_well == ran_well) return;
    struct workload *next = workload_copy(workload);
    next->ran_well = ran_well;
    state_load_workload(state, next);
}

void workload_set_ran_well(struct state *state, const char *name, const struct spec *spec,
                           bool ran_well)
{
    const struct workload *workload = state_workload(state, name);
    if (workload != NULL && spec_equal(workload->wanted->spec, spec))
        set_ran_well(state, workload, state_single_child(state, name), ran_well);
}

/* Whether the change of a record may destroy evidence that contradicts the recorded evaluation. */
static bool ends_evidence(const struct state *state, const struct child_record *old,
                          const struct child_record *next)
{
    if (has_early_crash_loop(state, old)) return child_ran_well(state, old);
    if (!child_is_up(old) || child_ran_well(state, old)) return false;
    return next->want_down || old->since_ms + EARLY_MS < state->steady_ms;
}

void serving_record_child(struct state *state, const struct child_record *old,
                          const struct child_record *next)
{
    if (old == NULL) return;
    bool key_has_worked = old->node != NULL && child_is_asleep(next) &&
                          next->rare->worker_failure == NULL && !child_ran_well(state, next) &&
                          next->rare->worked_spec == spec_fingerprint(next->spec);
    if (!key_has_worked && !next->spec->scheduled && !ends_evidence(state, old, next)) return;
    const struct workload *workload = state_workload_of(state, old);
    if (workload == NULL) return;
    if (next->spec->scheduled) {
        set_ran_well(state, workload, child_is_single(next) ? next : NULL, workload->ran_well);
    } else if (spec_equal(workload->wanted->spec, old->spec)) {
        set_ran_well(state, workload, NULL,
                     (key_has_worked && can_be_proven_by_a_key(state, workload)) ||
                         workload_ran_well(state, workload));
    }
}

/* ---------------------------------------------------------- what is serving */

static bool is_failing(const struct state *state, const struct workload *workload)
{
    const struct child_record *single = state_single_child(state, workload->name);
    if (single != NULL && single->spec->scheduled) return single->rare->failed_run != 0;
    if (workload->wanted->count == COUNT_ON_DEMAND)
        return service_total_failure(state, workload->name, state->steady_ms) != NULL;
    if (!any_child(state, workload, should_run)) return false;
    /* A release with downtime may still be starting, but a direct write has to be ready. */
    bool is_direct = state_rollout(state, workload->spec_index) == NULL;
    return !any_child(state, workload, is_direct ? is_ready : may_serve);
}

static bool needs_other_secrets(const struct spec *earlier, const struct spec *current)
{
    for (char **name = earlier->rare->secrets; name != NULL && *name != NULL; name++)
        if (!spec_uses_secret(current, *name)) return true;
    return false;
}

/* Without children that still have it, a failure must not undo an addition or removal of `count`.
 * A secret that has left the spec may have been deleted, or withdrawn from its author. */
static bool can_return(const struct state *state, const struct workload *workload)
{
    const struct spec *good = workload->last_good->spec, *wanted = workload->wanted->spec;
    g_autoptr(GPtrArray) children = workload_children(state, workload->name);
    EACH_POINTER (const struct child_record, child, children)
        if (spec_equal(child->spec, good)) return true;
    for (char **sum = good->rare->blobs; sum != NULL && *sum != NULL; sum++)
        if (state_blob(state, *sum) == NULL) return false;
    return g_strcmp0(good->service, wanted->service) == 0 &&
           strcmp(good->application, wanted->application) == 0 &&
           !needs_other_secrets(good, wanted);
}

const struct revision *workload_serving(const struct state *state, const struct workload *workload)
{
    if (workload->last_good == NULL || workload_ran_well(state, workload)) return workload->wanted;
    /* What an unfinished rollback was replacing must not come back. */
    const struct rollout *rollout = state_rollout(state, workload->spec_index);
    bool is_restored =
        rollout != NULL && rollout_is_rollback(rollout) && rollout->head->state != ROLLOUT(FAILED);
    if (is_restored && rollout_is_active(rollout)) return workload->wanted;
    if ((is_restored || is_rolled_out(state, workload)) && !is_failing(state, workload))
        return workload->wanted;
    return can_return(state, workload) ? workload->last_good : workload->wanted;
}

/* A spec that is serving without proof is good enough if it is rolled out, or if none is better. */
static bool is_good(const struct state *state, const struct workload *workload)
{
    if (workload_ran_well(state, workload)) return true;
    if (!any_child(state, workload, is_ready) || is_failing(state, workload)) return false;
    const struct rollout *rollout = state_rollout(state, workload->spec_index);
    bool has_failed = rollout != NULL && rollout->head->n_failing > 0;
    return workload->last_good != NULL ? is_rolled_out(state, workload) : !has_failed;
}

static bool is_untouched(const struct state *state, const struct workload *workload)
{
    g_autoptr(GPtrArray) children = workload_children(state, workload->name);
    EACH_POINTER (const struct child_record, child, children)
        if (!spec_equal(child->spec, workload->wanted->spec)) return false;
    return children->len > 0;
}

void serving_follow_spec(const struct state *state, const struct workload *old,
                         struct workload *next)
{
    const struct spec *spec = next->wanted->spec;
    next->ran_well = spec_equal(spec, revision_spec(old->last_good)) && is_untouched(state, next);
    if (is_good(state, old)) revision_set(&next->last_good, old->wanted);
    /* A spec from before a recovery may be older than the data. */
    if (spec->bound && old->spec_index < state->era.index) revision_set(&next->last_good, NULL);
}

/* ----------------------------------------------------------------- releases */

/* The strongest evidence among its entries decides about a release. A job thus counts only if no
 * other workload has changed, and one stopped workload does not outweigh those that have run. */
enum evidence { NO_EVIDENCE, JOB_WORKED, JOB_FAILED, UNTRIED, WORKED, FAILED };

static enum evidence evidence_of(const struct state *state, const struct release_entry *entry)
{
    if (!entry->changed || entry->revision == NULL) return NO_EVIDENCE;
    const struct workload *workload = state_workload(state, entry->name);
    bool is_in_place = workload != NULL && spec_equal(workload->wanted->spec, entry_spec(entry));
    bool ran_well = is_in_place && workload_ran_well(state, workload);
    if (spec_is_job(entry_spec(entry))) return ran_well ? JOB_WORKED : JOB_FAILED;
    if (ran_well) return WORKED;
    if (!is_in_place || !is_rolled_out(state, workload) || is_failing(state, workload))
        return FAILED;
    return any_child(state, workload, is_ready) ? WORKED : UNTRIED;
}

bool release_has_worked(const struct state *state, const struct release *release)
{
    const struct application *application = state_application(state, release->application);
    if (release != application_newest(application)) return release->worked;
    const struct rollout *rollout = state_rollout(state, release->rollout);
    if (rollout != NULL && rollout_is_active(rollout)) return false;
    /* The command that supersedes a release has just ended its trial. */
    if (rollout != NULL && rollout->successor == state->index) return false;
    enum evidence strongest = NO_EVIDENCE;
    g_autoptr(GPtrArray) entries = release_entries(application, release->number);
    EACH_POINTER (const struct release_entry, entry, entries) {
        enum evidence evidence = evidence_of(state, entry);
        strongest = MAX(strongest, evidence);
    }
    if (strongest != NO_EVIDENCE) return strongest == WORKED || strongest == JOB_WORKED;
    return release->status == RELEASE_STATUS(SUCCEEDED);
}

void application_evaluate_current(struct state *state, const char *name)
{
    const struct release *current = application_newest(state_application(state, name));
    if (current == NULL) return;
    bool worked = release_has_worked(state, current);
    if (worked != current->worked) release_edit(state, current)->worked = worked;
}
