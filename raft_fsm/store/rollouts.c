#include "raft_fsm/store/rollouts.h"
#include "lib/base/compare.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "lib/model/limits.h"
#include "lib/model/spec/spec.h"
#include "lib/model/spec/spec_checks.h"
#include "raft_fsm/store/applications.h"
#include "raft_fsm/store/changes.h"
#include "raft_fsm/store/defect.h"
#include "raft_fsm/store/releases.h"
#include "raft_fsm/store/rollouts_internal.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/store/serving.h"
#include "raft_fsm/store/step_index.h"
#include "raft_fsm/store/stop_settings.h"
#include "raft_fsm/store/tokens.h"
#include <string.h>

/* What a change, a step or a spec costs beside its bytes. No sizeof: all servers must count
 * alike. */
#define OVERHEAD_BYTES 192

/* ------------------------------------------------------------------ records */

struct rollout *rollout_new(Brood__Rollout *head)
{
    struct rollout *rollout = g_new0(struct rollout, 1);
    g_atomic_ref_count_init(&rollout->references);
    rollout->head = head;
    rollout->names = g_string_chunk_new(256);
    rollout->policies = g_ptr_array_new_with_free_func(message_free);
    rollout->supervisors_before = g_ptr_array_new_with_free_func(message_free);
    return rollout;
}

/* An array that grows from empty has room up to the next power of two. */
static void *make_room(void *array, size_t count, size_t size)
{
    bool is_full = (count & (count - 1)) == 0;
    return is_full ? g_realloc_n(array, MAX(1, 2 * count), size) : array;
}

void canary_add(struct canary_state *canary_state, const char *name)
{
    if (canary_state->canaries == NULL)
        canary_state->canaries = g_tree_new_full(compare_keys, NULL, g_free, NULL);
    g_tree_insert(canary_state->canaries, g_strdup(name), NULL);
}

bool canary_includes(const struct change *change, const char *name)
{
    return change->canary_state.canaries != NULL &&
           g_tree_lookup_node(change->canary_state.canaries, name) != NULL;
}

struct canary_state canary_state_copy(const struct canary_state *canary_state)
{
    struct canary_state copy = *canary_state;
    if (canary_state->canaries == NULL) return copy;
    copy.canaries = NULL;
    EACH_TREE_KEY (const char, name, canary_state->canaries)
        canary_add(&copy, name);
    return copy;
}

void change_set_update(struct change *change, const Brood__UpdatePolicy *update)
{
    const Brood__Pace *pace = change->rollout->head->pace;
    GPtrArray *policies = change->rollout->policies;
    Brood__UpdatePolicy own = BROOD__UPDATE_POLICY__INIT;
    if (update != NULL) own = *update;
    if (pace != NULL && pace->has_max_parallel) MESSAGE_SET(&own, max_parallel, pace->max_parallel);
    if (pace != NULL && pace->has_stable_ms) MESSAGE_SET(&own, stable_ms, pace->stable_ms);
    /* Most entries have the policy of the one before them. */
    if (policies->len == 0 || !message_equal(policies->pdata[policies->len - 1], &own.base))
        g_ptr_array_add(policies, message_copy(&own.base));
    change->update = policies->pdata[policies->len - 1];
}

struct change *rollout_add_change(struct rollout *rollout, const struct change *change)
{
    rollout->changes = make_room(rollout->changes, rollout->change_count, sizeof *change);
    struct change *copy = &rollout->changes[rollout->change_count++];
    *copy = *change;
    copy->rollout = rollout;
    copy->name = g_string_chunk_insert(rollout->names, change->name);
    copy->step_count = 0;
    copy->canary_state = canary_state_copy(&change->canary_state);
    change_set_update(copy, change->update);
    if (change->to != NULL) revision_ref(change->to);
    if (change->from != NULL) revision_ref(change->from);
    if (change->initial != NULL) copy->initial = message_copy(&change->initial->base);
    if (change->download != NULL) copy->download = message_copy(&change->download->base);
    return copy;
}

struct step *change_add_step(struct change *change, const struct step *step)
{
    struct rollout *rollout = change->rollout;
    rollout->steps = make_room(rollout->steps, rollout->step_count, sizeof *step);
    if (change->step_count++ == 0) change->first_step = rollout->step_count;
    struct step *copy = &rollout->steps[rollout->step_count++];
    *copy = *step;
    /* A step that is derived again keeps its name, or the chunk would grow each time. */
    if (strcmp(step->name, change->name) == 0) copy->name = change->name;
    else if (step->change != change) copy->name = g_string_chunk_insert(rollout->names, step->name);
    copy->change = change;
    return copy;
}

struct step *change_step(const struct change *change, size_t position)
{
    return &change->rollout->steps[change->first_step + position];
}

const struct change *rollout_find_change(const struct rollout *rollout, const char *name)
{
    for (size_t i = 0; i < rollout->change_count; i++)
        if (strcmp(rollout->changes[i].name, name) == 0) return &rollout->changes[i];
    return NULL;
}

/* `omitted` is the set of changes that the copy does not get, or NULL. */
static struct rollout *rollout_copy(const struct rollout *old, GHashTable *omitted)
{
    struct rollout *copy = rollout_new(message_copy(&old->head->base));
    for (size_t i = 0; i < old->change_count; i++) {
        if (omitted != NULL && g_hash_table_contains(omitted, &old->changes[i])) continue;
        struct change *change = rollout_add_change(copy, &old->changes[i]);
        for (size_t j = 0; j < old->changes[i].step_count; j++)
            change_add_step(change, change_step(&old->changes[i], j));
    }
    for (guint i = 0; i < old->supervisors_before->len; i++)
        g_ptr_array_add(copy->supervisors_before, message_copy(old->supervisors_before->pdata[i]));
    record_copy_part(copy, old, offsetof(struct rollout, order), offsetof(struct rollout, changed));
    copy->order = g_strdupv(old->order);
    copy->token = g_strdup(old->token);
    return copy;
}

void rollout_unref(struct rollout *rollout)
{
    if (rollout == NULL || !g_atomic_int_dec_and_test(&rollout->references)) return;
    EACH_IN (struct change, change, rollout->changes, rollout->change_count) {
        g_clear_pointer(&change->canary_state.canaries, g_tree_unref);
        revision_unref(change->to);
        revision_unref(change->from);
        message_free(change->initial);
        message_free(change->download);
    }
    g_free(rollout->changes);
    g_free(rollout->steps);
    step_index_free(rollout->index);
    g_string_chunk_free(rollout->names);
    g_strfreev(rollout->order);
    g_free(rollout->token);
    g_ptr_array_unref(rollout->policies);
    g_ptr_array_unref(rollout->supervisors_before);
    message_free(rollout->head);
    g_free(rollout);
}

bool change_is_job(const struct change *change)
{
    return change->to != NULL && spec_is_job(revision_spec(change->to)) &&
           !change->to->spec->scheduled;
}

bool change_starts_no_run(const struct change *change)
{
    return change->rollout->head->kind == ROLLOUT_KIND(SECRETS) && change_is_job(change);
}

bool spec_is_irreversible(const struct spec *spec, const struct spec *goal)
{
    return spec != NULL && spec_is_job(spec) && !spec->scheduled &&
           (goal == NULL ||
            (!goal->scheduled && goal->restart != BROOD__RESTART_POLICY__PERMANENT));
}

bool change_is_irreversible(const struct change *change)
{
    return spec_is_irreversible(revision_spec(change->to), revision_spec(change->from));
}

bool change_follows_order(const struct change *change)
{
    return change->rollout->head->kind == ROLLOUT_KIND(APPLY) && change->to != NULL &&
           !change->only_secrets;
}

bool change_starts_first(const struct change *change)
{
    return revision_starts_first(change->to) ||
           (change->rollout->undoes != 0 && revision_starts_first(change->from));
}

Brood__InitialState__Kind change_initial_state(const struct change *change, const char *name)
{
    return change->from == NULL ? entry_initial_state(change->initial, name) : INITIALLY(RUNNING);
}

bool change_expects_idle(const struct change *change, const struct child_record *child)
{
    return !child_wants_to_run(child) &&
           entry_initial_state(change->initial, child->name) != INITIALLY(RUNNING);
}

bool change_has_stopped_job(const struct change *change, const struct child_record *child)
{
    if (change_expects_idle(change, child)) return false;
    return change_is_job(change) && change->rollout->head->kind == ROLLOUT_KIND(APPLY) &&
           child->desired == BROOD__DESIRED__DESIRED_STOPPED &&
           child->state != BROOD__CHILD_STATE__COMPLETED;
}

struct spec *step_target(const struct step *step)
{
    return step->action != STEP_ACTION(DELETE) ? revision_spec(step->change->to) : NULL;
}

bool step_is_testing(const struct step *step, const struct spec *spec)
{
    const struct change *change = step->change;
    if (rollout_is_rollback(change->rollout) || step->trusted || change->to == NULL) return false;
    if (change->canary_state.has_begun && spec_equal(spec, revision_spec(change->to))) return true;
    return (change->from == NULL || !spec_equal(spec, revision_spec(change->from))) &&
           spec_equal(spec, revision_spec(change->to));
}

bool step_is_open(const struct step *step)
{
    return step->state == STEP(WAITING) || step->state == STEP(STARTING) ||
           step->state == STEP(WATCHING);
}

bool step_is_of_worker(const struct step *step)
{
    return revision_count(step->change->to) == COUNT_ON_DEMAND && step_target(step) != NULL;
}

const char *step_service(const struct step *step)
{
    return strcmp(step->name, step->change->name) != 0 ? step->change->name : NULL;
}

bool rollout_is_active(const struct rollout *rollout)
{
    return rollout->head->state == ROLLOUT(RUNNING) || rollout->head->state == ROLLOUT(PAUSED);
}

bool rollout_is_rollback(const struct rollout *rollout)
{
    return rollout->head->kind == ROLLOUT_KIND(ROLLBACK);
}

const struct rollout *rollout_rollback(const struct state *state, const struct rollout *rollout)
{
    const struct rollout *next = state_rollout(state, rollout->successor);
    return next != NULL && next->undoes == rollout->head->create_index ? next : NULL;
}

bool rollout_token_has_ended(const struct state *state, const struct rollout *rollout,
                             uint64_t at_ms)
{
    if (rollout->token == NULL) return false;
    g_autoptr(token_scope) record = state_caller_token(state, rollout->token);
    return record == NULL || (record->token->has_expires_at && at_ms >= record->token->expires_at);
}

char *rollout_plain_id(const Brood__Rollout *head)
{
    return g_strdup_printf("%s-%" G_GUINT64_FORMAT,
                           json_enum_name(&brood__rollout__kind__descriptor, (int)head->kind),
                           head->create_index);
}

char *rollout_id(const struct state *state, uint64_t number)
{
    const struct rollout *rollout = state_rollout(state, number);
    if (rollout != NULL) return g_strdup(rollout->head->id);
    return g_strdup_printf("rollout-%" G_GUINT64_FORMAT, number);
}

uint64_t rollout_number(const struct state *state, const char *id)
{
    const uint64_t *known = g_hash_table_lookup(state->rollouts->numbers, id);
    if (known != NULL) return *known;
    const char *mark = strrchr(id, '@') ?: strrchr(id, '-');
    guint64 number = 0;
    if (mark == NULL || !g_ascii_string_to_unsigned(mark + 1, 10, 1, G_MAXINT64, &number, NULL))
        return 0;
    if (*mark == '-') {
        const struct rollout *rollout = state_rollout(state, number);
        return rollout != NULL && strcmp(rollout->head->id, id) == 0 ? number : 0;
    }
    g_autofree char *name = g_strndup(id, (gsize)(mark - id));
    const struct release *release = application_release(state_application(state, name), number);
    return release != NULL && state_rollout(state, release->rollout) != NULL ? release->rollout : 0;
}

void rollout_name_after_releases(struct state *state, struct rollout *draft)
{
    g_autoptr(GPtrArray) releases = rollout_releases(state, draft->head->create_index);
    EACH_POINTER (const struct release, release, releases) {
        g_autofree char *name = release_name(release);
        if (release == releases->pdata[0]) string_set(&draft->head->id, name);
        const uint64_t *number = g_hash_table_lookup(state->rollouts->numbers, name);
        if (number == NULL) continue;
        Brood__Rollout *namesake = rollout_edit(state, state_rollout(state, *number))->head;
        g_free(namesake->id);
        namesake->id = rollout_plain_id(namesake);
        g_hash_table_remove(state->rollouts->numbers, name);
    }
}

char *step_subject(const struct step *step)
{
    return step->surge == SURGE_STARTING ? surge_name(step->name) : g_strdup(step->name);
}

const Brood__FailingChild *step_failure(const struct step *step)
{
    const Brood__Rollout *head = step->change->rollout->head;
    g_autofree char *surge = surge_name(step->name);
    for (size_t i = head->n_failing; i > 0; i--) {
        const Brood__FailingChild *failing = head->failing[i - 1];
        if (g_strcmp0(failing->name, step->name) == 0 || g_strcmp0(failing->name, surge) == 0)
            return failing;
    }
    return NULL;
}

char *child_condition(const struct child_record *child)
{
    if (child->state == BROOD__CHILD_STATE__RUNNING && child->reason[0] == '\0' &&
        child->spec->restart == BROOD__RESTART_POLICY__TEMPORARY)
        return g_strdup("running; waiting for it to complete (restart: temporary makes it a job)");
    if (child->state == BROOD__CHILD_STATE__RUNNING &&
        child->assigned->checked_index < child->assigned->check_index)
        return g_strdup("running; its new health check has not passed yet");
    return g_strconcat(json_enum_name(&brood__child_state__descriptor, (int)child->state),
                       child->reason[0] != '\0' ? ": " : "", child->reason, NULL);
}

static int64_t longest_deadline_ms(const struct rollout *rollout, uint32_t classes)
{
    int64_t longest_ms = 0;
    EACH_CHANGE_WITH_STEP (change, rollout, classes)
        longest_ms = MAX(longest_ms, change->update->deadline_ms);
    return longest_ms;
}

int64_t rollout_deadline_ms(const struct rollout *rollout)
{
    int64_t begun_ms = longest_deadline_ms(rollout, STEPS_IN_PROGRESS);
    if (begun_ms > 0) return begun_ms;
    int64_t longest_ms = longest_deadline_ms(rollout, STEPS_WAITING);
    if (longest_ms > 0) return longest_ms;
    /* It may be waiting for downloads, or for a temporary key to stop. */
    EACH_POINTER (const struct change, change, rollout_canary_changes(rollout))
        longest_ms = MAX(longest_ms, change->update->deadline_ms);
    return longest_ms;
}

bool rollout_concerns(const struct rollout *rollout, const char *application)
{
    EACH_IN (const struct change, change, rollout->changes, rollout->change_count) {
        const struct spec *spec = change_spec(change);
        if (spec != NULL && strcmp(application, application_name(change->name, spec)) == 0)
            return true;
    }
    return g_strcmp0(application, rollout->head->application) == 0;
}

bool rollout_only_watches(const struct rollout *rollout)
{
    for (size_t i = 0; i < rollout->change_count; i++)
        if (rollout->changes[i].from != NULL && !rollout->changes[i].unchanged) return false;
    return rollout->by_state[STEP(WAITING)] == 0;
}

uint64_t rollout_grace_ms(const struct state *state, const struct rollout *rollout)
{
    int64_t grace_ms = 0;
    const struct child_record *seen = NULL;
    EACH_STEP (step, rollout, STEPS_STARTING) {
        const struct child_record *child = state_child(state, step->name);
        if (child == NULL || !child->want_down) continue;
        /* Its dependents have stop timeouts of their own. */
        if (child->assigned->stop_after != NULL) return UINT64_MAX;
        if (seen != NULL && stop_settings_are_shared(seen, child)) continue;
        seen = child;
        message_autofree Brood__ChildSpec *spec = child_unpack_stop_spec(child);
        grace_ms = MAX(grace_ms, spec_stop_wait_ms(spec) + MAX(spec->shutdown_ms, 0));
    }
    return (uint64_t)grace_ms;
}

bool rollout_awaits_admission(const struct state *state, const struct rollout *rollout)
{
    EACH_STEP (step, rollout, STEPS_STARTING) {
        g_autofree char *name = step_subject(step);
        const struct child_record *child = state_child(state, name);
        if (child != NULL && child->assigned->awaits_admission && child->incarnation == 0)
            return true;
    }
    return false;
}

/* ---------------------------------------------------------------- the store */

static int compare_numbers(const void *a, const void *b, void *data G_GNUC_UNUSED)
{
    const struct rollout *left = a, *right = b;
    return compare_unsigned(left->head->create_index, right->head->create_index);
}

static int compare_ends(const void *a, const void *b, void *data)
{
    const struct rollout *left = a, *right = b;
    return compare_unsigned(left->ended_steady_ms, right->ended_steady_ms)
               ?: compare_numbers(a, b, data);
}

struct rollouts *rollouts_new(void)
{
    struct rollouts *store = g_new0(struct rollouts, 1);
    store->all = g_tree_new_full(compare_numbers, NULL, NULL, (GDestroyNotify)rollout_unref);
    store->active = g_tree_new_with_data(compare_numbers, NULL);
    store->blocked = g_tree_new_with_data(compare_numbers, NULL);
    store->touched = g_tree_new_with_data(compare_numbers, NULL);
    store->ended = g_tree_new_with_data(compare_ends, NULL);
    store->removals = g_tree_new_with_data(compare_ends, NULL);
    for (enum layer layer = 0; layer < LAYERS; layer++) {
        store->changes[layer] = g_hash_table_new(g_str_hash, g_str_equal);
        store->steps[layer] = g_hash_table_new(g_str_hash, g_str_equal);
    }
    store->numbers = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
    return store;
}

void rollouts_free(struct rollouts *rollouts)
{
    for (enum layer layer = 0; layer < LAYERS; layer++) {
        g_hash_table_unref(rollouts->changes[layer]);
        g_hash_table_unref(rollouts->steps[layer]);
    }
    g_hash_table_unref(rollouts->numbers);
    g_tree_unref(rollouts->removals);
    g_tree_unref(rollouts->ended);
    g_tree_unref(rollouts->touched);
    g_tree_unref(rollouts->blocked);
    g_tree_unref(rollouts->active);
    g_tree_unref(rollouts->all);
    g_free(rollouts);
}

size_t rollouts_count_names(const struct rollouts *rollouts)
{
    size_t count = 0;
    for (enum layer layer = 0; layer < LAYERS; layer++)
        count +=
            g_hash_table_size(rollouts->changes[layer]) + g_hash_table_size(rollouts->steps[layer]);
    return count;
}

/* The size of the parts that do not change after the rollout has ended. */
static size_t ended_bytes(const struct rollout *rollout)
{
    size_t bytes = (1 + rollout->head->n_failing + rollout->head->n_failed_keys) * LIMIT_TEXT_BYTES;
    EACH_IN (const struct change, change, rollout->changes, rollout->change_count) {
        if (change->initial != NULL) bytes += change->initial->n_initial * OVERHEAD_BYTES;
        if (change->to != NULL)
            bytes += (1 + change->to->rule->n_after) * OVERHEAD_BYTES + change->to->spec->size;
        if (change->from != NULL && !change->unchanged)
            bytes += OVERHEAD_BYTES + change->from->spec->size;
    }
    return bytes + (rollout->step_count + rollout->supervisors_before->len) * OVERHEAD_BYTES;
}

static void add_to_indexes(struct state *state, struct rollout *rollout)
{
    struct rollouts *store = state->rollouts;
    if (!rollout_is_active(rollout)) {
        /* A removal is not trimmed until it has expired. */
        bool is_removal = rollout->head->kind == ROLLOUT_KIND(REMOVE) && rollout->change_count > 0;
        g_tree_insert(is_removal ? store->removals : store->ended, rollout, rollout);
        if (is_removal) store->removed_count += rollout->change_count;
        else store->ended_bytes += ended_bytes(rollout);
        return;
    }
    g_tree_insert(store->active, rollout, rollout);
    if (rollout->blocked_by != 0) g_tree_insert(store->blocked, rollout, rollout);
    blobs_count_rollout(state->blobs, rollout, 1);
    enum layer layer = rollout_layer(rollout);
    EACH_IN (struct change, change, rollout->changes, rollout->change_count)
        if (!change->unchanged) g_hash_table_replace(store->changes[layer], change->name, change);
    EACH_IN (struct step, step, rollout->steps, rollout->step_count)
        g_hash_table_replace(store->steps[layer], step->name, step);
}

static void remove_from_indexes(struct state *state, const struct rollout *rollout)
{
    struct rollouts *store = state->rollouts;
    if (!rollout_is_active(rollout)) {
        if (g_tree_remove(store->ended, rollout)) store->ended_bytes -= ended_bytes(rollout);
        if (g_tree_remove(store->removals, rollout)) store->removed_count -= rollout->change_count;
        return;
    }
    g_tree_remove(store->active, rollout);
    g_tree_remove(store->blocked, rollout);
    g_tree_remove(store->touched, rollout);
    blobs_count_rollout(state->blobs, rollout, -1);
    enum layer layer = rollout_layer(rollout);
    EACH_IN (const struct change, change, rollout->changes, rollout->change_count)
        if (!change->unchanged) g_hash_table_remove(store->changes[layer], change->name);
    EACH_IN (const struct step, step, rollout->steps, rollout->step_count)
        g_hash_table_remove(store->steps[layer], step->name);
}

/* Call before the steps are replaced, or the rollout ends. */
static void touch_watches(struct state *state, const struct rollout *rollout)
{
    if (!rollout_is_active(rollout)) return;
    EACH_IN (const struct step, step, rollout->steps, rollout->step_count)
        watch_touch(state, step);
}

void rollout_detach(struct state *state, struct rollout *rollout)
{
    touch_watches(state, rollout);
    remove_from_indexes(state, rollout);
    g_clear_pointer(&rollout->index, step_index_free);
}

void rollout_attach(struct state *state, struct rollout *rollout)
{
    rollout->steps = g_renew(struct step, rollout->steps, rollout->step_count);
    memset(rollout->by_state, 0, sizeof rollout->by_state);
    for (size_t i = 0; i < rollout->change_count; i++) {
        for (size_t j = 0; j < rollout->changes[i].step_count; j++) {
            struct step *step = change_step(&rollout->changes[i], j);
            step->change = &rollout->changes[i];
            rollout->by_state[step->state] += 1;
        }
    }
    rollout->touched_first = 0;
    rollout->touched_end = rollout->step_count;
    add_to_indexes(state, rollout);
    if (rollout_is_active(rollout)) step_index_build(state, rollout);
}

/* Appends the previous positions of the change's steps to `origins`, and returns their new number.
 */
static size_t list_origins(const struct change *change, const struct step_splice *splice,
                           size_t *origins)
{
    size_t count = 0;
    for (size_t i = 0; i <= change->step_count; i++) {
        bool is_spliced = splice != NULL && splice->offset == i;
        if (is_spliced && splice->removes) continue;
        if (is_spliced) origins[count++] = STEP_IS_NEW;
        if (i < change->step_count) origins[count++] = change->first_step + i;
    }
    return count;
}

void rollout_splice_steps(struct state *state, struct rollout *rollout, const GArray *splices)
{
    if (splices->len == 0) return;
    g_autofree size_t *origins = g_new0(size_t, rollout->step_count + splices->len);
    struct step *steps = g_new0(struct step, rollout->step_count + splices->len);
    size_t count = 0;
    guint applied = 0;
    EACH_IN (struct change, change, rollout->changes, rollout->change_count) {
        const struct step_splice *splice = &g_array_index(splices, struct step_splice, applied);
        if (applied < splices->len && splice->step.change == change) applied += 1;
        else splice = NULL;
        change->step_count = list_origins(change, splice, &origins[count]);
        change->first_step = change->step_count > 0 ? count : 0;
        if (splice != NULL && splice->removes) {
            watch_touch(state, &splice->step);
            g_hash_table_remove(state->rollouts->steps[rollout_layer(rollout)], splice->step.name);
            assert_rule(rollout->by_state[splice->step.state] > 0);
            rollout->by_state[splice->step.state] -= 1;
        } else if (splice != NULL) {
            struct step *added = &steps[count + splice->offset];
            *added = splice->step;
            added->name = g_string_chunk_insert_const(rollout->names, splice->step.name);
            rollout->by_state[added->state] += 1;
        }
        count += change->step_count;
    }
    for (size_t i = 0; i < count; i++) {
        if (origins[i] != STEP_IS_NEW) steps[i] = rollout->steps[origins[i]];
        g_hash_table_replace(state->rollouts->steps[rollout_layer(rollout)], steps[i].name,
                             &steps[i]);
    }
    g_free(rollout->steps);
    rollout->steps = steps;
    rollout->step_count = count;
    rollout->touched_first = 0;
    rollout->touched_end = count;
    step_index_rearrange(state, rollout, origins);
}

void state_load_rollout(struct state *state, struct rollout *rollout)
{
    rollout->changes = g_renew(struct change, rollout->changes, rollout->change_count);
    const Brood__Rollout *head = rollout->head;
    if (strchr(head->id, '@') != NULL)
        g_hash_table_insert(state->rollouts->numbers, g_strdup(head->id),
                            g_memdup2(&head->create_index, sizeof head->create_index));
    g_tree_replace(state->rollouts->all, rollout, rollout);
    rollout_attach(state, rollout);
}

struct rollout *rollout_edit(struct state *state, const struct rollout *rollout)
{
    struct rollout *own = (struct rollout *)rollout;
    if (g_atomic_int_get(&own->references) > 1) {
        own = rollout_copy(rollout, NULL);
        remove_from_indexes(state, rollout);
        state_load_rollout(state, own);
    }
    if (rollout_is_active(own)) g_tree_insert(state->rollouts->touched, own, own);
    return own;
}

struct step *step_edit(struct state *state, const struct step *step)
{
    ptrdiff_t position = step - step->change->rollout->steps;
    return &rollout_edit(state, step->change->rollout)->steps[position];
}

struct change *change_edit(struct state *state, const struct change *change)
{
    ptrdiff_t position = change - change->rollout->changes;
    return &rollout_edit(state, change->rollout)->changes[position];
}

void step_set_state(struct step *step, Brood__RolloutStep__State next)
{
    assert_rule(step->change->rollout->by_state[step->state] > 0);
    step->change->rollout->by_state[step->state] -= 1;
    step->change->rollout->by_state[next] += 1;
    step->state = (uint8_t)next;
}

void step_touch(struct step *step)
{
    struct rollout *rollout = step->change->rollout;
    size_t position = (size_t)(step - rollout->steps);
    assert_rule(position < rollout->step_count);
    rollout->touched_first = MIN(rollout->touched_first, position);
    rollout->touched_end = MAX(rollout->touched_end, position + 1);
    step->touched = true;
}

void rollout_announce(struct state *state, struct rollout *rollout, const char *type)
{
    Brood__Rollout *head = rollout->head;
    bool names_commit = strcmp(type, "created") == 0 && head->git_sha != NULL;
    g_autofree char *commit = names_commit ? g_strconcat("commit ", head->git_sha, NULL) : NULL;
    struct event event = {.topic = BROOD__EVENT__TOPIC__ROLLOUT,
                          .type = type,
                          .name = head->id,
                          .application = head->application,
                          .reason = head->reason[0] != '\0' ? head->reason : commit,
                          .state = (int8_t)head->state,
                          .previous_state = -1,
                          .frees_place = head->n_lost_nodes > 0 && head->halt == HALT(NONE)};
    state_emit(state, &event);
    head->modify_index = state->index;
    rollout->changed = false;
}

void rollout_enter(struct state *state, struct rollout *rollout, Brood__Rollout__State next,
                   const char *reason)
{
    Brood__Rollout *head = rollout->head;
    touch_watches(state, rollout);
    remove_from_indexes(state, rollout);
    head->state = next;
    string_set(&head->reason, reason);
    rollout->blocked_by = 0;
    rollout->progress_index = state->index;
    string_set(&head->unplaced, NULL);
    if (next != ROLLOUT(PAUSED) && head->halt != HALT(NONE)) {
        head->halt = HALT(NONE);
        waiting_moves_touch(state->waiting_moves, UNPLACED_MOVES);
    }
    head->has_awaits_promotion = head->awaits_promotion = false;
    if (!rollout_is_active(rollout)) {
        g_clear_pointer(&rollout->order, g_strfreev);
        g_clear_pointer(&rollout->index, step_index_free);
        MESSAGE_SET(head, ended_at, state->stamp_ms);
        rollout->ended_steady_ms = state->steady_ms;
        if (rollout->end_index == 0) rollout->end_index = state->index;
    }
    add_to_indexes(state, rollout);
    rollout_edit(state, rollout);
    rollouts_touch_blocked(state); /* they may be waiting for one of its children */
    rollout_announce(state, rollout, json_enum_name(&brood__rollout__state__descriptor, (int)next));
}

void rollout_set_blocked(struct state *state, struct rollout *rollout, uint64_t blocked_by)
{
    rollout->blocked_by = blocked_by;
    if (blocked_by != 0) g_tree_insert(state->rollouts->blocked, rollout, rollout);
    else g_tree_remove(state->rollouts->blocked, rollout);
}

/* Whether `name` is the child of one of the steps, or its surge replica. */
static bool has_subject(const struct rollout *rollout, const char *name)
{
    for (size_t i = 0; i < rollout->step_count; i++) {
        if (!g_str_has_prefix(name, rollout->steps[i].name)) continue;
        const char *rest = name + strlen(rollout->steps[i].name);
        if (*rest == '\0' || (strcmp(rest, SURGE_SUFFIX) == 0 && is_surge_name(name))) return true;
    }
    return false;
}

/* The changes of a rollout decide who may read it, and so the output of its failed children. */
static void drop_failures(struct rollout *rollout, const char *workload)
{
    Brood__Rollout *head = rollout->head;
    size_t kept = 0;
    for (size_t i = 0; i < head->n_failing; i++) {
        const char *name = head->failing[i]->name;
        if (g_str_has_prefix(name, workload) && !has_subject(rollout, name))
            message_free(head->failing[i]);
        else head->failing[kept++] = head->failing[i];
    }
    head->n_failing = kept;
    while (head->n_failed_keys > 0)
        message_free(head->failed_keys[--head->n_failed_keys]);
}

/* Erases the changes for `names`, which maps each to its `own` spec for purge_spares. Returns the
 * rollout, or the copy that has replaced it. */
static struct rollout *erase_changes(struct state *state, struct rollout *rollout,
                                     GHashTable *names)
{
    g_autoptr(GHashTable) omitted = g_hash_table_new(NULL, NULL);
    EACH_IN (struct change, change, rollout->changes, rollout->change_count) {
        if (!change->unchanged && rollout_is_active(rollout)) continue;
        void *own;
        if (g_hash_table_lookup_extended(names, change->name, NULL, &own) &&
            !purge_spares_spec(state, change_spec(change), change->name, own))
            g_hash_table_add(omitted, change);
    }
    if (g_hash_table_size(omitted) == 0) return rollout;
    remove_from_indexes(state, rollout);
    struct rollout *copy = rollout_copy(rollout, omitted);
    EACH_IN (struct change, change, rollout->changes, rollout->change_count)
        if (g_hash_table_contains(omitted, change)) drop_failures(copy, change->name);
    state_load_rollout(state, copy);
    return rollout_edit(state, copy); /* an active one may have been marked */
}

/* The same for the rollouts with a number in this closed range. */
static void erase_range(struct state *state, GHashTable *names, uint64_t first, uint64_t last)
{
    GTree *all = state->rollouts->all;
    for (GTreeNode *at = g_tree_node_first(all); at != NULL;) {
        struct rollout *rollout = g_tree_node_key(at);
        uint64_t number = rollout->head->create_index;
        if (first <= number && number <= last) rollout = erase_changes(state, rollout, names);
        at = g_tree_upper_bound(all, rollout);
    }
}

void rollouts_erase_workload(struct state *state, const char *name, const struct spec *own)
{
    applications_erase_workload(state, name, own, UINT64_MAX);
    g_autoptr(GHashTable) names = g_hash_table_new(g_str_hash, g_str_equal);
    g_hash_table_insert(names, (char *)name, (void *)own);
    erase_range(state, names, 0, UINT64_MAX);
}

/* If a workload exists again, its earlier rollouts are still needed for rollbacks. */
static void expire_removal(struct state *state, const struct rollout *removal)
{
    uint64_t number = removal->head->create_index;
    g_autoptr(GHashTable) gone = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    g_autoptr(GHashTable) present = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    EACH_IN (const struct change, change, removal->changes, removal->change_count) {
        bool exists = state_workload(state, change->name) != NULL;
        g_hash_table_insert(exists ? present : gone, g_strdup(change->name), NULL);
        if (!exists) applications_erase_workload(state, change->name, NULL, number);
    }
    if (g_hash_table_size(gone) > 0) erase_range(state, gone, 0, number);
    if (g_hash_table_size(present) > 0) erase_range(state, present, number, number);
}

static void expire_removals(struct state *state)
{
    for (GTreeNode *at; (at = g_tree_node_first(state->rollouts->removals)) != NULL;) {
        const struct rollout *removal = g_tree_node_key(at);
        if (removal->ended_steady_ms + (uint64_t)state->retention_ms > state->steady_ms) return;
        expire_removal(state, removal);
    }
}

void rollouts_trim(struct state *state)
{
    struct rollouts *store = state->rollouts;
    expire_removals(state);
    while (g_tree_nnodes(store->ended) > LIMIT_KEPT_ROLLOUTS ||
           (store->ended_bytes > LIMIT_ROLLOUTS_BYTES && g_tree_nnodes(store->ended) > 1)) {
        const struct rollout *oldest = g_tree_node_key(g_tree_node_first(store->ended));
        remove_from_indexes(state, oldest);
        uint64_t number = oldest->head->create_index;
        g_hash_table_remove(store->numbers, oldest->head->id);
        g_tree_remove(store->all, oldest);
        releases_record_expiry(state, number);
    }
}

/* ------------------------------------------------------------------ reading */

const struct rollout *state_rollout(const struct state *state, uint64_t number)
{
    Brood__Rollout head = {.create_index = number};
    return g_tree_lookup(state->rollouts->all, &(struct rollout){.head = &head});
}

static const void *next_older(struct record_walk *walk)
{
    GTreeNode *at = walk->position;
    if (at == NULL) return NULL;
    walk->position = g_tree_node_previous(at);
    return g_tree_node_key(at);
}

struct record_walk walk_rollouts(const struct state *state, uint64_t below)
{
    GTree *all = state->rollouts->all;
    Brood__Rollout head = {.create_index = below};
    GTreeNode *at = g_tree_lower_bound(all, &(struct rollout){.head = &head});
    at = at != NULL ? g_tree_node_previous(at) : g_tree_node_last(all);
    return (struct record_walk){.next = next_older, .position = at};
}

struct record_walk walk_active_rollouts(const struct state *state)
{
    return walk_tree(state->rollouts->active, NULL, walk_next_key);
}

const struct change *state_change_in(const struct state *state, enum layer layer, const char *name)
{
    return g_hash_table_lookup(state->rollouts->changes[layer], name);
}

const struct change *state_change(const struct state *state, const char *name)
{
    return state_change_in(state, LAYER_RELEASE, name)
               ?: state_change_in(state, LAYER_OPERATION, name);
}

const struct step *state_step_in(const struct state *state, enum layer layer, const char *name)
{
    if (g_hash_table_size(state->rollouts->steps[layer]) == 0) return NULL;
    const struct step *step = g_hash_table_lookup(state->rollouts->steps[layer], name);
    if (step != NULL || !is_surge_name(name)) return step;
    g_autofree char *covered = surge_original_name(name);
    step = g_hash_table_lookup(state->rollouts->steps[layer], covered);
    return step != NULL && step->surge != SURGE_NONE ? step : NULL;
}

const struct step *state_step(const struct state *state, const char *name)
{
    const struct step *step = state_step_in(state, LAYER_OPERATION, name);
    if (step != NULL && step_is_open(step) && step->state != STEP(WAITING)) return step;
    return state_step_in(state, LAYER_RELEASE, name) ?: step;
}

bool child_is_completed_server(const struct child_record *child)
{
    if (child->state != BROOD__CHILD_STATE__COMPLETED || child->epoch == 0 ||
        child->spec->restart != BROOD__RESTART_POLICY__TRANSIENT ||
        child->rare->ended_at_ms < child->spec_ms)
        return false;
    message_autofree Brood__ChildSpec *spec = spec_unpack(child->spec);
    return spec->n_ports > 0 || spec_checks_readiness(spec);
}

bool child_has_quit(const struct state *state, const struct child_record *child)
{
    return child_is_completed_server(child) && !child_ran_well(state, child);
}

/* --------------------------------------------------------------- invariants */

static const char *check_change(const struct state *state, const struct change *change)
{
    if (change->unchanged) return change->step_count > 0 ? "an unchanged entry has steps" : NULL;
    if (state_change_in(state, rollout_layer(change->rollout), change->name) != change)
        return "a name is in two active rollouts";
    if (change->to == NULL) return NULL;
    const struct workload *workload = state_workload(state, change->name);
    /* A job that has completed may be removed. */
    bool agrees = workload == NULL ? change->to->count == COUNT_SINGLE
                                   : spec_equal(workload->wanted->spec, change->to->spec) &&
                                         workload->wanted->count == change->to->count;
    return agrees ? NULL : "a workload's spec or count differs from that in its active rollout";
}

static const char *check_step(const struct state *state, const struct step *step)
{
    g_autofree char *subject = step_subject(step);
    if (state_step_in(state, rollout_layer(step->change->rollout), step->name) != step)
        return "a child is in two active rollouts";
    if (step->touched) return "a step has not been evaluated";
    if (step->state == STEP(WATCHING) && !child_is_up(state_child(state, subject)))
        return "a child that is not ready counts as stable";
    if (step->surge != SURGE_NONE && (step->state == STEP(DONE) || step->state == STEP(SKIPPED)))
        return "a surge replica still exists after its step ended";
    return NULL;
}

static bool has_true_counts(const struct rollout *rollout)
{
    size_t counts[G_N_ELEMENTS(rollout->by_state)] = {0};
    for (size_t i = 0; i < rollout->step_count; i++)
        counts[rollout->steps[i].state] += 1;
    return memcmp(counts, rollout->by_state, sizeof counts) == 0;
}

const char *rollouts_check_invariants(const struct state *state)
{
    const struct rollouts *store = state->rollouts;
    size_t names = 0;
    if (g_tree_nnodes(store->touched) > 0)
        return "a rollout has a pending step that was not processed";
    EACH_TREE_KEY (const struct rollout, rollout, store->all) {
        const Brood__Rollout *head = rollout->head;
        if (head->create_index > head->modify_index || head->modify_index > state->index)
            return "a rollout has a modification index that is before its creation or in the "
                   "future";
        if (head->n_failing > LIMIT_FAILING) return "a rollout lists too many failing children";
        if (!has_true_counts(rollout)) return "a rollout's step counts are wrong";
        if (!rollout_is_active(rollout)) continue;
        const char *broken = NULL;
        for (size_t i = 0; broken == NULL && i < rollout->change_count; i++)
            broken = check_change(state, &rollout->changes[i]);
        for (size_t i = 0; broken == NULL && i < rollout->step_count; i++)
            broken = check_step(state, &rollout->steps[i]);
        if (broken != NULL) return broken;
        if (!step_index_is_current(state, rollout)) return "a rollout's step index is wrong";
        for (size_t i = 0; i < rollout->change_count; i++)
            names += !rollout->changes[i].unchanged;
        names += rollout->step_count;
    }
    return names == rollouts_count_names(store) ? NULL : "a change or step belongs to no rollout";
}
