/* rollout_verdict.c — the verdict on a rollout. */
#include "controlplane/decide/release_data.h"
#include "controlplane/decide/verdict/evaluation.h"
#include "lib/model/advice.h"
#include "lib/model/json/json.h"
#include "raft_fsm/child/trial_data.h"
#include "raft_fsm/rollout/rollout.h"
#include "raft_fsm/rollout/temporary_key.h"
#include "raft_fsm/store/access.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/step_index.h"
#include "raft_fsm/store/worker_health.h"
#include "raft_fsm/store/workloads.h"

/* A stopped workload accepts a new spec without running it, so that spec may be broken. */
static bool is_untried(const struct state *state, const struct change *change)
{
    if (revision_count(change->to) == COUNT_ON_DEMAND) return false; /* see lacks_proof */
    const struct workload *workload = state_workload(state, change->name);
    if (change->to == NULL || change->to->spec->scheduled || workload == NULL ||
        workload->ran_well || !spec_equal(workload->wanted->spec, revision_spec(change->to)))
        return false;
    g_autoptr(GPtrArray) children = workload_children(state, change->name);
    EACH_POINTER (const struct child_record, child, children) {
        if (child->has_run || child->desired == BROOD__DESIRED__DESIRED_RUNNING) return false;
    }
    /* The first spec is exempt, because only its own manifest can have created it stopped. */
    if (children->len == 0 || workload->spec_index == workload->create_index) return false;
    return workload->last_good != NULL || change->from == NULL ||
           spec_change_disrupts(revision_spec(change->from), revision_spec(change->to));
}

/* The same for a new value of a secret. */
static bool has_untried_secret(const struct state *state, const struct change *change)
{
    if (!change->tries_secrets || change->canary_state.has_passed) return false;
    if (revision_count(change->to) == COUNT_ON_DEMAND || spec_is_job(change->to->spec))
        return false;
    const struct workload *workload = state_workload(state, change->name);
    return workload != NULL && workload->stopped;
}

/* Whether it is a per-node service whose spec has never had a node. */
static bool has_no_node(const struct state *state, const struct change *change)
{
    const struct workload *service = state_service(state, change->name);
    return service != NULL && service->wanted->count == COUNT_PER_NODE && !service->ran_well &&
           change->step_count == 0 && state_service_counts(state, service).replicas == 0;
}

/* The name of the first untried workload, or NULL. A service without nodes counts only if the
 * release has nothing else, because it may be meant for nodes that join later. */
static const char *first_untried(const struct state *state, const struct rollout *rollout)
{
    EACH_IN (const struct change, change, rollout->changes, rollout->change_count)
        if (change->canary_state.lacks_proof || has_untried_secret(state, change))
            return change->name;
    if (rollout->head->kind != ROLLOUT_KIND(APPLY)) return NULL;
    bool is_empty = rollout->change_count > 0;
    for (size_t i = 0; i < rollout->change_count; i++) {
        if (is_untried(state, &rollout->changes[i])) return rollout->changes[i].name;
        is_empty = is_empty && has_no_node(state, &rollout->changes[i]);
    }
    return is_empty ? rollout->changes[0].name : NULL;
}

/* A request to stop or restart processes has an outcome for a kill. To a release, the end of the
 * old processes is incidental. */
static bool only_warns_of_kill(const Brood__Rollout *head)
{
    return head->kind == ROLLOUT_KIND(APPLY) || head->kind == ROLLOUT_KIND(ROLLBACK) ||
           head->kind == ROLLOUT_KIND(SECRETS);
}

static Brood__Verdict__Outcome outcome_of_stops(const Brood__Rollout *head)
{
    if (head->state_lost != NULL) return OUTCOME(STATE_LOST);
    return head->killed != NULL && !only_warns_of_kill(head) ? OUTCOME(KILLED) : OUTCOME(SUCCEEDED);
}

Brood__Verdict__Outcome rollout_outcome(const struct state *state, const struct rollout *rollout)
{
    const Brood__Rollout *head = rollout->head;
    if (head->state == ROLLOUT(RUNNING)) return OUTCOME(PENDING);
    if (head->state == ROLLOUT(ROLLED_BACK)) return OUTCOME(ROLLED_BACK);
    const struct rollout *rollback = rollout_rollback(state, rollout);
    if (rollback != NULL) return rollout_outcome(state, rollback);
    if (head->state == ROLLOUT(SUCCEEDED)) {
        if (head->state_lost == NULL && first_untried(state, rollout) != NULL)
            return OUTCOME(NOT_TRIED);
        return outcome_of_stops(head);
    }
    if (head->halt != HALT(NONE)) return OUTCOME(ROLLOUT_FAILED);
    if (head->state == ROLLOUT(PAUSED) && head->n_failing == 0)
        return head->awaits_promotion ? OUTCOME(AWAITS_PROMOTION) : OUTCOME(PENDING);
    if (head->superseded_by != NULL) return OUTCOME(SUPERSEDED);
    for (size_t i = 0; i < head->n_failing; i++)
        if (!head->failing[i]->unplaced) return OUTCOME(ROLLOUT_FAILED);
    return head->n_failing > 0 ? OUTCOME(UNPLACED) : OUTCOME(ROLLOUT_FAILED);
}

const char *rollout_status_text(const Brood__Rollout *head, Brood__Verdict__Outcome outcome)
{
    if (outcome == OUTCOME(SUPERSEDED)) return "superseded";
    if (outcome == OUTCOME(AWAITS_PROMOTION)) return "awaits promotion";
    if (outcome == OUTCOME(NOT_TRIED)) return "not tried";
    if (head->state == ROLLOUT(ROLLED_BACK)) return "rolled back";
    if (outcome == OUTCOME(PENDING) && head->superseded_by != NULL) return "rolling back";
    return json_enum_name(&brood__rollout__state__descriptor, (int)head->state);
}

/* Whether all steps in progress wait for a node. */
static bool only_lacks_nodes(const struct state *state, const struct rollout *rollout)
{
    if (rollout->by_state[STEP(WATCHING)] > 0) return false;
    EACH_STEP (step, rollout, STEPS_STARTING) {
        g_autofree char *name = step_subject(step);
        const struct child_record *child = state_child(state, name);
        if (child == NULL || !child_is_unplaced(child)) return false;
    }
    return rollout->by_state[STEP(STARTING)] > 0 || rollout->head->unplaced != NULL;
}

/* Whether the change's temporary key has failed without failing the release. */
static bool has_excused_trial(const struct change *change)
{
    g_autofree char *name = key_name(change->name, TEMPORARY_KEY);
    EACH_REPEATED (const Brood__FailingChild, failure, change->rollout->head, failed_keys)
        if (strcmp(failure->name, name) == 0) return true;
    return false;
}

/* For g_free. */
static char *explain_untried_keys(const struct state *state, const struct change *change)
{
    if (has_excused_trial(change))
        return g_strdup_printf(
            "%s was stored, but may not work: it has failed with the key '%s', "
            "which is not a real key with real parameters; try it with 'brood start "
            "%s/KEY'",
            change->name, TEMPORARY_KEY, change->name);
    const char *obstacle = temporary_key_obstacle(state, change);
    return g_strdup_printf("%s was stored, but has not run: none of its keys could be tried%s%s",
                           change->name, obstacle != NULL ? ", nor a temporary one, because " : "",
                           obstacle != NULL ? obstacle : "");
}

/* For g_free. */
static char *explain(const struct state *state, const struct rollout *rollout,
                     Brood__Verdict__Outcome outcome)
{
    const Brood__Rollout *head = rollout->head;
    if (outcome == OUTCOME(STATE_LOST))
        return g_strdup_printf("%s is complete, but the state of %s was lost", head->id,
                               head->state_lost);
    if (outcome == OUTCOME(KILLED))
        return g_strdup_printf("%s is complete, but %s did not stop in time and was killed",
                               head->id, head->killed);
    if (outcome == OUTCOME(NOT_TRIED)) {
        const char *name = first_untried(state, rollout);
        if (has_no_node(state, &(struct change){.name = (char *)name}))
            return g_strdup_printf("%s was stored, but has not run because no node matches it",
                                   name);
        const struct workload *service = state_service(state, name);
        if (service != NULL && service->wanted->count == COUNT_ON_DEMAND && !service->stopped)
            return explain_untried_keys(state, rollout_find_change(rollout, name));
        return g_strdup_printf("%s was updated, but the new release has not run because it is "
                               "stopped; run 'brood start %s'",
                               name, name);
    }
    GString *text = g_string_new(NULL);
    g_string_printf(text, "%s: %s%s%s", head->id, rollout_status_text(head, outcome),
                    head->reason[0] != '\0' ? ": " : "", head->reason);
    const struct rollout *rollback = rollout_rollback(state, rollout);
    if (rollback != NULL && outcome != OUTCOME(ROLLED_BACK) && rollback->head->reason[0] != '\0')
        g_string_append_printf(text, "; %s: %s", rollback->head->id, rollback->head->reason);
    return g_string_free(text, FALSE);
}

/* Notes what a successful apply has not verified, and evaluates its jobs if they are waited for. */
static void review_entries(struct evaluation *evaluation, const struct rollout *rollout)
{
    unsigned unchecked = 0, jobs = 0;
    EACH_IN (const struct change, change, rollout->changes, rollout->change_count) {
        if (change->to == NULL || change->to->spec->scheduled) continue;
        const struct workload *service = state_service(evaluation->state, change->name);
        g_autoptr(GPtrArray) children = workload_children(evaluation->state, change->name);
        for (guint k = 0; k < children->len; k++) {
            const struct child_record *child = children->pdata[k];
            if (!access_child(evaluation->expected->token, BROOD__RULE__RIGHT__READ, child, NULL))
                continue;
            bool is_job = spec_is_job(child->spec), runs = child->state == CHILD_STATE(RUNNING);
            bool is_whole = service != NULL && service->stopped;
            const char *name = is_whole ? service->name : child->name;
            jobs += runs && is_job;
            unchecked += runs && !is_job && !child->spec->has_readiness;
            if (is_job && evaluation->expected->goal == GOAL_COMPLETED &&
                !change_expects_idle(change, child))
                evaluate_child(evaluation, child, GOAL_COMPLETED);
            if (child->state == CHILD_STATE(STOPPED) && (k == 0 || !is_whole))
                evaluation_note(evaluation, "%s remains stopped; run 'brood start %s' to start it",
                                name, name);
            if (child->state == CHILD_STATE(COMPLETED) &&
                child->modify_index < evaluation->expected->since)
                evaluation_note(evaluation, "%s is unchanged, and was not run again", child->name);
        }
    }
    if (unchecked > 0)
        evaluation_note(
            evaluation,
            "children without a 'ready' or 'health' check (running, but readiness is unknown): %u",
            unchecked);
    if (jobs > 0)
        evaluation_note(evaluation,
                        "running jobs, which will not be restarted or moved: %u (--wait=completed "
                        "waits for them)",
                        jobs);
}

/* Whoever replaces a value that has leaked must learn that it is still in use. */
static void warn_of_kept_secrets(struct evaluation *evaluation, const struct rollout *rollback)
{
    const struct rollout *undone = state_rollout(evaluation->state, rollback->undoes);
    if (undone == NULL || !rollback->head->automatic) return;
    if (undone->head->kind != ROLLOUT_KIND(SECRETS) || !undone->changes[0].tries_secrets) return;
    g_autofree char *advice = advice_text(ADVICE_FORCE_SECRET, NULL, NULL);
    evaluation_warn(evaluation, "%s", advice);
}

/* Whether some of its sleeping keys may yet be put back, which the outcome has to count. */
static bool awaits_sleepers(const struct state *state, const struct rollout *rollout)
{
    EACH_IN (const struct change, change, rollout->changes, rollout->change_count)
        if (sleeper_trial_is_due(state, change->name)) return true;
    return false;
}

static void warn_of_downloads(struct evaluation *evaluation, const struct rollout *rollout)
{
    EACH_IN (const struct change, change, rollout->changes, rollout->change_count) {
        const Brood__DownloadProgress *progress = change->download;
        if (progress == NULL || progress->missed == 0) continue;
        evaluation_warn(evaluation,
                        "the files of %s are not installed on %u of %u nodes, where a start has "
                        "to fetch them first; %s",
                        change->name, progress->missed, progress->missed + progress->installed,
                        progress->problem);
    }
}

static bool has_passed_only_without_data(const struct change *change)
{
    if (change->canary_state.keys_passed != 1) return false;
    for (size_t i = 0; i < change->step_count; i++) {
        const struct step *step = change_step(change, i);
        if (step->state == STEP(DONE) && key_name_is_temporary(step->name)) return true;
    }
    return false;
}

static void warn_of_trials(struct evaluation *evaluation, const struct rollout *rollout)
{
    EACH_IN (const struct change, change, rollout->changes, rollout->change_count) {
        if (!has_passed_only_without_data(change)) continue;
        struct key_totals keys = state_key_totals(evaluation->state, change->name);
        if (keys.asleep > 0 || (keys.awake > 0 && change->from != NULL))
            evaluation_warn(evaluation,
                            "%s was tried only on a key without data, so it may fail on the data "
                            "of its real keys; try one with 'brood start %s/KEY'",
                            change->name, change->name);
    }
}

static void warn_of_data(struct evaluation *evaluation, const struct rollout *rollout)
{
    g_autoptr(GPtrArray) all = rollout_release_data(evaluation->state, rollout, NULL);
    EACH_POINTER (const Brood__ReleaseData, data, all)
        EACH_REPEATED (const char, message, data, messages)
            evaluation_warn(evaluation, "%s", message);
}

void evaluate_rollout(struct evaluation *evaluation)
{
    const struct state *state = evaluation->state;
    const struct expectation *expected = evaluation->expected;
    Brood__Verdict *verdict = evaluation->verdict;
    const struct rollout *rollout = state_rollout(state, expected->rollout);
    if (rollout == NULL) {
        evaluation_find(evaluation, OUTCOME(NOT_FOUND), 0, "the rollout is no longer kept");
        return;
    }
    const Brood__Rollout *head = rollout->head;
    const struct rollout *last = rollout_rollback(state, rollout) ?: rollout;
    Brood__Verdict__Outcome outcome = rollout_outcome(state, rollout);
    if (outcome == OUTCOME(ROLLED_BACK) && expected->goal == GOAL_ROLLED_BACK)
        outcome = outcome_of_stops(last->head);
    if (!rollout_is_active(last) && awaits_sleepers(state, last)) {
        evaluation_find(evaluation, OUTCOME(PENDING), 0,
                        "the data of sleeping keys is being settled");
        verdict->bounded = true;
        return;
    }
    /* A repeated apply has stopped nothing. */
    bool is_repeated = head->kind != ROLLOUT_KIND(RESTART) && head->modify_index < expected->since;
    if (outcome_is_reached(outcome) && is_repeated)
        outcome = first_untried(state, rollout) != NULL ? OUTCOME(NOT_TRIED) : OUTCOME(SUCCEEDED);
    /* A request to one service can join a rollout that also changes others. */
    bool is_visible =
        access_rollout(state, expected->token, BROOD__RULE__RIGHT__READ, expected->rollout, NULL);
    g_autofree char *detail =
        is_visible ? explain(state, rollout, outcome) : g_strconcat("see rollout ", head->id, NULL);
    evaluation_find(evaluation, outcome, 0, "%s", detail);
    const char *state_lost = head->state_lost ?: last->head->state_lost;
    if (is_visible && state_lost != NULL && !outcome_is_reached(outcome) &&
        outcome != OUTCOME(PENDING))
        evaluation_note(evaluation, "the state of %s was lost", state_lost);
    if (outcome == OUTCOME(NOT_TRIED)) evaluation_warn(evaluation, "%s", detail);
    if (outcome != OUTCOME(PENDING)) warn_of_kept_secrets(evaluation, last);
    if (is_visible && outcome != OUTCOME(PENDING) && !is_repeated)
        warn_of_data(evaluation, rollout);
    if (is_visible && outcome_is_reached(outcome) && !is_repeated) {
        warn_of_downloads(evaluation, rollout);
        warn_of_trials(evaluation, rollout);
    }
    if (is_visible && head->killed != NULL && only_warns_of_kill(head) && !is_repeated)
        evaluation_warn(evaluation, "%s did not stop in time and was killed", head->killed);
    if (is_visible && head->stop_failure != NULL && !is_repeated)
        evaluation_warn(evaluation, "%s", head->stop_failure);
    for (size_t i = 0; is_visible && outcome_is_reached(outcome) && i < last->head->n_failed_keys;
         i++)
        evaluation_warn(evaluation, "%s has failed, which did not stop the rollout: %s",
                        last->head->failed_keys[i]->name, last->head->failed_keys[i]->reason);
    verdict->bounded = last->head->state == ROLLOUT(RUNNING); /* by its deadline_ms */
    if (outcome == OUTCOME(PENDING) && only_lacks_nodes(state, last))
        verdict->on_timeout = OUTCOME(UNPLACED);
    if (!outcome_is_reached(outcome) || head->kind != ROLLOUT_KIND(APPLY)) return;
    review_entries(evaluation, rollout);
    if (verdict->outcome == OUTCOME(FAILED) || verdict->outcome == OUTCOME(CONFLICT))
        verdict->outcome = OUTCOME(ROLLOUT_FAILED); /* a job is part of its release */
}
