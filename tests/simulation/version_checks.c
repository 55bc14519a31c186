#include "tests/simulation/version_checks.h"
#include "lib/base/each.h"
#include "lib/base/message.h"
#include "raft_fsm/store/keys.h"
#include "raft_fsm/store/versions.h"
#include "tests/simulation/checks.h"
#include "tests/simulation/coverage.h"
#include "tests/simulation/server.h"
#include "tests/simulation/workload.h"
#include <inttypes.h>

#define MARK_MS (5 * 60 * 1000)
#define RECENT_COUNT 10

/* What a child had while one version was its newest. */
struct period {
    uint64_t number, content_id, alarm_at;
    char *text;
    bool has_state; /* the two fields above are known: a report may have changed them once more */
    uint64_t began_at, ended_at, ended_ms;
    bool is_held;
};

static struct {
    GHashTable *periods;  /* "FILES_ID NAME" → GArray of struct period, oldest first */
    GHashTable *requests; /* the id of a restore → its Brood__RestoreRequest */
    bool has_recovered;
    moment until;
} checks;

static void period_clear(void *data)
{
    g_free(((struct period *)data)->text);
}

void version_checks_open(void)
{
    checks.periods =
        g_hash_table_new_full(g_str_hash, g_str_equal, g_free, (GDestroyNotify)g_array_unref);
    checks.requests = g_hash_table_new_full(NULL, NULL, NULL, message_free);
    checks.has_recovered = false;
}

void version_checks_close(void)
{
    g_hash_table_unref(checks.periods);
    g_hash_table_unref(checks.requests);
}

static GArray *periods_of(const struct named_files *list)
{
    char *key = g_strdup_printf("%" PRIu64 " %s", saved_files_id(list->files), list->name);
    GArray *periods = g_hash_table_lookup(checks.periods, key);
    if (periods != NULL) {
        g_free(key);
        return periods;
    }
    periods = g_array_new(FALSE, FALSE, sizeof(struct period));
    g_array_set_clear_func(periods, period_clear);
    g_hash_table_insert(checks.periods, key, periods);
    return periods;
}

static const Brood__RestoreRequest *request_of(const struct saved_files *files)
{
    const struct version current = saved_files_current(files);
    if (current.origin != ORIGIN(RESTORE)) return NULL;
    uint64_t id = saved_files_find(files, current.number - 1).replaced_by;
    return g_hash_table_lookup(checks.requests, GSIZE_TO_POINTER(id));
}

bool version_checks_is_requested(const struct saved_files *files)
{
    return request_of(files) != NULL;
}

static void check_restore(const struct named_files *list, const GArray *periods)
{
    const Brood__RestoreRequest *request = request_of(list->files);
    if (request == NULL) return;
    coverage_count(request->has_version ? COVERED_VERSION_RESTORED : COVERED_SERVICE_RESTORED);
    EACH_ELEMENT (const struct period, period, periods)
        if (period->number == request->version &&
            period->content_id != saved_files_current(list->files).content_id)
            world_fail("%s has not got the files of version %" PRIu64, list->name, period->number);
}

static void check_period(const struct state *state, const struct named_files *list,
                         const struct period *period)
{
    const struct version version = saved_files_find(list->files, period->number);
    bool passes_mark = period->began_at / MARK_MS < period->ended_at / MARK_MS;
    bool is_recent = period->number + RECENT_COUNT >= saved_files_current(list->files).number;
    bool is_young = state_steady_ms(state) < period->ended_ms + SIMULATED_KEEP_MS;
    if (version.number == 0) {
        coverage_count(COVERED_VERSION_EXPIRED);
        if (period->is_held || (is_young && (passes_mark || is_recent)))
            world_fail("version %" PRIu64 " of %s is gone too early: the newest is %" PRIu64 "%s%s",
                       period->number, list->name, saved_files_current(list->files).number,
                       period->is_held ? ", and it was held" : "",
                       passes_mark ? ", and it had a mark" : "");
        return;
    }
    g_autofree char *text = saved_files_state(list->files, period->number);
    if (version.content_id != period->content_id ||
        (period->has_state &&
         (g_strcmp0(text, period->text) != 0 || version.alarm_at != period->alarm_at)))
        world_fail("version %" PRIu64 " of %s has other data than it had then", period->number,
                   list->name);
}

/* Returns whether the list has a new version. */
static bool follow_list(const struct state *state, const Brood__Command *command,
                        const struct named_files *list, GArray *periods)
{
    const struct version current = saved_files_current(list->files);
    struct period *last =
        periods->len > 0 ? &g_array_index(periods, struct period, periods->len - 1) : NULL;
    /* A late upload can create a purged key anew, under the same id. */
    if (last != NULL && current.number <= last->number &&
        (current.number < last->number || current.content_id != last->content_id)) {
        g_array_set_size(periods, 0);
        last = NULL;
    }
    bool is_new = last == NULL || last->number != current.number;
    if (is_new && last != NULL) {
        last->ended_at = command->at_ms;
        last->ended_ms = state_steady_ms(state);
        last->has_state &= current.origin == ORIGIN(SAVE) && current.number == last->number + 1;
        last->is_held = current.origin != ORIGIN(SAVE) && current.origin != ORIGIN(DELETION) &&
                        current.number == last->number + 1;
    }
    if (is_new) {
        check_restore(list, periods);
        struct period period = {.number = current.number, .content_id = current.content_id};
        g_array_append_val(periods, period);
        last = &g_array_index(periods, struct period, periods->len - 1);
    }
    /* The list keeps its dates in order, even if a clock is set back. */
    last->began_at = MAX(current.saved_at, periods->len > 1 ? last[-1].began_at : 0);
    g_autoptr(child_scope) child = state_child_or_sleeper(state, list->name);
    last->has_state = child != NULL && child->files == list->files;
    if (!last->has_state) return is_new;
    string_set(&last->text, stored_state_text(child->stored));
    last->alarm_at = child->stored != NULL ? child->stored->alarm_at_ms : 0;
    return is_new;
}

void version_checks_applied(const struct state *state, const Brood__Command *command,
                            const struct apply_result *result)
{
    if (result->restore != NULL && result->fault.code == FAULT_NONE)
        g_hash_table_insert(checks.requests, GSIZE_TO_POINTER(result->restore->id),
                            message_copy(&result->restore->request->base));
    if (command->kind_case == BROOD__COMMAND__KIND_KEY_REQUEST &&
        command->key_request->kind == BROOD__KEY_REQUEST__KIND__BRING_BACK)
        g_hash_table_insert(checks.requests, GSIZE_TO_POINTER(state_index(state)),
                            message_new(&brood__restore_request__descriptor));
    checks.has_recovered |=
        checks_precedes_era(state) || command->kind_case == BROOD__COMMAND__KIND_BEGIN_ERA;
    if (checks.has_recovered) return;
    g_autofree char *after = NULL;
    g_autoptr(GPtrArray) lists = state_files_page(state, &after, SIZE_MAX);
    EACH_POINTER (const struct named_files, list, lists) {
        GArray *periods = periods_of(list);
        bool is_new = follow_list(state, command, list, periods);
        if (!is_new && command->kind_case != BROOD__COMMAND__KIND_DROP_VERSIONS) continue;
        for (guint i = periods->len - 1; i-- > 0;) {
            const struct period *period = &g_array_index(periods, struct period, i);
            check_period(state, list, period);
            if (saved_files_find(list->files, period->number).number == 0)
                g_array_remove_index(periods, i);
        }
    }
}

/* ---- the operator */

/* The checks of stored states would take a restored one for a loss. */
static Brood__Command *restore_new(const struct state *state, const struct named_files *list)
{
    g_autoptr(child_scope) child = state_child_or_sleeper(state, list->name);
    g_autoptr(GArray) versions = saved_files_list(list->files);
    if (child == NULL || child->spec->channel || child->stored != NULL) return NULL;
    const struct version *version =
        &g_array_index(versions, struct version, random_below(RANDOM_FILES, versions->len));
    Brood__RestoreVersions *restore = message_new(&brood__restore_versions__descriptor);
    Brood__RestoreRequest *request = restore->request =
        message_new(&brood__restore_request__descriptor);
    bool is_of_service = child->is_worker && random_happens(RANDOM_FILES, 700);
    restore->name = g_strdup(is_of_service ? child->spec->service : list->name);
    if (!is_of_service) MESSAGE_SET(request, version, version->number);
    else if (version->replaced_by != 0) MESSAGE_SET(request, undo, version->replaced_by);
    else if (version->last_checkpoint != 0)
        MESSAGE_SET(request, before_release, version->last_checkpoint);
    else MESSAGE_SET(request, at, version->saved_at);
    MESSAGE_SET(request, abandon_data, random_happens(RANDOM_FILES, 200));
    Brood__Command *command = message_new(&brood__command__descriptor);
    command->kind_case = BROOD__COMMAND__KIND_RESTORE_VERSIONS;
    command->restore_versions = restore;
    command->idempotency_key =
        g_strdup_printf("restore %s (%" PRIu64 ")", restore->name, (uint64_t)world_now());
    return command;
}

static void restore_some(void *data)
{
    if (world_now() >= checks.until) return;
    world_in(random_below(RANDOM_FILES, 30 * SECOND), NULL, restore_some, NULL, data);
    if (servers_leader() == NULL) return;
    const struct state *state = server_state(servers_leader());
    g_autofree char *after = NULL;
    g_autoptr(GPtrArray) lists = state_files_page(state, &after, SIZE_MAX);
    if (lists->len == 0) return;
    Brood__Command *command =
        restore_new(state, lists->pdata[random_below(RANDOM_FILES, lists->len)]);
    if (command != NULL) workload_submit(command, NULL, NULL);
}

void version_checks_begin_restores(moment until)
{
    checks.until = until;
    world_in(15 * SECOND, NULL, restore_some, NULL, NULL);
}
