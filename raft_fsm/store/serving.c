#include "raft_fsm/store/serving.h"
#include "lib/base/message.h"
#include "raft_fsm/store/drift.h"
#include "raft_fsm/store/rollouts.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/secret_store.h"
#include "raft_fsm/store/services_internal.h"
#include "raft_fsm/store/worker_health.h"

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

/* Jobs and workers also fail because of their input, which says nothing about their spec. */
static bool has_early_crash_loop(const struct state *state, const struct child_record *child)
{
    if (spec_is_job(child->spec) || child->is_worker || !should_run(state, child)) return false;
    return keeps_crashing(state, child) && child->since_ms < child->lineage.steady_ms + EARLY_MS;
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
    if (workload->child != NULL) return matches(state, workload->child);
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
    const struct service_record *service = state_service_of(state, child);
    if (service != NULL && replica_is_outdated(service, child)) return true;
    if (!should_run(state, child)) return false;
    if (!child_is_up(child) || child_is_on_probation(child, state->steady_ms)) return true;
    const Brood__UpdatePolicy defaults = BROOD__UPDATE_POLICY__INIT;
    const Brood__UpdatePolicy *update = service != NULL ? service->update : child->rare->update;
    int64_t stable_ms = update != NULL ? update->stable_ms : defaults.stable_ms;
    return state->steady_ms <= MAX(child->since_ms, child->lineage.steady_ms) + (uint64_t)stable_ms;
}

/* Whether the rollout that stored the current spec, if any, has reached its goal. */
static bool is_rolled_out(const struct state *state, const struct workload *workload)
{
    const struct rollout *rollout = state_rollout(state, workload->newest.lineage.rollout);
    if (rollout != NULL)
        return rollout->head->state == ROLLOUT(SUCCEEDED) ||
               rollout->head->state == ROLLOUT(ROLLED_BACK);
    return workload->service == NULL ||
           state_service_counts(state, workload->service).outdated == 0;
}

/* The first release of an on-demand service has no key on which it could be tried, and workers may
 * never run for long. One working key is therefore enough. */
static bool can_be_proven_by_a_key(const struct state *state, const struct workload *workload)
{
    return workload->count == COUNT_ON_DEMAND && state_change(state, workload->name) == NULL &&
           is_rolled_out(state, workload);
}

bool workload_ran_well(const struct state *state, const struct workload *workload)
{
    if (workload->newest.lineage.ran_well)
        return any_child(state, workload, is_outside_crash_loop) ||
               !any_child(state, workload, has_early_crash_loop);
    if (state_change(state, workload->name) != NULL || spec_is_job(workload->newest.spec))
        return false;
    if (can_be_proven_by_a_key(state, workload))
        return service_has_working_key(state, workload->name, workload->newest.number);
    return !any_child(state, workload, is_unstable) && any_child(state, workload, should_run);
}

bool child_ran_well(const struct state *state, const struct child_record *child)
{
    const struct service_record *service = state_service_of(state, child);
    if (service == NULL) return child->lineage.ran_well;
    return service->lineage.ran_well && spec_equal(child->spec, service->spec);
}

/* Whether the spec of a scheduled job has run well, evaluating by its runs; `presumed` if they are
 * inconclusive. */
static bool evaluate_by_runs(const struct child_record *job, bool presumed)
{
    /* Unless the kept runs say otherwise, a success after the change was one of this spec. */
    bool has_succeeded = job->rare->succeeded_steady_ms > job->lineage.steady_ms,
         has_failed = false;
    EACH_REPEATED (const Brood__Run, run, job->rare, runs) {
        bool is_own = run->revision == job->generation;
        if (run->state == RUN(SUCCEEDED) && is_own) return true;
        if (run->state == RUN(SUCCEEDED)) has_succeeded = false;
        if (run->state == RUN(FAILED) && is_own) has_failed = true;
    }
    return presumed && (has_succeeded || !has_failed);
}

/* This does not change the object, so modify_index is kept. */
void workload_set_ran_well(struct state *state, const char *name, const struct spec *spec,
                           bool ran_well)
{
    if (spec->service != NULL) {
        const struct service_record *service = state_service(state, name);
        if (service == NULL || service->lineage.ran_well == ran_well) return;
        if (!spec_equal(service->spec, spec)) return;
        struct service_record *next = service_copy(service);
        next->lineage.ran_well = ran_well;
        state_load_service(state, next);
        return;
    }
    const struct child_record *child = state_child(state, name);
    if (child == NULL || child->removing || child->lineage.ran_well == ran_well) return;
    if (!spec_equal(child->spec, spec)) return;
    struct child_record *next = child_copy(child);
    next->lineage.ran_well = spec->scheduled ? evaluate_by_runs(child, ran_well) : ran_well;
    state_load_child(state, next);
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
                          struct child_record *next)
{
    if (next->spec->scheduled)
        next->lineage.ran_well = evaluate_by_runs(next, next->lineage.ran_well);
    if (old == NULL) return;
    bool key_has_worked =
        old->node != NULL && child_is_asleep(next) && next->rare->worker_failure == NULL &&
        next->rare->worked_revision == child_revision(next) && !child_ran_well(state, next);
    if (!key_has_worked && !ends_evidence(state, old, next)) return;
    const char *name = old->spec->service != NULL ? old->spec->service : old->name;
    struct workload workload;
    if (!state_workload(state, name, &workload)) return;
    bool ran_well = (key_has_worked && can_be_proven_by_a_key(state, &workload)) ||
                    workload_ran_well(state, &workload);
    if (old->spec->service != NULL) workload_set_ran_well(state, name, old->spec, ran_well);
    else if (workload.child != NULL && next->generation == old->generation)
        next->lineage.ran_well = ran_well;
}

/* ---------------------------------------------------------- what is serving */

static bool is_failing(const struct state *state, const struct workload *workload)
{
    if (workload->child != NULL && workload->child->spec->scheduled)
        return workload->child->rare->failed_run != 0;
    if (workload->count == COUNT_ON_DEMAND)
        return service_total_failure(state, workload->name, state->steady_ms) != NULL;
    if (!any_child(state, workload, should_run)) return false;
    /* A release with downtime may still be starting, but a direct write has to be ready. */
    bool is_direct = workload->newest.lineage.rollout == 0;
    return !any_child(state, workload, is_direct ? is_ready : may_serve);
}

/* The oldest revision that a ready replica still has. Its spec is NULL if none is outdated. */
static struct revision oldest_served(const struct state *state, const struct workload *workload)
{
    struct revision oldest = {.number = workload->newest.number};
    EACH_CHILD (replica, walk_replicas(state, workload->name, NULL)) {
        if (!is_ready(state, replica) || child_revision(replica) >= oldest.number) continue;
        oldest.number = child_revision(replica);
        oldest.spec = replica->spec;
    }
    return oldest;
}

static bool needs_other_secrets(const struct spec *earlier, const struct spec *current)
{
    if (earlier->secrets == NULL) return false;
    if (g_strcmp0(earlier->supervisor, current->supervisor) != 0) return true;
    for (char **name = earlier->secrets; *name != NULL; name++)
        if (!spec_uses_secret(current, *name)) return true;
    return false;
}

/* The workload's last other spec in a release that worked, or NULL. A failure must not undo an
 * addition or removal of `count`, nor return to a spec from before a recovery, which may be older
 * than the data. */
static struct spec *last_worked(const struct state *state, const struct workload *workload)
{
    const struct spec *current = workload->newest.spec;
    const struct application *application = state_application_of(state, workload->name);
    g_autoptr(GPtrArray) entries = workload_entries(application, workload->name);
    EACH_POINTER (const struct release_entry, entry, entries) {
        if (entry->undone_by != 0) continue;
        if (entry->spec == NULL || g_strcmp0(entry->spec->service, current->service) != 0) break;
        if (current->bound && entry->rollout < state->era.index) break;
        if (spec_equal(entry->spec, current)) continue;
        const Brood__ReleaseRecord *release = application_release(application, entry->release);
        if (release != NULL && (!release->worked || release->rolled_back_by != 0)) continue;
        /* A secret that has left the spec may have been deleted, or withdrawn from its author. */
        return needs_other_secrets(entry->spec, current) ? NULL : entry->spec;
    }
    return NULL;
}

struct revision workload_serving(const struct state *state, const struct workload *workload)
{
    struct revision current = {.number = workload->newest.number, .spec = workload->newest.spec};
    if (current.number == 1 || workload_ran_well(state, workload)) return current;
    /* What an unfinished rollback was replacing must not come back. */
    const struct rollout *rollout = state_rollout(state, workload->newest.lineage.rollout);
    bool is_restored =
        rollout != NULL && rollout_is_rollback(rollout) && rollout->head->state != ROLLOUT(FAILED);
    if (is_restored && rollout_is_active(rollout)) return current;
    if ((is_restored || is_rolled_out(state, workload)) && !is_failing(state, workload))
        return current;
    struct revision earlier = oldest_served(state, workload);
    if (earlier.spec != NULL) return earlier;
    /* Releases do not record revisions. The number only has to differ from the current one. */
    earlier.number = current.number - 1;
    earlier.spec = last_worked(state, workload);
    return earlier.spec != NULL ? earlier : current;
}

/* ----------------------------------------------------------------- releases */

/* The strongest evidence among its entries decides about a release. A job thus counts only if no
 * other workload has changed, and one stopped workload does not outweigh those that have run. */
enum evidence { NO_EVIDENCE, JOB_WORKED, JOB_FAILED, UNTRIED, WORKED, FAILED };

static enum evidence evidence_of(const struct state *state, const struct release_entry *entry)
{
    if (!entry->changed || entry->spec == NULL) return NO_EVIDENCE;
    struct workload workload;
    bool is_in_place = state_workload(state, entry->name, &workload) &&
                       spec_equal(workload.newest.spec, entry->spec);
    bool ran_well = is_in_place && workload_ran_well(state, &workload);
    if (spec_is_job(entry->spec)) return ran_well ? JOB_WORKED : JOB_FAILED;
    if (ran_well) return WORKED;
    if (!is_in_place || !is_rolled_out(state, &workload) || is_failing(state, &workload))
        return FAILED;
    return any_child(state, &workload, is_ready) ? WORKED : UNTRIED;
}

bool release_has_worked(const struct state *state, const Brood__ReleaseRecord *release)
{
    const struct application *application = state_application(state, release->application);
    if (release != application_current(application)) return release->worked;
    /* A later release that was reversed may have damaged the workloads. */
    if (release->worked && release != application_newest(application)) return true;
    const struct rollout *rollout = state_rollout(state, release->rollout);
    if (rollout != NULL && rollout_is_active(rollout)) return false;
    /* The command that supersedes a release has just ended its trial. */
    const char *successor = rollout != NULL ? rollout->head->superseded_by : NULL;
    if (successor != NULL && rollout_number(successor) == state->index) return false;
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
    const Brood__ReleaseRecord *current = application_current(state_application(state, name));
    if (current == NULL) return;
    bool worked = release_has_worked(state, current);
    if (worked != current->worked) release_edit(state, current)->worked = worked;
}
