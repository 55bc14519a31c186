/* machine_verdict.c — the verdict on removing a machine. */
#include "controlplane/decide/token_review.h"
#include "controlplane/decide/verdict/evaluation.h"
#include "lib/model/advice.h"
#include "raft_fsm/store/data_claims.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/drift.h"
#include "raft_fsm/store/key_rotation.h"
#include "raft_fsm/store/machines.h"
#include "raft_fsm/store/sealed_secrets.h"

static void evaluate_lease(struct evaluation *evaluation, const struct node_record *node)
{
    if (node_is_gone(node))
        evaluation_find(evaluation, OUTCOME(BLOCKED), OUTCOME_GRACE_MS,
                        "%s is locked out, but may still run children; if it is off, run 'brood "
                        "machine rm %s --dead'",
                        node->name, node->name);
    else if (node->state == BROOD__NODE_STATE__NODE_READY)
        evaluation_find(evaluation, OUTCOME(PENDING), 0,
                        "%s still holds its lease; in a cluster without TLS, stop its agent",
                        node->name);
    else
        evaluation_find(evaluation, OUTCOME(PENDING), 0,
                        "the lease of %s is not known to have expired; if the machine is off, run "
                        "'brood machine rm %s --dead'",
                        node->name, node->name);
}

/* A save may have failed after the removal began. Returns whether that holds it up. */
static bool evaluate_only_copies(struct evaluation *evaluation, const struct node_record *node)
{
    const struct state *state = evaluation->state;
    if (state_machine_abandons_data(state, node->name)) return false;
    if (state_node_child_count(state, node->name) > 0) return false;
    g_autofree char *data = claims_describe_node(state, node->name);
    if (data == NULL) return false;
    evaluation_find(evaluation, OUTCOME(BLOCKED), OUTCOME_GRACE_MS,
                    "%s; to give that up, run 'brood machine rm %s --abandon-data'", data,
                    node->name);
    return true;
}

/* What the operator still has to do. */
static void record_remaining_work(struct evaluation *evaluation)
{
    const struct state *state = evaluation->state;
    g_autofree char *data = claims_describe_node(state, evaluation->expected->name);
    if (data != NULL) evaluation_note(evaluation, "%s", data);
    const Brood__KeyRotation *rotation = state_key_rotation(state);
    bool has_new_keys = rotation != NULL && rotation->index >= evaluation->expected->since;
    if (has_new_keys && state_settings(state).servers->recovery_public_key == NULL)
        evaluation_note(
            evaluation,
            "Later backups need the new secrets key, because the cluster has no recovery key. To "
            "create one, run 'brood cluster set --recovery-key FILE'.");
    if (has_new_keys && state_authority(state) != NULL)
        evaluation_note(evaluation, "The cluster has a new CA. Renew the copies of its file that "
                                    "applications use, and the certificate for scraping metrics.");
    if (state_authority(state) == NULL)
        evaluation_note(evaluation, "If the machine has a server certificate from your own CA, "
                                    "replace that CA and the keys that the servers share.");
    g_autoptr(GPtrArray) tokens = tokens_valid(state, state_date_of(state, evaluation->steady_ms));
    EACH_POINTER (const Brood__Token, token, tokens) {
        if (token->kind == BROOD__TOKEN__KIND__USER) continue;
        evaluation_note(evaluation, "A machine that knows a valid join token can join again. See "
                                    "'brood token ls', and revoke those with 'brood token rm'.");
        break;
    }
}

/* A machine with bound data is removed only once the operator has abandoned that data. The children
 * that wait for it are then the expected result, and not a failure of the removal. */
static void evaluate_stranded(struct evaluation *evaluation)
{
    const char *name = evaluation->expected->name;
    EACH_CHILD (child, walk_unconverged(evaluation->state, NULL)) {
        if (child->node == NULL && child_wants_to_run(child) &&
            g_strcmp0(child_bound_node(child), name) == 0)
            evaluation_warn(evaluation,
                            "%s cannot start, because its data was on %s; to start it without that "
                            "data, run 'brood child move %s --rebind'",
                            child->name, name, advice_word(child->name).text);
    }
    evaluate_stranded_keys(evaluation, "was removed", 0);
}

void evaluate_machine_removed(struct evaluation *evaluation)
{
    const struct state *state = evaluation->state;
    const char *name = evaluation->expected->name;
    Brood__MachineRecord__Removal removal = state_machine_removal(state, name);
    const Brood__ServerRecord *server = state_machine_server(state, name);
    const struct node_record *node = state_node(state, name);
    g_autofree char *awaited = key_rotation_describe(state);
    if (!state_has_machine(state, name)) {
        evaluate_stranded(evaluation);
        record_remaining_work(evaluation);
    } else if (removal == REMOVAL(NONE) || (server != NULL && !server->leaving)) {
        evaluation_find(evaluation, OUTCOME(SUPERSEDED), 0,
                        "%s is not being removed: it was uncordoned, or has joined again", name);
    } else if (server != NULL) {
        evaluation_find(evaluation, OUTCOME(PENDING), 0, "the server of %s is being removed", name);
    } else if (node == NULL) {
        evaluation_find(evaluation, OUTCOME(PENDING), 0,
                        "the replacement of the keys is waiting for %s",
                        awaited != NULL ? awaited : "the leader");
    } else if (evaluate_only_copies(evaluation, node)) {
        return;
    } else if (removal == REMOVAL(REVOKED) || node->state != BROOD__NODE_STATE__NODE_READY) {
        evaluate_lease(evaluation, node);
    } else {
        if (state_node_child_count(state, name) > 0) evaluate_drain(evaluation);
        if (outcome_is_reached(evaluation->verdict->outcome))
            evaluation_find(evaluation, OUTCOME(PENDING), 0, "%s is being drained", name);
    }
}
