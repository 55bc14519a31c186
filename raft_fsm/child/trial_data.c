#include "raft_fsm/child/trial_data.h"
#include "lib/base/message.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/child/history.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/store/child_files.h"
#include "raft_fsm/store/data_locations.h"
#include "raft_fsm/store/keys_internal.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/secret_store.h"
#include "raft_fsm/store/worker_health.h"

/* Whether the trial, which may be NULL, was of values of secrets that have been discarded. */
static bool has_lost_secrets(const struct state *state, const Brood__Trial *trial)
{
    const struct rollout *rollout =
        trial != NULL ? state_rollout(state, trial->secrets_rollout) : NULL;
    return rollout != NULL && !rollout_is_active(rollout) &&
           rollout->head->state != ROLLOUT(SUCCEEDED);
}

/* Whether a release or a rollback of the child's workload has yet to decide about this spec. */
static bool is_undecided(const struct state *state, const struct child_record *child, uint32_t spec)
{
    const struct change *change = state_change(state, child->spec->service ?: child->name);
    if (change == NULL) return false;
    if (change->from == NULL) /* a new child may have got the data of a removed one */
        return child->rare->trial != NULL ||
               (!child->has_run &&
                (child->stored != NULL || saved_files_has_versions(child->files)));
    if (change->tries_secrets || has_lost_secrets(state, child->rare->trial)) return true;
    bool cuts_short =
        rollout_is_rollback(change->rollout) && change->rollout->head->supersedes != NULL;
    return cuts_short || spec_fingerprint(change->from->spec) != spec;
}

bool trial_is_reversible(const struct key_record *key, const struct spec *from,
                         const struct spec *to)
{
    if (key->data != NULL && (from->bound || from->has_shared || to->bound || to->has_shared))
        return false;
    if (!to->saved) return !from->saved || key->epoch == 0;
    return !key_has_unsaved_files(key) && !saved_files_newest(key->files).lost;
}

void trial_begin(const struct state *state, struct child_record *next)
{
    Brood__ChildRare *rare = next->rare;
    if (rare->trial != NULL || !(next->spec->channel || next->spec->saved)) return;
    uint32_t spec = spec_fingerprint(next->spec);
    /* Most keys first meet a spec long after its release has ended. */
    bool is_new_to_key = rare->worked_spec != 0 && rare->worked_spec != spec;
    if (spec_is_job(next->spec) || !(is_new_to_key || is_undecided(state, next, spec))) return;
    rare->trial = message_new(&brood__trial__descriptor);
    rare->trial->index = state->index;
    rare->trial->spec = spec;
    rare->trial->is_unrequested = rare->woken_for_trial;
    message_autofree Brood__ChildSpec *unpacked = spec_unpack(next->spec);
    rare->trial->has_ports = unpacked->n_ports > 0;
    bool has_own_work = !unpacked->channel && !(next->is_worker && rare->trial->has_ports);
    rare->trial->is_reachable = has_own_work || spec_has_fixed_port(unpacked);
    uint64_t rollout = child_secrets_rollout(state, next);
    if (rollout != 0 && secrets_pending(state, rollout) != 0)
        MESSAGE_SET(rare->trial, secrets_rollout, rollout);
    Brood__StoredState stored = stored_state_message(next->stored);
    if (next->stored != NULL) rare->trial->stored = message_copy(&stored.base);
    if (!child_has_unsaved_files(next))
        rare->trial->version = saved_files_current(next->files).number;
}

void trial_keep(struct child_record *next)
{
    g_clear_pointer(&next->rare->trial, message_free);
}

bool trial_hides_ports(const struct child_record *child)
{
    return child->is_worker && child->rare->trial != NULL && child->rare->trial->has_ports;
}

void trial_apply_end(struct child_record *next, const Brood__ChildStatus *status)
{
    const Brood__Trial *trial = next->rare->trial;
    if (trial == NULL || trial->is_unrequested || !trial->is_reachable) return;
    if (status == NULL || (status->may_have_served && !child_has_never_run(next, status)))
        trial_keep(next);
}

static void discard(struct state *state, struct child_record *next)
{
    const Brood__StoredState *stored = next->rare->trial->stored;
    const struct version version = saved_files_find(next->files, next->rare->trial->version);
    if (version.number != 0 && !version.lost)
        child_restore(state, next, &version, state->index, true, &(struct fault){0});
    child_set_stored(next, stored != NULL ? stored_state_apply(NULL, stored) : NULL);
    trial_keep(next);
}

static void decide(struct state *state, const struct child_record *old, struct child_record *next)
{
    Brood__Trial *trial = next->rare->trial;
    uint64_t now_ms = state->steady_ms;
    bool has_worked = worker_is_sound(old, now_ms) &&
                      (next->want_down || worker_has_served_for(old, WORKER_SETTLE_MS, now_ms));
    bool is_decided = !is_undecided(state, next, trial->spec);
    bool needs_ports =
        trial->has_ports && !trial->is_unrequested && next->state == BROOD__CHILD_STATE__RUNNING;
    /* The history that a recovery has lost may have had callers. */
    if (trial->index < state->era.index || (is_decided && has_worked) || needs_ports) {
        trial_keep(next);
    } else if (next->node != NULL) { /* the process may outlast a change of its spec */
        if (next->assigned_generation == next->generation)
            trial->spec = spec_fingerprint(next->spec);
    } else if (trial->spec != spec_fingerprint(next->spec) || has_lost_secrets(state, trial) ||
               worker_is_failing(next, now_ms)) {
        discard(state, next);
    } else if (is_decided) {
        trial_keep(next);
    }
}

bool trial_review(struct state *state, const struct child_record *old, struct child_record *next)
{
    if (next->rare->trial != NULL) decide(state, old ?: next, next);
    bool has_ended = old != NULL && old->rare->trial != NULL && next->rare->trial == NULL;
    if (!has_ended || next->node == NULL) return false;
    next->wanted_index = state->index;
    return true;
}

void trials_review(struct state *state, const struct rollout *rollout)
{
    bool is_final = rollout->successor == 0;
    EACH_IN (const struct change, change, rollout->changes, rollout->change_count) {
        if (change->to == NULL || (change->unchanged && !rollout_is_rollback(rollout))) continue;
        g_autoptr(GPtrArray) names = g_ptr_array_new_with_free_func(g_free);
        g_autoptr(GPtrArray) children = workload_children(state, change->name);
        /* A successor may not touch a child that differs only in secrets, and could start next. */
        EACH_POINTER (const struct child_record, child, children)
            if (is_final ? child->rare->trial != NULL
                         : child->node == NULL && has_lost_secrets(state, child->rare->trial))
                g_ptr_array_add(names, g_strdup(child->name));
        if (is_final)
            EACH_KEY (key, walk_last_keys(state, change->name, KEYS_ON_TRIAL))
                g_ptr_array_add(names, g_strdup(key->name));
        EACH_POINTER (const char, name, names) {
            const struct child_record *child = sleeper_load(state, name);
            if (child != NULL) child_store(state, child_copy(child), NULL);
        }
    }
}
