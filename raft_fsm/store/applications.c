#include "raft_fsm/store/applications.h"
#include "lib/base/compare.h"
#include "lib/base/message.h"
#include "lib/base/shared_string.h"
#include "lib/model/limits.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/store/applications_internal.h"
#include "raft_fsm/store/rollouts.h"
#include "raft_fsm/store/secret_store.h"
#include "raft_fsm/store/workloads.h"
#include <string.h>

/* ------------------------------------------------------------------ records */

typedef int (*entry_order)(const struct release_entry *left, const struct release_entry *right);

static int compare_by_name(const struct release_entry *left, const struct release_entry *right)
{
    return strcmp(left->name, right->name) ?: compare_unsigned(left->release, right->release);
}

static int compare_by_release(const struct release_entry *left, const struct release_entry *right)
{
    return compare_unsigned(left->release, right->release) ?: strcmp(left->name, right->name);
}

static int compare_by_rollout(const char *a, const char *b)
{
    const struct release *left = (const void *)a, *right = (const void *)b;
    return compare_unsigned(left->rollout, right->rollout)
               ?: strcmp(left->application, right->application);
}

/* The position in `entries` of the first entry that follows `key` in that order. */
static size_t position_after(const struct application *application, entry_order order,
                             const struct release_entry *key)
{
    size_t low = order == compare_by_name ? 0 : application->n_entries;
    size_t high = low + application->n_entries;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (order(application->entries[middle], key) <= 0) low = middle + 1;
        else high = middle;
    }
    return low;
}

/* Takes ownership of the shared string. The name follows the entry in its allocation. */
static struct release_entry *entry_copy(const struct release_entry *entry, const char *git_sha)
{
    size_t size = strlen(entry->name) + 1;
    struct release_entry *copy = g_malloc(sizeof *copy + size);
    *copy = *entry;
    copy->name = memcpy(copy + 1, entry->name, size);
    copy->git_sha = git_sha;
    if (entry->revision != NULL) revision_ref(entry->revision);
    return copy;
}

static void entry_free(struct release_entry *entry)
{
    revision_unref(entry->revision);
    shared_string_unref(entry->git_sha);
    g_free(entry);
}

static void release_free(struct release *release)
{
    shared_string_unref(release->git_sha);
    shared_string_unref(release->message);
    shared_string_unref(release->by);
    shared_string_unref(release->caller);
    message_free(release->supervisor);
    g_free(release);
}

struct application *application_of_name(const char *name)
{
    return name != NULL ? (void *)(name - offsetof(struct application, name)) : NULL;
}

static struct application *application_new(const char *name)
{
    size_t size = strlen(name) + 1;
    struct application *application = g_malloc0(sizeof *application + size);
    g_atomic_ref_count_init(&application->references);
    memcpy(application->name, name, size);
    return application;
}

void application_unref(struct application *application)
{
    if (!g_atomic_int_dec_and_test(&application->references)) return;
    EACH_REPEATED (struct release_entry, entry, application, entries)
        entry_free(entry);
    EACH_REPEATED (struct release, release, application, releases)
        release_free(release);
    g_free(application->entries);
    g_free(application->releases);
    g_free(application);
}

static void unref_record(char *name)
{
    application_unref(application_of_name(name));
}

struct applications *applications_new(void)
{
    struct applications *store = g_new0(struct applications, 1);
    store->all = name_set_new(NULL, unref_record);
    store->by_rollout = name_set_new_ordered(compare_by_rollout);
    return store;
}

void applications_free(struct applications *applications)
{
    name_set_free(applications->by_rollout);
    name_set_free(applications->all);
    g_free(applications);
}

/* ------------------------------------------------------------- applications */

const char *application_name(const char *workload, const struct spec *spec)
{
    return application_is_named(spec->application) ? spec->application : workload;
}

const char *child_application(const struct child_record *child)
{
    return application_name(child_workload_name(child), child->spec);
}

bool application_has_supervisor(const struct state *state, const char *name)
{
    return application_is_named(name) && state_supervisor(state, name) != NULL;
}

bool application_is_unused(const struct state *state, const char *name)
{
    const struct application *record = state_application(state, name);
    struct record_walk workloads = walk_workloads_of(state, name, NULL);
    g_autoptr(GPtrArray) secrets = state_secrets(state, secret_scope_of(name, ""));
    return application_has_supervisor(state, name) && workloads.next(&workloads) == NULL &&
           (record == NULL || record->n_entries == 0) && secrets->len == 0;
}

const struct workload *application_lone_workload(const struct state *state, const char *name)
{
    const struct workload *workload = state_workload(state, name);
    if (workload == NULL || application_is_named(workload->wanted->spec->application)) return NULL;
    return workload;
}

const struct application *state_application(const struct state *state, const char *name)
{
    return application_of_name(name_set_get(state->applications->all, name));
}

static const void *next_application(struct record_walk *walk)
{
    return application_of_name(name_cursor_next(&walk->names));
}

struct record_walk walk_applications(const struct state *state, const char *after)
{
    return (struct record_walk){next_application,
                                .names = name_set_after(state->applications->all, after)};
}

bool application_is_single(const struct application *application)
{
    return application != NULL && application_newest(application)->supervisor == NULL;
}

const struct spec *application_stored_spec(const struct state *state, const char *application,
                                           const char *workload)
{
    const struct workload *found = state_workload(state, workload);
    if (found == NULL) return NULL;
    const struct spec *spec = found->wanted->spec;
    return strcmp(application_name(workload, spec), application) == 0 ? spec : NULL;
}

/* The position after the workload's last entry up to a release. */
static size_t end_of_entries(const struct application *application, const char *workload,
                             uint64_t number)
{
    struct release_entry key = {.name = (char *)workload,
                                .release = (uint32_t)MIN(number, RELEASE_NOW)};
    return application != NULL ? position_after(application, compare_by_name, &key) : 0;
}

/* The entry before a position, if it is the workload's. */
static struct release_entry *entry_before(const struct application *application, size_t position,
                                          const char *workload)
{
    struct release_entry *entry = position > 0 ? application->entries[position - 1] : NULL;
    return entry != NULL && strcmp(entry->name, workload) == 0 ? entry : NULL;
}

const struct release_entry *application_entry(const struct application *application,
                                              const char *workload, uint64_t number)
{
    return entry_before(application, end_of_entries(application, workload, number), workload);
}

static const struct release_entry *last_entry(const struct application *application,
                                              const char *workload)
{
    return application_entry(application, workload, RELEASE_NOW);
}

GPtrArray *applications_listing(const struct state *state, const char *workload)
{
    GPtrArray *found = g_ptr_array_new();
    const struct application *own = state_application(state, workload);
    if (last_entry(own, workload) != NULL) g_ptr_array_add(found, (void *)own);
    EACH_SUPERVISOR (supervisor, state, NULL) {
        const struct application *other = state_application(state, supervisor->name);
        if (other != own && last_entry(other, workload) != NULL)
            g_ptr_array_add(found, (void *)other);
    }
    return found;
}

const struct application *state_application_of(const struct state *state, const char *workload)
{
    const struct workload *found = state_workload(state, workload);
    if (found != NULL)
        return state_application(state, application_name(workload, found->wanted->spec));
    g_autoptr(GPtrArray) candidates = applications_listing(state, workload);
    const struct application *latest = NULL;
    uint64_t latest_rollout = 0;
    EACH_POINTER (const struct application, application, candidates) {
        const struct release_entry *entry = last_entry(application, workload);
        if (entry == NULL || entry_has_left(entry) || entry->rollout < latest_rollout) continue;
        latest = application;
        latest_rollout = entry->rollout;
    }
    return latest;
}

const char *application_named_by(const struct state *state, const char *name)
{
    const struct workload *workload = state_workload(state, name);
    if (application_has_supervisor(state, name)) return name;
    if (workload != NULL) return application_name(name, workload->wanted->spec);
    const struct application *former = state_application_of(state, name);
    return former != NULL ? former->name : name;
}

/* ------------------------------------------------------------------ entries */

GPtrArray *workload_entries(const struct application *application, const char *workload)
{
    GPtrArray *entries = g_ptr_array_new();
    size_t position = end_of_entries(application, workload, RELEASE_NOW);
    for (struct release_entry *entry;
         (entry = entry_before(application, position, workload)) != NULL; position--)
        g_ptr_array_add(entries, entry);
    return entries;
}

GPtrArray *application_content(const struct application *application, uint64_t number)
{
    GPtrArray *content = g_ptr_array_new();
    if (application == NULL) return content;
    const char *previous = NULL;
    EACH_REPEATED (const struct release_entry, any, application, entries) {
        if (g_strcmp0(previous, any->name) == 0) continue;
        previous = any->name;
        const struct release_entry *entry = application_entry(application, any->name, number);
        if (entry != NULL) g_ptr_array_add(content, (void *)entry);
    }
    return content;
}

/* The entries of the releases in a closed range of numbers. */
static GPtrArray *entries_between(const struct application *application, uint64_t first,
                                  uint64_t last)
{
    GPtrArray *entries = g_ptr_array_new();
    if (application == NULL) return entries;
    struct release_entry key = {.name = (char *)"", .release = (uint32_t)MIN(first, RELEASE_NOW)};
    size_t end = 2 * (size_t)application->n_entries;
    for (size_t at = position_after(application, compare_by_release, &key);
         at < end && application->entries[at]->release <= last; at++)
        g_ptr_array_add(entries, application->entries[at]);
    return entries;
}

GPtrArray *release_entries(const struct application *application, uint64_t number)
{
    return entries_between(application, number, number);
}

/* ----------------------------------------------------------------- releases */

/* The oldest kept release whose number is at least `number`, or NULL. */
static const struct release *first_release_from(const struct application *application,
                                                uint64_t number)
{
    guint low = 0, high = application->n_releases;
    while (low < high) {
        guint middle = low + (high - low) / 2;
        if (application->releases[middle]->number < number) low = middle + 1;
        else high = middle;
    }
    return low < application->n_releases ? application->releases[low] : NULL;
}

const struct release *application_release(const struct application *application, uint64_t number)
{
    if (application == NULL) return NULL;
    const struct release *release = first_release_from(application, number);
    return release != NULL && release->number == number ? release : NULL;
}

const struct release *application_newest(const struct application *application)
{
    if (application == NULL) return NULL;
    return application->releases[application->n_releases - 1];
}

uint32_t release_origin(const struct release *release)
{
    return release->origin != 0 && !release->partial ? release->origin : release->number;
}

bool release_has_only_set_secrets(const struct release *release)
{
    return release->kind == RELEASE_KIND(SECRETS) && release->repeats &&
           release->status == RELEASE_STATUS(SUCCEEDED);
}

static bool has_workloads(const struct application *application, uint64_t number)
{
    EACH_REPEATED (const struct release_entry, entry, application, entries) {
        if (entry->release > number || entry->revision == NULL) continue;
        const struct release_entry *in_force = application_entry(application, entry->name, number);
        if (in_force != NULL && in_force->revision != NULL) return true;
    }
    return false;
}

/* The newest release below a number that has not been rolled back. */
static const struct release *find_release(const struct application *application, uint64_t below,
                                          bool must_be_good)
{
    if (application == NULL) return NULL;
    for (guint i = application->n_releases; i > 0; i--) {
        const struct release *release = application->releases[i - 1];
        if (release->number >= below || release->rolled_back_by != 0) continue;
        if (!must_be_good) return release;
        if (release->worked && has_workloads(application, release->number)) return release;
    }
    return NULL;
}

const struct release *application_last_good(const struct application *application, uint64_t below)
{
    return find_release(application, below, true);
}

const struct release *application_rollback_target(const struct application *application)
{
    const struct release *current = application_newest(application);
    if (current == NULL) return NULL;
    if (current->returns_to != 0) {
        /* Repeating an incomplete rollback must not bring back the release that it was leaving. */
        if (current->partial || current->status != RELEASE_STATUS(SUCCEEDED))
            return application_release(application, current->returns_to);
        return application_last_good(application, current->origin);
    }
    if (current->repeats && current->status == RELEASE_STATUS(SUCCEEDED))
        return application_last_good(application, current->origin);
    const struct release *good = application_last_good(application, current->number);
    if (current->kind != RELEASE_KIND(REMOVE)) return good;
    const struct release *previous = find_release(application, current->number, false);
    bool was_complete = previous != NULL && (previous->status == RELEASE_STATUS(SUCCEEDED) ||
                                             previous->kind == RELEASE_KIND(REMOVE));
    return was_complete || good == NULL ? previous : good;
}

GPtrArray *rollout_releases(const struct state *state, uint64_t rollout)
{
    GPtrArray *releases = g_ptr_array_new();
    struct release key = {.application = "", .rollout = rollout};
    struct name_cursor cursor = name_set_after(state->applications->by_rollout, (char *)&key);
    for (const struct release *release;
         (release = (const void *)name_cursor_next(&cursor)) != NULL &&
         release->rollout == rollout;)
        g_ptr_array_add(releases, (void *)release);
    return releases;
}

char *release_name(const struct release *release)
{
    return g_strdup_printf("%s@%u", release->application, release->number);
}

/* A workload that a release only lists keeps its earlier number until that release succeeds. So
 * does a child that keeps its spec, while it awaits the release's values of secrets. */
static bool has_taken_effect(const struct application *application,
                             const struct release_entry *entry, bool awaits_secrets)
{
    const struct release *release = application_release(application, entry->release);
    if ((entry->changed && !awaits_secrets) || release == NULL) return true;
    return release->status == RELEASE_STATUS(SUCCEEDED) && release->rolled_back_by == 0;
}

struct release_label workload_release(const struct state *state, const char *workload,
                                      const struct spec *spec, bool awaits_secrets)
{
    const struct application *application =
        state_application(state, application_name(workload, spec));
    if (application == NULL) return (struct release_label){.number = 1};
    struct release_label fallback = {0};
    size_t position = end_of_entries(application, workload, RELEASE_NOW);
    for (const struct release_entry *entry;
         (entry = entry_before(application, position, workload)) != NULL; position--) {
        if (entry->revision == NULL || !spec_equal(entry_spec(entry), spec)) continue;
        struct release_label label = {entry->release, entry->git_sha};
        const struct release_entry *previous = entry_before(application, position - 1, workload);
        bool is_pending = awaits_secrets && spec_equal(entry_spec(previous), spec);
        if (has_taken_effect(application, entry, is_pending)) return label;
        if (fallback.number == 0) fallback = label;
    }
    return fallback;
}

struct release_label child_release_label(const struct state *state,
                                         const struct child_record *child)
{
    const char *name = child_workload_name(child);
    const struct change *change = state_change_in(state, LAYER_RELEASE, name);
    bool awaits =
        change != NULL && change->tries_secrets && child_secrets_rollout(state, child) == 0;
    struct release_label label = workload_release(state, name, child_assigned_spec(child), awaits);
    label.number = MAX(label.number, child_assigned_release(child)); /* if it has no entry */
    return label;
}

bool release_has_spec_of(const struct state *state, uint64_t number,
                         const struct child_record *child)
{
    const char *name = child_workload_name(child);
    const struct release_entry *entry = application_entry(
        state_application(state, application_name(name, child->spec)), name, number);
    return number == child->release || spec_equal(entry_spec(entry), child->spec);
}

/* ------------------------------------------------------------------ editing */

static struct release *release_copy(struct state *state, const struct release *release)
{
    struct release *copy = g_memdup2(release, sizeof *release);
    copy->git_sha = string_cache_get(state->strings, release->git_sha);
    copy->message = string_cache_get(state->strings, release->message);
    copy->by = string_cache_get(state->strings, release->by);
    copy->caller = string_cache_get(state->strings, release->caller);
    if (release->supervisor != NULL) copy->supervisor = message_copy(&release->supervisor->base);
    return copy;
}

/* Takes ownership of the release. */
static void insert_release(struct state *state, struct application *application,
                           struct release *release)
{
    release->application = application->name;
    application->releases =
        g_renew(struct release *, application->releases, application->n_releases + 1);
    application->releases[application->n_releases++] = release;
    if (release->rollout != 0) name_set_put(state->applications->by_rollout, (char *)release);
}

static void move_entries(struct application *application, size_t to, size_t from, size_t end)
{
    memmove(&application->entries[to], &application->entries[from],
            (end - from) * sizeof *application->entries);
}

/* Most applications have a few entries, for which a tree would triple the memory. */
static void insert_entry(struct application *application, struct release_entry *entry)
{
    size_t by_name = position_after(application, compare_by_name, entry);
    size_t by_release = position_after(application, compare_by_release, entry);
    size_t end = 2 * (size_t)application->n_entries;
    application->entries = g_renew(struct release_entry *, application->entries, end + 2);
    move_entries(application, by_release + 2, by_release, end);
    move_entries(application, by_name + 1, by_name, by_release);
    application->entries[by_name] = application->entries[by_release + 1] = entry;
    application->n_entries += 1;
}

struct application *application_edit(struct state *state, const char *name)
{
    struct application *old = (struct application *)state_application(state, name);
    if (old == NULL || g_atomic_int_get(&old->references) == 1) return old;
    struct application *copy = application_new(old->name);
    EACH_REPEATED (const struct release, release, old, releases)
        insert_release(state, copy, release_copy(state, release));
    copy->n_entries = old->n_entries;
    copy->entries = g_new(struct release_entry *, 2 * (size_t)old->n_entries);
    for (size_t i = 0; i < old->n_entries; i++) {
        const struct release_entry *entry = old->entries[i];
        size_t by_release = position_after(old, compare_by_release, entry) - 1;
        copy->entries[i] = entry_copy(entry, shared_string_ref(entry->git_sha));
        copy->entries[by_release] = copy->entries[i];
    }
    name_set_put(state->applications->all, copy->name);
    return copy;
}

struct release_entry *application_edit_entry(struct state *state, const char *application,
                                             const char *workload, uint64_t number)
{
    return (struct release_entry *)application_entry(application_edit(state, application), workload,
                                                     number);
}

struct release *release_edit(struct state *state, const struct release *release)
{
    uint64_t number = release->number;
    struct application *application = application_edit(state, release->application);
    return (struct release *)application_release(application, number);
}

struct application *application_add_release(struct state *state, const struct release *release)
{
    struct release *copy = release_copy(state, release); /* it may borrow from the application */
    struct application *application = application_edit(state, release->application);
    if (application == NULL) {
        application = application_new(release->application);
        name_set_put(state->applications->all, application->name);
    }
    insert_release(state, application, copy);
    return application;
}

void application_remove_entry(struct state *state, struct application *application,
                              const struct release_entry *entry)
{
    blobs_count_spec(state->blobs, entry_spec(entry), -1);
    size_t by_name = position_after(application, compare_by_name, entry) - 1;
    size_t by_release = position_after(application, compare_by_release, entry) - 1;
    entry_free(application->entries[by_name]);
    move_entries(application, by_name, by_name + 1, by_release);
    move_entries(application, by_release - 1, by_release + 1, 2 * (size_t)application->n_entries);
    application->n_entries -= 1;
}

void application_put_entry(struct state *state, struct application *application,
                           const struct release_entry *entry)
{
    struct release_entry *copy =
        entry_copy(entry, string_cache_get(state->strings, entry->git_sha));
    const struct release_entry *old = application_entry(application, copy->name, copy->release);
    if (old != NULL && old->release == copy->release)
        application_remove_entry(state, application, old);
    blobs_count_spec(state->blobs, entry_spec(copy), 1);
    insert_entry(application, copy);
}

void application_drop(struct state *state, const char *name)
{
    const struct application *application = state_application(state, name);
    if (application == NULL) return;
    EACH_REPEATED (const struct release, release, application, releases)
        name_set_remove(state->applications->by_rollout, (const char *)release);
    EACH_REPEATED (const struct release_entry, entry, application, entries)
        blobs_count_spec(state->blobs, entry_spec(entry), -1);
    g_autofree char *dropped = g_strdup(name); /* `name` may belong to the record */
    name_set_remove(state->applications->all, dropped);
    secrets_drop_workload(state, dropped);
}

static bool was_removed_before(const struct application *application, const char *workload,
                               uint64_t rollout)
{
    const struct release_entry *last = last_entry(application, workload);
    return last != NULL && last->revision == NULL && !last->moved && last->rollout < rollout;
}

bool purge_spares(const struct application *application, const char *workload,
                  const struct spec *own)
{
    return own != NULL && application != NULL &&
           was_removed_before(application, workload, UINT64_MAX) &&
           strcmp(application->name, application_name(workload, own)) != 0;
}

bool purge_spares_spec(const struct state *state, const struct spec *spec, const char *workload,
                       const struct spec *own)
{
    return spec != NULL &&
           purge_spares(state_application(state, application_name(workload, spec)), workload, own);
}

void applications_erase_workload(struct state *state, const char *workload, const struct spec *own,
                                 uint64_t last_rollout)
{
    g_autoptr(GPtrArray) applications = applications_listing(state, workload);
    EACH_POINTER (const struct application, found, applications) {
        if (purge_spares(found, workload, own)) continue;
        if (last_rollout != UINT64_MAX && was_removed_before(found, workload, last_rollout))
            continue;
        struct application *application = application_edit(state, found->name);
        g_assert(application != NULL);
        g_autoptr(GPtrArray) entries = workload_entries(application, workload);
        EACH_POINTER (const struct release_entry, entry, entries) {
            if (entry->rollout > last_rollout) continue;
            g_autoptr(spec_scope) spec =
                entry->revision != NULL ? spec_ref(entry_spec(entry)) : NULL;
            application_remove_entry(state, application, entry);
            if (spec != NULL) secrets_drop_spec(state, workload, spec);
        }
        if (application_is_single(application) && application->n_entries == 0)
            application_drop(state, application->name);
    }
}

/* ----------------------------------------------------------------- trimming */

/* Releases that supersede each other all fall back to the same spec, however many they are. Its
 * entry has the commit that their rollback must report. */
static bool is_fallback(const struct state *state, const struct release_entry *entry)
{
    const struct change *change = state_change_in(state, LAYER_RELEASE, entry->name);
    if (change == NULL || change->from == NULL) return false;
    return spec_equal(entry_spec(entry), change->from->spec) &&
           workload_release(state, entry->name, change->from->spec, false).number == entry->release;
}

/* `replaced_by` is the release that has replaced the entry for good, or RELEASE_NOW. */
static bool is_needed(const struct state *state, const struct application *application,
                      const struct release_entry *entry, uint64_t replaced_by)
{
    const struct release *user = first_release_from(application, entry->release);
    if (user == NULL || user->number >= replaced_by) return is_fallback(state, entry);
    if (user->number == entry->release) return true;
    /* Children that were deleted when they had ended, such as jobs, must not accumulate. */
    return replaced_by != RELEASE_NOW || entry->revision == NULL ||
           entry->revision->spec->restart == BROOD__RESTART_POLICY__PERMANENT ||
           state_change(state, entry->name) != NULL ||
           application_stored_spec(state, application->name, entry->name) != NULL;
}

void application_trim_workload(struct state *state, struct application *application,
                               const char *workload)
{
    g_autoptr(GPtrArray) entries = workload_entries(application, workload);
    uint64_t replaced_by = RELEASE_NOW;
    const struct release_entry *oldest = NULL;
    EACH_POINTER (const struct release_entry, entry, entries) {
        bool stays = is_needed(state, application, entry, replaced_by);
        replaced_by = entry->release;
        if (stays) oldest = entry;
        else application_remove_entry(state, application, entry);
    }
    if (oldest == NULL || oldest->revision != NULL) return;
    /* A removal with nothing before it says no more than a missing entry. A move does, once the
     * workload has returned: a rollback must not delete it. */
    if (oldest->moved && last_entry(application, oldest->name) != oldest) return;
    if (application_release(application, oldest->release) == NULL)
        application_remove_entry(state, application, oldest);
}

/* An entry can have been needed by this release alone only if the release lists its workload, or
 * if the workload was changed before the next kept release. */
static void expire_release(struct state *state, struct application *application, guint position)
{
    struct release *release = application->releases[position];
    const struct release *next = application->releases[position + 1];
    g_autoptr(GPtrArray) entries = entries_between(application, release->number, next->number);
    g_autoptr(GHashTable) names = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    EACH_POINTER (const struct release_entry, entry, entries)
        g_hash_table_add(names, g_strdup(entry->name));
    name_set_remove(state->applications->by_rollout, (const char *)release);
    release_free(release);
    application->n_releases -= 1;
    memmove(&application->releases[position], &application->releases[position + 1],
            (application->n_releases - position) * sizeof *application->releases);
    EACH_HASH_KEY (const char, name, names) /* the order does not affect the result */
        application_trim_workload(state, application, name);
}

static bool is_pinned(const struct application *application, const struct release *release)
{
    if (release->status == RELEASE_STATUS(RUNNING)) return true;
    const struct release *good = application_last_good(application, RELEASE_NOW);
    /* This is the rollback target once the releases after `good` have been rolled back. */
    if (good != NULL && release == application_last_good(application, release_origin(good)))
        return true;
    return release == good || release == application_newest(application) ||
           release == application_rollback_target(application);
}

static bool is_undoable_removal(const struct state *state, const struct release *release)
{
    if (release->kind != RELEASE_KIND(REMOVE) || release->rolled_back_by != 0) return false;
    const struct rollout *rollout = state_rollout(state, release->rollout);
    return rollout != NULL && rollout->change_count > 0;
}

void application_trim(struct state *state, struct application *application)
{
    uint64_t limit_bytes = application_is_single(application) ? LIMIT_WORKLOAD_HISTORY_BYTES
                                                              : LIMIT_SUPERVISOR_HISTORY_BYTES;
    uint64_t bytes = 0;
    /* Releases that change no spec, such as those of secrets, do not displace the others. */
    size_t changing = 0, repeating = 0;
    bool precedes_removal = false;
    for (guint i = application->n_releases; i > 0; i--) {
        const struct release *release = application->releases[i - 1];
        size_t *count = release->repeats ? &repeating : &changing;
        *count += 1;
        bytes += release->size_bytes;
        /* A removal can be undone for the whole retention time, however many releases follow. */
        bool is_removal = is_undoable_removal(state, release);
        bool serves_undo = is_removal || (precedes_removal && release->rolled_back_by == 0);
        if (serves_undo) {
            precedes_removal = is_removal || release->status != RELEASE_STATUS(SUCCEEDED);
            continue;
        }
        if (*count <= LIMIT_KEPT_RELEASES && bytes <= limit_bytes) continue;
        if (!is_pinned(application, release)) expire_release(state, application, i - 1);
    }
}

/* --------------------------------------------------------------- invariants */

static const char *check_application(const struct state *state,
                                     const struct application *application)
{
    EACH_REPEATED (const struct release, release, application, releases) {
        if (release->create_index > state->index) return "a release was created in the future";
        if (release->status != RELEASE_STATUS(RUNNING)) continue;
        const struct rollout *rollout = state_rollout(state, release->rollout);
        if (rollout == NULL || !rollout_is_active(rollout))
            return "a running release has no active rollout";
    }
    EACH_REPEATED (const struct release_entry, entry, application, entries)
        if (first_release_from(application, entry->release) == NULL)
            return "an entry is newer than the last release of its application";
    return NULL;
}

const char *applications_check_invariants(const struct state *state)
{
    size_t with_rollout = 0;
    EACH_APPLICATION(application, state, NULL)
    {
        const char *broken = check_application(state, application);
        if (broken != NULL) return broken;
        EACH_REPEATED (const struct release, release, application, releases)
            with_rollout += release->rollout != 0;
    }
    if (with_rollout != name_set_count(state->applications->by_rollout))
        return "a rollout has two releases in one application";
    return NULL;
}
