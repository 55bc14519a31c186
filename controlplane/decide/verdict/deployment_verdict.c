/* deployment_verdict.c — the verdict on a deployment. */
#include "controlplane/decide/verdict/judges.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "raft_fsm/store/access.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/step_index.h"
#include "raft_fsm/store/worker_health.h"
#include "raft_fsm/store/workload.h"

/* Whether more than `meta` has changed since a revision that ran well, or since the first one. That
 * is exempt, because only its own manifest can have created it stopped. */
static bool needs_trial(const struct generation *newest)
{
    g_autoptr(GArray) history = history_list(newest);
    message_autofree Brood__ChildSpec *wanted = spec_unpack(newest->spec);
    EACH_ELEMENT (const struct generation, earlier, history) {
        message_autofree Brood__ChildSpec *known = spec_unpack(earlier->spec);
        Brood__ChildSpec relabelled = *known;
        MESSAGE_BORROW(&relabelled, meta, wanted);
        if (!message_equal(&relabelled.base, &wanted->base)) break;
        if (earlier->number == 1 || earlier->lineage.ran_well) return false;
    }
    return true;
}

/* A stopped workload accepts a new revision without running it, so that revision may be broken. */
static bool is_untried(const struct state *state, const struct change *change)
{
    if (change->count == COUNT_ON_DEMAND) return false; /* see lacks_proof */
    struct workload workload;
    if (change->target == NULL || change->target->scheduled ||
        !state_workload(state, change->name, &workload) || workload.newest.lineage.ran_well ||
        !spec_is_same_release(workload.newest.spec, change->target))
        return false;
    g_autoptr(GPtrArray) children = workload_children(state, change->name);
    EACH_POINTER (const struct child_record, child, children) {
        if (child->has_run || child->desired == BROOD__DESIRED__DESIRED_RUNNING) return false;
    }
    return children->len > 0 && workload.newest.number > 1 && needs_trial(&workload.newest);
}

/* Whether it is a per-node service whose revision has never had a node. */
static bool has_no_node(const struct state *state, const struct change *change)
{
    const struct service_record *service = state_service(state, change->name);
    return service != NULL && service->count == COUNT_PER_NODE && !service->lineage.ran_well &&
           change->step_count == 0 && state_service_counts(state, service).replicas == 0;
}

/* The name of the first untried workload, or NULL. A service without nodes counts only if the
 * release has nothing else, because it may be meant for nodes that join later. */
static const char *first_untried(const struct state *state, const struct deployment *deployment)
{
    EACH_IN (const struct change, change, deployment->changes, deployment->change_count)
        if (change->trial.lacks_proof) return change->name;
    if (deployment->head->kind != DEPLOYMENT_KIND(APPLY)) return NULL;
    bool is_empty = deployment->change_count > 0;
    for (size_t i = 0; i < deployment->change_count; i++) {
        if (is_untried(state, &deployment->changes[i])) return deployment->changes[i].name;
        is_empty = is_empty && has_no_node(state, &deployment->changes[i]);
    }
    return is_empty ? deployment->changes[0].name : NULL;
}

static Brood__Verdict__Outcome outcome_of_stops(const Brood__Deployment *head)
{
    if (head->state_lost != NULL) return OUTCOME(STATE_LOST);
    return head->killed != NULL ? OUTCOME(KILLED) : OUTCOME(SUCCEEDED);
}

Brood__Verdict__Outcome deployment_outcome(const struct state *state,
                                           const struct deployment *deployment)
{
    const Brood__Deployment *head = deployment->head;
    if (head->state == DEPLOYMENT(RUNNING)) return OUTCOME(PENDING);
    if (head->state == DEPLOYMENT(ROLLED_BACK)) return OUTCOME(ROLLED_BACK);
    if (head->state == DEPLOYMENT(SUCCEEDED)) {
        if (first_untried(state, deployment) != NULL) return OUTCOME(NOT_TRIED);
        return outcome_of_stops(head);
    }
    if (head->halt != HALT(NONE)) return OUTCOME(ROLLOUT_FAILED);
    if (head->state == DEPLOYMENT(PAUSED) && head->n_failing == 0)
        return head->awaits_promotion ? OUTCOME(AWAITS_PROMOTION) : OUTCOME(PENDING);
    if (head->superseded_by != NULL) return OUTCOME(SUPERSEDED);
    for (size_t i = 0; i < head->n_failing; i++)
        if (!head->failing[i]->unplaced) return OUTCOME(ROLLOUT_FAILED);
    return head->n_failing > 0 ? OUTCOME(UNPLACED) : OUTCOME(ROLLOUT_FAILED);
}

const char *deployment_status_text(const Brood__Deployment *head, Brood__Verdict__Outcome outcome)
{
    if (outcome == OUTCOME(SUPERSEDED)) return "superseded";
    if (outcome == OUTCOME(AWAITS_PROMOTION)) return "awaits promotion";
    if (outcome == OUTCOME(NOT_TRIED)) return "not tried";
    if (head->state == DEPLOYMENT(ROLLED_BACK)) return "rolled back";
    if (head->state == DEPLOYMENT(RUNNING) && head->rolling_back) return "rolling back";
    return json_enum_name(&brood__deployment__state__descriptor, (int)head->state);
}

/* Whether all steps in progress wait for a node. */
static bool only_lacks_nodes(const struct state *state, const struct deployment *deployment)
{
    if (deployment->by_state[STEP(WATCHING)] > 0) return false;
    EACH_STEP (step, deployment, STEPS_STARTING) {
        g_autofree char *name = step_subject(step);
        const struct child_record *child = state_child(state, name);
        if (child == NULL || !child_is_unplaced(child)) return false;
    }
    return deployment->by_state[STEP(STARTING)] > 0 || deployment->head->unplaced != NULL;
}

/* For g_free. */
static char *explain(const struct state *state, const struct deployment *deployment,
                     Brood__Verdict__Outcome outcome)
{
    const Brood__Deployment *head = deployment->head;
    if (outcome == OUTCOME(STATE_LOST))
        return g_strdup_printf("%s is complete, but the state of %s was lost", head->id,
                               head->state_lost);
    if (outcome == OUTCOME(KILLED))
        return g_strdup_printf("%s is complete, but %s did not stop in time and was killed",
                               head->id, head->killed);
    if (outcome == OUTCOME(NOT_TRIED)) {
        const char *name = first_untried(state, deployment);
        if (has_no_node(state, &(struct change){.name = (char *)name}))
            return g_strdup_printf("%s was stored, but has not run because no node matches it",
                                   name);
        const struct service_record *service = state_service(state, name);
        if (service != NULL && service->count == COUNT_ON_DEMAND && !service->stopped)
            return g_strdup_printf("%s was updated, but the new revision is unverified because its "
                                   "workers were already failing or cannot reach their data",
                                   name);
        return g_strdup_printf("%s was updated, but the new revision has not run because it is "
                               "stopped; run 'brood start %s'",
                               name, name);
    }
    return g_strdup_printf("%s: %s%s%s", head->id, deployment_status_text(head, outcome),
                           head->reason[0] != '\0' ? ": " : "", head->reason);
}

/* Notes what a successful apply has not verified, and judges its jobs if they are waited for. */
static void review_entries(struct judgement *judgement, const struct deployment *deployment)
{
    unsigned unchecked = 0, jobs = 0;
    EACH_IN (const struct change, change, deployment->changes, deployment->change_count) {
        if (change->target == NULL || change->target->scheduled) continue;
        const struct service_record *service = state_service(judgement->state, change->name);
        g_autoptr(GPtrArray) children = workload_children(judgement->state, change->name);
        if (change->count == COUNT_ON_DEMAND && service != NULL && !service->lineage.ran_well &&
            !service_has_working_key(judgement->state, change->name, 0) &&
            access_service(judgement->expected->token, BROOD__RULE__RIGHT__READ, service, NULL))
            judgement_note(judgement, "%s has no working key; the next request tries this revision",
                           change->name);
        for (guint k = 0; k < children->len; k++) {
            const struct child_record *child = children->pdata[k];
            if (!access_child(judgement->expected->token, BROOD__RULE__RIGHT__READ, child, NULL))
                continue;
            bool is_job = spec_is_job(child->spec), runs = child->state == CHILD_STATE(RUNNING);
            bool is_whole = service != NULL && service->stopped;
            const char *name = is_whole ? service->name : child->name;
            jobs += runs && is_job;
            unchecked += runs && !is_job && !child->spec->has_readiness;
            if (is_job && judgement->expected->goal == GOAL_COMPLETED &&
                !change_expects_idle(change, child))
                judge_child(judgement, child, GOAL_COMPLETED);
            if (child->state == CHILD_STATE(STOPPED) && (k == 0 || !is_whole))
                judgement_note(judgement, "%s remains stopped; run 'brood start %s' to start it",
                               name, name);
            if (child->state == CHILD_STATE(COMPLETED) &&
                child->modify_index < judgement->expected->since)
                judgement_note(judgement, "%s is unchanged, and was not run again", child->name);
        }
    }
    if (unchecked > 0)
        judgement_note(
            judgement,
            "children without a 'ready' or 'health' check (running, but readiness is unknown): %u",
            unchecked);
    if (jobs > 0)
        judgement_note(judgement,
                       "running jobs, which will not be restarted or moved: %u (--wait=completed "
                       "waits for them)",
                       jobs);
}

void judge_deployment(struct judgement *judgement)
{
    const struct state *state = judgement->state;
    const struct expectation *expected = judgement->expected;
    Brood__Verdict *verdict = judgement->verdict;
    const struct deployment *deployment = state_deployment(state, expected->deployment);
    if (deployment == NULL) {
        judgement_find(judgement, OUTCOME(NOT_FOUND), 0,
                       "deployment 'd-%" G_GUINT64_FORMAT "' not found", expected->deployment);
        return;
    }
    const Brood__Deployment *head = deployment->head;
    Brood__Verdict__Outcome outcome = deployment_outcome(state, deployment);
    if (outcome == OUTCOME(ROLLED_BACK) && expected->goal == GOAL_ROLLED_BACK)
        outcome = outcome_of_stops(head);
    /* A repeated apply has stopped nothing. */
    bool is_repeated =
        head->kind != DEPLOYMENT_KIND(RESTART) && head->modify_index < expected->since;
    if (outcome_is_reached(outcome) && is_repeated) outcome = OUTCOME(SUCCEEDED);
    /* A request to one service can join a deployment that also changes others. */
    bool is_visible = access_deployment(state, expected->token, BROOD__RULE__RIGHT__READ,
                                        expected->deployment, NULL);
    g_autofree char *detail = is_visible ? explain(state, deployment, outcome)
                                         : g_strconcat("see deployment ", head->id, NULL);
    judgement_find(judgement, outcome, 0, "%s", detail);
    if (is_visible && head->state_lost != NULL && !outcome_is_reached(outcome) &&
        outcome != OUTCOME(PENDING))
        judgement_note(judgement, "the state of %s was lost", head->state_lost);
    if (is_visible && head->stop_failure != NULL && !is_repeated)
        judgement_warn(judgement, "%s", head->stop_failure);
    verdict->bounded = head->state == DEPLOYMENT(RUNNING); /* by its deadline_ms */
    if (outcome == OUTCOME(PENDING) && only_lacks_nodes(state, deployment))
        verdict->on_timeout = OUTCOME(UNPLACED);
    if (!outcome_is_reached(outcome) || head->kind != DEPLOYMENT_KIND(APPLY) || head->rolling_back)
        return;
    review_entries(judgement, deployment);
    if (verdict->outcome == OUTCOME(FAILED) || verdict->outcome == OUTCOME(CONFLICT))
        verdict->outcome = OUTCOME(ROLLOUT_FAILED); /* a job is part of its release */
}
