#include "tests/simulation/canary_checks.h"
#include "raft_fsm/store/era.h"
#include "raft_fsm/store/rollouts.h"
#include "raft_fsm/store/step_index.h"
#include "raft_fsm/store/worker_health.h"
#include "tests/simulation/checks.h"
#include "tests/simulation/coverage.h"
#include "tests/simulation/rollout_checks.h"
#include "tests/simulation/world.h"

/* What one rollout has done to one service. */
struct account {
    GHashTable *touched; /* the names that it has given the new release */
    GHashTable *nodes;   /* where that release was assigned after the previous entry */
    unsigned first_turn; /* how many of them it began with, or had at its first replacement */
    unsigned losses;
    bool replaces, has_replaced, needs_promotion, has_passed, is_halted;
};

static GHashTable *accounts; /* "index/rollout/service" → struct account */

static void account_free(void *data)
{
    struct account *account = data;
    g_hash_table_unref(account->touched);
    g_hash_table_unref(account->nodes);
    g_free(account);
}

void canary_checks_open(void)
{
    accounts = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, account_free);
}

void canary_checks_close(void)
{
    g_hash_table_unref(accounts);
}

static struct account *account_of(const struct change *change)
{
    /* The numbers in the ids of rollouts may start again, so the id alone is not unique. */
    const Brood__Rollout *head = change->rollout->head;
    g_autofree char *key =
        g_strdup_printf("%" G_GUINT64_FORMAT "/%s/%s", head->create_index, head->id, change->name);
    struct account *account = g_hash_table_lookup(accounts, key);
    if (account != NULL) return account;
    account = g_new0(struct account, 1);
    account->touched = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    account->nodes = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    g_hash_table_insert(accounts, g_steal_pointer(&key), account);
    return account;
}

static void check_losses(const struct state *state, const struct change *change,
                         struct account *account)
{
    const Brood__Rollout *head = change->rollout->head;
    account->is_halted = account->is_halted && head->state == ROLLOUT(PAUSED);
    for (struct node_cursor at = {0}; state_next_node(state, &at);) {
        if (at.node->state != BROOD__NODE_STATE__NODE_LOST || at.node->leaving ||
            !g_hash_table_contains(account->nodes, at.node->name) || ++account->losses < 2)
            continue;
        if (head->state != ROLLOUT(PAUSED))
            world_fail("%s continues after %u nodes were lost under it", head->id, account->losses);
        coverage_count(COVERED_HALTED);
        account->is_halted = true;
    }
    g_hash_table_remove_all(account->nodes);
    for (size_t i = 0; i < change->step_count; i++) {
        const struct child_record *child =
            state_child(state, change->rollout->steps[change->first_step + i].name);
        if (child == NULL || child->node == NULL ||
            child->assigned_generation != child->generation ||
            release_of(child->spec) != release_of(revision_spec(change->to)))
            continue;
        /* A held child stays on its lost node, which must count only once. */
        if (state_node(state, child->node)->state != BROOD__NODE_STATE__NODE_LOST)
            g_hash_table_add(account->nodes, g_strdup(child->node));
        if (account->is_halted && child->epoch == state_index(state) &&
            child->rare->pinned_node == NULL && g_strcmp0(child->previous_node, child->node) != 0)
            world_fail("%s is halted, and %s moves on to %s", head->id, child->name, child->node);
    }
}

/* Whether the key has failed or was deleted. Its step may have been dropped in the same entry. */
static gboolean has_given_way(void *name, void *value, void *state)
{
    (void)value;
    const struct key_record *key = state_sleeper(state, name);
    if (key != NULL) return key_failure(key) != NULL;
    const struct child_record *worker = state_child(state, name);
    return worker == NULL || worker->removing;
}

static gboolean is_scaled_away(void *name, void *value, void *data)
{
    (void)value;
    const struct change *change = data;
    return change->to->count > 0 && replica_index(change->name, name) >= change->to->count;
}

static void check_steps(const struct state *state, const struct change *change,
                        struct account *account)
{
    const Brood__Rollout *head = change->rollout->head;
    bool is_new = head->create_index == state_index(state);
    unsigned updates = 0, adopted = 0;
    if (revision_count(change->to) == COUNT_ON_DEMAND)
        g_hash_table_foreach_remove(account->touched, has_given_way, (void *)state);
    g_hash_table_foreach_remove(account->touched, is_scaled_away, (void *)change);
    if (g_hash_table_size(account->touched) == 0) {
        account->first_turn = 0;
        account->has_replaced = false;
    }
    bool had_replaced = account->has_replaced;
    for (size_t i = 0; i < change->step_count; i++) {
        const struct step *step = &change->rollout->steps[change->first_step + i];
        if (step->action == STEP_ACTION(DELETE)) continue;
        account->has_passed |= step->state == STEP(DONE);
        updates += step->action == STEP_ACTION(UPDATE);
        /* After a recovery, a replica may already run this release, and then needs no canary. */
        const struct child_record *child = state_child(state, step->name);
        adopted += step->action == STEP_ACTION(UPDATE) && child != NULL &&
                   state_index_is_lost(state, child->epoch);
        if (step->action != STEP_ACTION(NONE) && step->state == STEP(STARTING))
            g_hash_table_add(account->touched, g_strdup(step->name));
        account->has_replaced |= step_uses_slot(step) && step->state == STEP(STARTING);
        /* A worker that cannot evaluate the release gives its place as a canary to another. So has
         * one whose excuse is withdrawn in the same entry. */
        bool has_failed =
            revision_count(change->to) == COUNT_ON_DEMAND && step->state == STEP(FAILED);
        if (step->excused || has_failed) g_hash_table_remove(account->touched, step->name);
    }
    /* A rollout continues the trial of the one that it supersedes, whose policy may differ. */
    unsigned limit = change->update->canary;
    account->replaces |= is_new && limit > 0 && updates > 0 && head->supersedes == NULL;
    account->needs_promotion |= is_new && account->replaces && updates - adopted > limit;
    unsigned touched = g_hash_table_size(account->touched);
    /* Members that are down before the release has replaced any all become canaries. */
    if (account->first_turn == 0 || account->has_replaced != had_replaced)
        account->first_turn = touched;
    if (change->to->spec->bound) limit = MAX(limit, account->first_turn);
    if (account->replaces && !head->promoted && touched > limit)
        world_fail("%s has reached %u replicas of %s without a promotion", head->id, touched,
                   change->name);
    if (head->state != ROLLOUT(SUCCEEDED)) return;
    if (account->needs_promotion && !head->promoted)
        world_fail("%s has succeeded without a promotion", head->id);
    if (change->canary_state.lacks_proof) return; /* its outcome is not_tried */
    if (touched > 0 && !account->has_passed && head->supersedes == NULL)
        world_fail("%s has succeeded, and no replica of %s has passed", head->id, change->name);
}

static void check_rollout(const struct rollout *rollout, void *state)
{
    const Brood__Rollout *head = rollout->head;
    if (head->modify_index != state_index(state) || head->kind != ROLLOUT_KIND(APPLY) ||
        !(rollout_is_active(rollout) || head->state == ROLLOUT(SUCCEEDED)))
        return;
    for (size_t i = 0; i < rollout->change_count; i++) {
        const struct change *change = &rollout->changes[i];
        if (change->to == NULL || change->to->spec->service == NULL ||
            (change->from != NULL &&
             release_of(revision_spec(change->from)) == release_of(revision_spec(change->to))))
            continue;
        check_losses(state, change, account_of(change));
        check_steps(state, change, account_of(change));
    }
}

/* A resumed rollout may pause again at once, for another reason. */
static void record_resume(const struct rollout *rollout)
{
    for (size_t i = 0; rollout != NULL && i < rollout->change_count; i++)
        account_of(&rollout->changes[i])->is_halted = false;
}

void canary_checks_applied(const struct state *state, const Brood__Command *command)
{
    /* A recovered cluster does not know what has happened since its copy was made. */
    if (checks_precedes_era(state) || command->kind_case == BROOD__COMMAND__KIND_BEGIN_ERA)
        g_hash_table_remove_all(accounts);
    if (command->kind_case == BROOD__COMMAND__KIND_ROLLOUT_REQUEST &&
        command->rollout_request->kind == BROOD__ROLLOUT_REQUEST__KIND__RESUME)
        record_resume(state_rollout(state, command->rollout_request->rollout));
    EACH_ROLLOUT (rollout, state, UINT64_MAX)
        check_rollout(rollout, (void *)state);
}
