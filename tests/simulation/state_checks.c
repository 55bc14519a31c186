#include "tests/simulation/state_checks.h"
#include "lib/model/saved_files.h"
#include "raft_fsm/store/keys.h"
#include "raft_fsm/store/records.h"
#include "raft_fsm/store/rollouts.h"
#include "tests/simulation/callers.h"
#include "tests/simulation/coverage.h"
#include "tests/simulation/inbox_checks.h"
#include "tests/simulation/version_checks.h"
#include "tests/simulation/world.h"
#include <string.h>

/* What the servers must have for a name. */
struct kept {
    char name[LIMIT_CHILD_NAME_SIZE + 1];
    uint64_t create_index;
    unsigned version;
    uint64_t epoch;          /* under which `version` was committed */
    unsigned copied_version; /* in the copy of the last recovery */
    uint64_t replaced_index; /* of the last upload */
    bool is_of_service;
    bool is_from_copy; /* nothing has been committed since a recovery */
};

static struct {
    GArray *versions;   /* struct state_version, by number */
    GArray *kept;       /* struct kept */
    GArray *removed;    /* struct kept: what must return with its name */
    GHashTable *trials; /* name → struct trial_start, of its latest assignment */
    unsigned era;
    unsigned first_of_era; /* the first version that was made after the last recovery */
} checks;

void state_checks_open(void)
{
    checks.versions = g_array_new(FALSE, FALSE, sizeof(struct state_version));
    checks.kept = g_array_new(FALSE, FALSE, sizeof(struct kept));
    checks.removed = g_array_new(FALSE, FALSE, sizeof(struct kept));
    checks.trials = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free);
    checks.era = checks.first_of_era = 0;
    version_add((struct state_version){.is_committed = true});
}

void state_checks_close(void)
{
    g_array_unref(checks.versions);
    g_array_unref(checks.kept);
    g_array_unref(checks.removed);
    g_hash_table_unref(checks.trials);
}

unsigned version_add(struct state_version version)
{
    g_array_append_val(checks.versions, version);
    return checks.versions->len - 1;
}

struct state_version *version_get(unsigned number)
{
    g_assert(number < checks.versions->len);
    return &g_array_index(checks.versions, struct state_version, number);
}

static struct kept *find_kept(const char *name)
{
    EACH_ELEMENT (struct kept, kept, checks.kept)
        if (strcmp(kept->name, name) == 0) return kept;
    return NULL;
}

unsigned version_committed(const char *name)
{
    const struct kept *kept = find_kept(name);
    return kept != NULL ? kept->version : 0;
}

static unsigned parse_version(const char *text)
{
    return text != NULL ? (unsigned)strtoul(text, NULL, 10) : 0;
}

/* ---- trials */

/* A rollback withdraws nothing from a workload that already had the release's spec before. */
static bool is_withdrawn(const struct state *state, uint64_t number, const char *workload)
{
    const struct rollout *rollout = state_rollout(state, number);
    if (rollout == NULL || rollout_rollback(state, rollout) == NULL) return false;
    const struct change *change = rollout_find_change(rollout, workload);
    return change == NULL || change->from == NULL || change->tries_secrets ||
           !spec_equal(change->from->spec, change_spec(change));
}

/* A child that has ended its assignment on trial must not keep the state of a release that is
 * rolled back, unless an operator has replaced that state, or the store has lost the checkpoint. */
static void check_return(const struct state *state, const char *name, struct trial_start *start)
{
    g_autoptr(child_scope) child = state_child_or_sleeper(state, name);
    bool was_waiting = start->is_waiting;
    start->is_waiting = false;
    if (child == NULL || child->removing || child->create_index > start->index) return;
    if (child->rare->trial != NULL && child->rare->trial->index == start->index) {
        start->is_waiting = child->node == NULL;
        return;
    }
    if (saved_files_find_content(child->files, start->files.content_id).lost) return;
    if (was_waiting && is_withdrawn(state, start->rollout, child_workload_name(child)) &&
        saved_files_current(child->files).origin == ORIGIN(SAVE) &&
        parse_version(stored_state_text(child->stored)) != start->version)
        world_fail("%s keeps the state of a release that has served nobody", name);
}

void state_checks_follow_trials(const struct state *state)
{
    EACH_HASH_KEY (const char, name, checks.trials)
        check_return(state, name, g_hash_table_lookup(checks.trials, name));
    EACH_CHILD (child, walk_children(state, NULL)) {
        if (child->node == NULL) continue;
        const struct trial_start *known = g_hash_table_lookup(checks.trials, child->name);
        if (child->rare->trial == NULL) {
            g_hash_table_remove(checks.trials, child->name);
        } else if (known == NULL || known->index != child->rare->trial->index) {
            struct trial_start start = {.index = child->rare->trial->index,
                                        .rollout = child->rare->trial->rollout,
                                        .version = parse_version(stored_state_text(child->stored)),
                                        .files = saved_files_newest(child->files)};
            g_hash_table_insert(checks.trials, g_strdup(child->name),
                                g_memdup2(&start, sizeof start));
        }
    }
}

const struct trial_start *state_checks_discarded(const struct state *state,
                                                 const struct child_record *child)
{
    const struct trial_start *start = g_hash_table_lookup(checks.trials, child->name);
    if (start == NULL) world_fail("%s has lost data, though it was not on trial", child->name);
    else if (start->has_replied) world_fail("%s has lost data after it has replied", child->name);
    else if (child->node != NULL && child->epoch != state_index(state))
        world_fail("%s has lost data while it is assigned", child->name);
    else return start;
    return NULL;
}

static void follow_discard(const struct state *state, const struct child_record *child,
                           struct kept *kept)
{
    const struct trial_start *start = state_checks_discarded(state, child);
    if (start == NULL) return;
    coverage_count(COVERED_STATE_DISCARDED);
    for (; kept->version > start->version; kept->version = version_get(kept->version)->parent) {
        struct state_version *version = version_get(kept->version);
        if (version->attempt != NULL) world_fail("an addition to %s is discarded", kept->name);
        version->is_discarded = true;
    }
}

static unsigned last_undiscarded(unsigned number)
{
    while (version_get(number)->is_discarded)
        number = version_get(number)->parent;
    return number;
}

/* ---- commits */

static void check_refusal(const struct counter_attempt *attempt)
{
    if (attempt->is_committed && attempt->is_refused)
        world_fail("a call to %s was refused, but has taken effect", attempt->operation->name);
}

static bool descends_from(unsigned number, unsigned ancestor)
{
    while (number > ancestor)
        number = version_get(number)->parent;
    return number == ancestor;
}

/* Whether it was made between the copy and the last recovery. */
static bool is_lost(const struct kept *kept, unsigned number)
{
    return number < checks.first_of_era && !descends_from(kept->copied_version, number);
}

static unsigned version_that_set_alarm(unsigned number)
{
    uint64_t alarm_at_ms = version_get(number)->alarm_at_ms;
    while (number != 0 && version_get(version_get(number)->parent)->alarm_at_ms == alarm_at_ms)
        number = version_get(number)->parent;
    return number;
}

static void commit_version(const struct kept *kept, unsigned number)
{
    struct state_version *version = version_get(number);
    if (version->is_committed && checks.era > 0) return;
    version->is_committed = true;
    if (version->attempt == NULL) return;
    struct counter_operation *operation = version->attempt->operation;
    if (operation->committed_as != 0 && !is_lost(kept, operation->committed_as))
        world_fail("an addition to %s has counted twice, in versions %u and %u", operation->name,
                   operation->committed_as, number);
    operation->committed_as = number;
    version->attempt->is_committed = true;
    check_refusal(version->attempt);
}

static void commit(const struct child_record *child, unsigned version)
{
    if (find_kept(child->name) == NULL) {
        struct kept first = {.create_index = child->create_index,
                             .is_of_service = child->spec->service != NULL && !child->rare->surge};
        g_strlcpy(first.name, child->name, sizeof first.name);
        g_array_append_val(checks.kept, first);
    }
    struct kept *kept = find_kept(child->name);
    if (child->epoch < kept->replaced_index)
        world_fail("a process of %s has overwritten the state of an upload", child->name);
    unsigned ancestor = version, oldest_new = version;
    for (; ancestor > kept->version; ancestor = version_get(ancestor)->parent) {
        commit_version(kept, ancestor);
        oldest_new = ancestor;
    }
    /* After a recovery, a process that is adopted may have missed a version in the copy. */
    bool may_differ = callers_use(child->name) ? kept->is_from_copy : checks.era > 0;
    /* The lost history may have replaced a process before its last version was committed. Its node
     * can report that version first, and the successor's then prevails. */
    bool is_successor = child->epoch > kept->epoch && oldest_new < checks.first_of_era;
    kept->is_from_copy = false;
    if (ancestor != kept->version && !may_differ && !is_successor)
        world_fail("version %u of %s is replaced by %u, which does not descend from it",
                   kept->version, child->name, version);
    if (version_get(version)->parent > kept->version) coverage_count(COVERED_COMMIT_SHARED);
    trace("version %u of %s is committed", version, child->name);
    kept->epoch = child->epoch;
    kept->version = version;
}

static void follow_write(const struct state *state, const Brood__StateRequest *request,
                         const Brood__StateResponse *response)
{
    if (request->change == NULL || request->change->text == NULL) return;
    if (trader_named(request->name) != NOBODY) return; /* its states are deeds */
    if (response->refusal != BROOD__STATE_RESPONSE__REFUSAL__NONE) {
        coverage_count(COVERED_WRITE_FENCED);
        return;
    }
    struct child_record *child = state_child_or_sleeper(state, request->name);
    if (child == NULL) return; /* the same report has completed its removal */
    if (child->epoch != request->epoch)
        world_fail("an earlier epoch of %s has stored its state", child->name);
    if (request->handoff) coverage_count(COVERED_HANDOFF_EXPORTED);
    commit(child, parse_version(request->change->text));
    child_unref(child);
}

/* Returns false if the name has been removed. */
static bool check_kept(const struct state *state, struct kept *kept)
{
    struct child_record *child = state_child_or_sleeper(state, kept->name);
    bool exists = child != NULL && !child->removing && child->create_index == kept->create_index;
    /* An earlier recovery may have lost the key, so that the nodes now report its successor. */
    bool may_be_recreated = child != NULL && kept->is_from_copy && checks.era > 1;
    if (exists) {
        unsigned stored = parse_version(stored_state_text(child->stored));
        if (version_checks_is_requested(child->files)) kept->version = stored;
        if (stored < kept->version) follow_discard(state, child, kept);
        /* An alarm may outlast its reply, if a new agent has read that. It then fires again, which
         * callers_unsettled checks. */
        uint64_t alarm_at_ms = version_get(stored)->alarm_at_ms;
        if (stored != kept->version)
            world_fail("%s has version %u instead of %u", kept->name, stored, kept->version);
        else if (alarm_at_ms != 0 && child->stored->alarm_at_ms != alarm_at_ms &&
                 !is_lost(kept, version_that_set_alarm(stored)))
            world_fail("%s does not have the alarm of its version %u", kept->name, stored);
    } else if (callers_use(kept->name) && !key_name_is_temporary(kept->name) && !may_be_recreated) {
        world_fail("%s is gone, though nobody has removed it", kept->name);
    }
    if (child != NULL) child_unref(child);
    return exists;
}

/* A key that goes while its service stays may have been deleted on request. */
static void expect_return(const struct state *state, struct kept kept)
{
    g_autofree char *service = key_name_service(kept.name);
    if (!kept.is_of_service || checks.era > 0) return;
    if (service != NULL && state_service(state, service) != NULL) return;
    g_array_append_val(checks.removed, kept);
}

/* Returns false once the name has returned, however late. The process may have
 * handed off a later version while it stopped. */
static bool check_removed(const struct state *state, struct kept *kept)
{
    g_autoptr(child_scope) child = state_child_or_sleeper(state, kept->name);
    if (child == NULL || child->removing) return true;
    unsigned stored = parse_version(stored_state_text(child->stored));
    if (stored < kept->version) follow_discard(state, child, kept);
    if (stored < kept->version)
        world_fail("%s has returned with version %u instead of %u", kept->name, stored,
                   kept->version);
    return false;
}

/* From now on, the counters must keep what the copy has. */
static void follow_recovery(const struct state *state)
{
    for (unsigned i = 0; callers_counter(i) != NULL; i++) {
        g_autoptr(child_scope) child = state_child_or_sleeper(state, callers_counter(i));
        if (child == NULL || find_kept(child->name) != NULL) continue;
        struct kept kept = {.create_index = child->create_index,
                            .version = parse_version(stored_state_text(child->stored)),
                            .is_from_copy = true};
        kept.copied_version = kept.version;
        g_strlcpy(kept.name, child->name, sizeof kept.name);
        g_array_append_val(checks.kept, kept);
    }
}

/* The simulated archives have no state. */
static void follow_upload(const struct state *state, const char *name)
{
    struct kept *kept = find_kept(name);
    if (kept == NULL) return;
    kept->version = 0;
    kept->replaced_index = state_index(state);
}

void state_checks_applied(const struct state *state, const Brood__Command *command,
                          const struct apply_result *result)
{
    if (command->kind_case == BROOD__COMMAND__KIND_BEGIN_ERA) follow_recovery(state);
    if (command->kind_case == BROOD__COMMAND__KIND_REPLACE_FILES && result->changed &&
        result->fault.code == FAULT_NONE && result->original_index == 0)
        follow_upload(state, command->replace_files->name);
    for (guint i = 0; result->states != NULL && i < result->states->len; i++)
        follow_write(state, command->report->report->states[i], result->states->pdata[i]);
    for (guint i = checks.kept->len; i > 0; i--) {
        struct kept *kept = &g_array_index(checks.kept, struct kept, i - 1);
        if (check_kept(state, kept)) continue;
        expect_return(state, *kept);
        g_array_remove_index(checks.kept, i - 1);
    }
    for (guint i = checks.removed->len; i > 0; i--)
        if (!check_removed(state, &g_array_index(checks.removed, struct kept, i - 1)))
            g_array_remove_index(checks.removed, i - 1);
}

void state_checks_recovered(void)
{
    checks.era++;
    checks.first_of_era = checks.versions->len;
    g_array_set_size(checks.kept, 0);
    g_array_set_size(checks.removed, 0);
    g_hash_table_remove_all(checks.trials);
}

unsigned state_checks_era(void)
{
    return checks.era;
}

/* ---- what callers are told */

static bool is_result_of(unsigned version, const struct counter_operation *operation)
{
    const struct counter_attempt *attempt = version_get(version)->attempt;
    return attempt != NULL && attempt->operation == operation;
}

void state_checks_replied(const struct counter_attempt *attempt, unsigned version,
                          bool may_be_stale)
{
    const struct counter_operation *operation = attempt->operation;
    struct trial_start *start = g_hash_table_lookup(checks.trials, operation->name);
    bool is_replayed = operation->adds && !attempt->is_committed; /* from a receipt */
    if (start != NULL && attempt->epoch >= start->index && !is_replayed) start->has_replied = true;
    if (!version_get(version)->is_committed || version_get(version)->is_discarded)
        world_fail("a reply reveals version %u of %s, which is not committed", version,
                   operation->name);
    else if (operation->adds && !is_result_of(version, operation))
        world_fail("an addition to %s returns version %u, but has resulted in %u", operation->name,
                   version, operation->committed_as);
    else if (!operation->adds && version < last_undiscarded(attempt->oldest_allowed) &&
             !may_be_stale && operation->era == checks.era)
        world_fail("a read of %s returns version %u, after %u was committed", operation->name,
                   version, attempt->oldest_allowed);
    if (operation->adds) coverage_count(is_replayed ? COVERED_CALL_REPLAYED : COVERED_CALL_STORED);
    if (operation->adds && checks.era > 0) coverage_count(COVERED_CALL_AFTER_RECOVERY);
}

void state_checks_refused(struct counter_attempt *attempt)
{
    attempt->is_refused = true;
    check_refusal(attempt);
}
