#include "raft_fsm/child/trial_data.h"
#include "lib/base/message.h"
#include "lib/model/spec/expose.h"
#include "lib/model/spec/isolation.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/child/history.h"
#include "raft_fsm/child/lifecycle.h"
#include "raft_fsm/store/applications_internal.h"
#include "raft_fsm/store/keys_internal.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/secret_store.h"
#include "raft_fsm/store/worker_health.h"

/* ---------------------------------------------------------------- beginning */

bool trial_is_reversible(const struct key_record *key, const struct spec *from,
                         const struct spec *to)
{
    if (key->data != NULL && (from->bound || from->has_shared || to->bound || to->has_shared))
        return false;
    if (!to->saved) return !from->saved || key->epoch == 0;
    return !key_has_unsaved_files(key) && !saved_files_newest(key->files).lost;
}

/* Whether its current version has all of its data, and later ones will. */
static bool has_complete_versions(const struct child_record *child)
{
    const struct spec *spec = child->spec;
    return (spec->channel || spec->saved) && !spec->bound && !spec->has_shared &&
           !child->rare->surge && !child_has_unsaved_files(child);
}

/* Whether clients reach it only through the proxies and its channel. */
static bool is_observable(const Brood__ChildSpec *spec, bool is_key)
{
    if (spec->n_ports == 0) return spec->channel;
    return spec->n_ports == 1 && expose_has_port(spec, spec->ports[0]->key) &&
           !spec->expose->publish && !spec_has_fixed_port(spec, is_key);
}

static bool has_succeeded(const struct rollout *rollout)
{
    return rollout != NULL && rollout->head->state == ROLLOUT(SUCCEEDED);
}

/* Whether the entry's rollout is active, or a later one that resumes its release. */
static bool is_unfinished(const struct state *state, const struct child_record *child,
                          const struct release_entry *entry)
{
    const struct rollout *rollout = state_rollout(state, entry->rollout);
    if (rollout == NULL || has_succeeded(rollout)) return false;
    if (rollout_is_active(rollout)) return true;
    const struct workload *workload = state_workload_of(state, child);
    const struct release_entry *last =
        application_entry(state_application_of(state, workload->name), workload->name, RELEASE_NOW);
    const struct rollout *later = state_rollout(state, last->rollout);
    return last->changed && later != NULL && rollout_is_active(later) &&
           workload_checkpoint_entry(state, workload, RELEASE_NOW) == entry;
}

void trial_begin(const struct state *state, struct child_record *next)
{
    if (!has_complete_versions(next) || spec_is_job(next->spec)) return;
    const struct release_entry *entry = child_checkpoint_entry(state, next);
    if (entry == NULL || !is_unfinished(state, next, entry)) return;
    if (next->rare->trial != NULL && next->rare->trial->rollout == entry->rollout) return;
    message_autofree Brood__ChildSpec *spec = spec_unpack(next->spec);
    bool can_hide = next->rare->woken_for_trial && spec->n_ports > 0 &&
                    !spec_has_fixed_port(spec, next->is_worker);
    if (!is_observable(spec, next->is_worker) && !can_hide) return;
    Brood__Trial trial = BROOD__TRIAL__INIT;
    trial.index = state->index;
    trial.rollout = entry->rollout;
    trial.release = entry->release;
    trial.version = saved_files_current(next->files).number;
    trial.hides_ports = !is_observable(spec, next->is_worker);
    trial.tries_secrets = entry->new_secrets && secrets_pending(state, entry->rollout) != 0;
    message_free(next->rare->trial);
    next->rare->trial = message_copy(&trial.base);
}

bool trial_hides_ports(const struct child_record *child)
{
    return child->rare->trial != NULL && child->rare->trial->hides_ports;
}

/* ------------------------------------------------------------------- ending */

/* What has become of the release of a trial. */
enum result {
    RESULT_OPEN,
    RESULT_SUCCEEDED,
    RESULT_REPLACED,     /* the workload has another release */
    RESULT_SECRETS_GONE, /* its values of secrets have been discarded */
    RESULT_EXPIRED,      /* the record of the child's use is too old, or is not complete */
};

static enum result find_result(const struct state *state, const struct workload *workload,
                               const Brood__Trial *trial)
{
    /* The history that a recovery has lost may have had callers. */
    if (trial->index < state->era.index) return RESULT_EXPIRED;
    const struct rollout *rollout = state_rollout(state, trial->rollout);
    if (has_succeeded(rollout)) return RESULT_SUCCEEDED;
    if (trial->tries_secrets && rollout != NULL && !rollout_is_active(rollout))
        return RESULT_SECRETS_GONE;
    const struct release_entry *entry = workload_checkpoint_entry(state, workload, RELEASE_NOW);
    if (entry == NULL || entry->rollout != trial->rollout) return RESULT_REPLACED;
    if (rollout == NULL) return RESULT_EXPIRED;
    /* An abort leaves the spec in force, and a later rollout may finish its release. */
    const struct release_entry *last =
        application_entry(state_application_of(state, workload->name), workload->name, RELEASE_NOW);
    return has_succeeded(state_rollout(state, last->rollout)) ? RESULT_SUCCEEDED : RESULT_OPEN;
}

void trial_keep(struct child_record *next)
{
    g_clear_pointer(&next->rare->trial, message_free);
}

static void count_return(struct state *state, const struct child_record *child, bool has_changed)
{
    const Brood__Trial *trial = child->rare->trial;
    struct release_entry *entry = application_edit_entry(
        state, child_application(child), child_workload_name(child), trial->release);
    if (entry == NULL || entry->rollout != trial->rollout) return;
    if (trial->version != 0 && entry->kept > 0) entry->kept -= 1;
    if (has_changed) entry->restored += 1;
}

/* A restore drops the replies in the receipts. These are from before the checkpoint, so they are
 * still true, and a caller may be waiting for one. */
static void keep_replies(const struct state *state, struct child_record *next,
                         const struct stored_state *before)
{
    if (before == NULL || next->stored == before || stored_state_text(next->stored) == NULL) return;
    Brood__StoredState change = BROOD__STORED_STATE__INIT;
    change.text = (char *)stored_state_text(next->stored);
    MESSAGE_SET(&change, alarm_at, next->stored->alarm_at_ms);
    MESSAGE_SET(&change, index, state->index);
    child_set_stored(next, stored_state_apply(before, &change));
}

/* If that is not possible, the child counts among those that keep the release's writes. */
static void put_back(struct state *state, struct child_record *next)
{
    const Brood__Trial *trial = next->rare->trial;
    const struct version current = saved_files_current(next->files);
    struct version version = saved_files_find(next->files, trial->version);
    bool is_sound = version.number == trial->version && !version.lost;
    if (!next->spec->saved) { /* only the release has had files */
        version.content_id = current.content_id;
        version.size_bytes = current.size_bytes;
    }
    g_autoptr(stored_state_scope) before = stored_state_ref(next->stored);
    if (is_sound &&
        child_restore(state, next, &version, trial->rollout, true, &(struct fault){0})) {
        keep_replies(state, next, before);
        /* A later restore to before that release would undo what it writes from now on. */
        if (saved_files_count(next->files) > 0)
            saved_files_set(&next->files, versions_forget_release(next->files, trial->release));
        count_return(state, next, saved_files_current(next->files).number != current.number);
    }
    trial_keep(next);
}

/* Whether its process has outlasted the release, because the next one needed no restart. */
static bool runs_in_next_release(const struct state *state, const struct child_record *child,
                                 const struct workload *workload)
{
    return !child->want_down && child->assigned_generation == child->generation &&
           spec_equal(child->spec, workload->wanted->spec) &&
           state_change_in(state, LAYER_RELEASE, workload->name) == NULL;
}

/* Whether the child leaves the release of its trial. One that no rollback has reached yet stays in
 * it, even across a restart. A key may wake in the earlier release while the later one is open. */
static bool leaves_release(const struct state *state, const struct child_record *child,
                           enum result result)
{
    if (result == RESULT_SECRETS_GONE) return true;
    if (child_is_asleep(child)) return result != RESULT_OPEN;
    const struct release_entry *entry = child_checkpoint_entry(state, child);
    return entry == NULL || entry->rollout != child->rare->trial->rollout;
}

/* A release can succeed although it does not work for some keys. Their trials go on, and a stop or
 * another spec, which clears their failures, does not show that they have recovered. */
static bool shares_success(const struct state *state, const struct child_record *child)
{
    if (!child->is_worker) return true;
    if (worker_is_failing(child, state->steady_ms)) return false;
    if (child->node != NULL)
        return !child->want_down && child->assigned_generation == child->generation;
    return !leaves_release(state, child, RESULT_OPEN);
}

static void decide(struct state *state, struct child_record *next)
{
    const struct workload *workload = state_workload_of(state, next);
    if (workload == NULL || next->removing) return; /* the trial goes with its data */
    enum result result = find_result(state, workload, next->rare->trial);
    if (result == RESULT_EXPIRED || (result == RESULT_SUCCEEDED && shares_success(state, next))) {
        trial_keep(next);
    } else if (next->node == NULL) {
        if (leaves_release(state, next, result)) put_back(state, next);
    } else if (state_rollout(state, next->rare->trial->rollout) == NULL ||
               (result == RESULT_REPLACED && runs_in_next_release(state, next, workload) &&
                leaves_release(state, next, result))) {
        trial_keep(next);
    }
}

bool trial_review(struct state *state, const struct child_record *old, struct child_record *next)
{
    if (next->rare->trial != NULL) decide(state, next);
    bool has_ended = old != NULL && old->rare->trial != NULL && next->rare->trial == NULL;
    if (!has_ended || next->node == NULL) return false;
    next->wanted_index = state->index;
    return true;
}

void trials_review(struct state *state, const struct rollout *rollout)
{
    EACH_IN (const struct change, change, rollout->changes, rollout->change_count) {
        if (change->to == NULL) continue;
        g_autoptr(GPtrArray) names = g_ptr_array_new_with_free_func(g_free);
        g_autoptr(GPtrArray) children = workload_children(state, change->name);
        EACH_POINTER (const struct child_record, child, children)
            if (child->rare->trial != NULL && (rollout->successor == 0 || child->node == NULL))
                g_ptr_array_add(names, g_strdup(child->name));
        EACH_POINTER (const char, name, names)
            child_store(state, child_copy(state_child(state, name)), NULL);
    }
}

/* ----------------------------------------------------------------- sleepers */

/* A trial is decided once a later one has begun, so only the oldest needs to be examined. */
static const struct key_record *find_due_sleeper(const struct state *state, const char *workload)
{
    const struct key_table *table = state_key_table(state, workload);
    const struct key_record *key = table != NULL ? key_table_first(table, KEYS_ON_TRIAL) : NULL;
    if (key == NULL) return NULL;
    const struct workload *service = state_service(state, workload);
    bool can_load = state_child(state, key->name) == NULL &&
                    state_supervisor(state, service->wanted->spec->application) != NULL;
    return can_load && find_result(state, service, key->rare->trial) != RESULT_OPEN ? key : NULL;
}

bool sleeper_trial_is_due(const struct state *state, const char *workload)
{
    return find_due_sleeper(state, workload) != NULL;
}

bool sleeper_trial_advance(struct state *state, struct key_table *table)
{
    const struct key_record *key = find_due_sleeper(state, table->head->workload);
    if (key == NULL) return false;
    g_autofree char *name = g_strdup(key->name);
    child_store(state, child_copy(sleeper_load(state, name)), NULL);
    return true;
}
