#include "agent/artifacts/artifact_refs.h"
#include "agent/artifacts/workload_downloads.h"
#include "lib/base/clock.h"
#include "lib/base/deadline.h"
#include "lib/base/message.h"
#include "lib/model/spec/artifact.h"
#include <string.h>

#define RETRY_FIRST_MS 2000
#define RETRY_LAST_MS 300000
/* Between two epochs the agent forgets a child, but will soon need its directories again. */
#define LINGER_MS 60000
#define NEVER UINT64_MAX

struct need {
    struct artifact_refs *refs;
    char *name;
    GHashTable *folders;
    bool gone;       /* the agent has forgotten the child */
    uint64_t due_ms; /* when to fetch; if `gone`, when to release the directories */

    uint64_t fetch_index; /* of its assignment */
    struct artifact_fetch *fetch;
    bool tried;
    char *error_text;  /* of the last attempt */
    uint64_t retry_ms; /* delay before the next attempt */
};

struct artifact_refs {
    struct artifact_refs_options options;
    struct artifact_fetcher fetcher; /* its cache is NULL until something is needed */
    struct workload_downloads *downloads;
    GHashTable *children; /* name → struct need */
    GTree *due;           /* the struct need that have a due time, by that time */
    struct deadline timer;
};

static int compare_due(const void *a, const void *b)
{
    const struct need *left = a, *right = b;
    if (left->due_ms != right->due_ms) return left->due_ms < right->due_ms ? -1 : 1;
    return strcmp(left->name, right->name);
}

/* NULL if nothing is due. */
static struct need *first_due(const struct artifact_refs *refs)
{
    GTreeNode *first = g_tree_node_first(refs->due);
    return first != NULL ? g_tree_node_key(first) : NULL;
}

static void set_due(struct need *need, uint64_t due_ms)
{
    struct artifact_refs *refs = need->refs;
    g_tree_remove(refs->due, need);
    need->due_ms = due_ms;
    if (due_ms == NEVER) return;
    g_tree_insert(refs->due, need, NULL);
    deadline_set(&refs->timer, first_due(refs)->due_ms);
}

static void end_prefetch(struct need *need)
{
    g_clear_pointer(&need->fetch, artifact_fetch_cancel);
    g_clear_pointer(&need->error_text, g_free);
    need->fetch_index = need->retry_ms = 0;
    need->tried = false;
    set_due(need, NEVER);
}

static void need_free(void *data)
{
    struct need *need = data;
    end_prefetch(need);
    g_hash_table_unref(need->folders);
    g_free(need->name);
    g_free(need);
}

static struct need *need_of(const struct artifact_refs *refs, const char *name)
{
    return g_hash_table_lookup(refs->children, name);
}

static void on_prefetched(const GError *error, void *data)
{
    struct need *need = data;
    const char *error_text = error != NULL ? error->message : NULL;
    bool changed = !need->tried || g_strcmp0(error_text, need->error_text) != 0;
    need->fetch = NULL;
    need->tried = true;
    string_set(&need->error_text, error_text);
    need->retry_ms = CLAMP(2 * need->retry_ms, RETRY_FIRST_MS, RETRY_LAST_MS);
    if (error != NULL) set_due(need, clock_boot_ms() + need->retry_ms);
    if (changed) need->refs->options.prefetched(need->name, need->refs->options.data);
}

static void prefetch(struct need *need)
{
    const Brood__Assignment *assignment =
        manager_assignment(need->refs->options.manager, need->name);
    set_due(need, NEVER);
    if (assignment != NULL && assignment->n_fetch > 0)
        need->fetch = artifact_fetch_begin(&need->refs->fetcher, assignment->fetch,
                                           assignment->n_fetch, on_prefetched, need);
}

static void on_timer(void *data)
{
    struct artifact_refs *refs = data;
    uint64_t now_ms = clock_boot_ms();
    guint before = g_hash_table_size(refs->children);
    struct need *need = first_due(refs);
    for (; need != NULL && need->due_ms <= now_ms; need = first_due(refs))
        if (need->gone) g_hash_table_remove(refs->children, need->name);
        else prefetch(need);
    if (need != NULL) deadline_set(&refs->timer, need->due_ms);
    if (g_hash_table_size(refs->children) < before) artifact_cache_trim(refs->fetcher.cache);
}

static void list_needed(GHashTable *folders, bool disk_full, void *data)
{
    const struct artifact_refs *refs = data;
    if (!disk_full) workload_downloads_list(refs->downloads, folders);
    EACH_HASH_VALUE (const struct need, need, refs->children)
        EACH_HASH_KEY (char, folder, need->folders)
            g_hash_table_add(folders, folder);
}

static void open_cache(struct artifact_refs *refs)
{
    if (refs->fetcher.cache == NULL)
        refs->fetcher.cache = artifact_cache_open(refs->options.loop, &refs->options.cache);
}

static struct need *need_add(struct artifact_refs *refs, const char *name)
{
    open_cache(refs);
    struct need *need = g_new(struct need, 1);
    *need = (struct need){.refs = refs, .name = g_strdup(name), .due_ms = NEVER};
    need->folders = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    g_hash_table_insert(refs->children, need->name, need);
    return need;
}

static void record_folders(struct need *need, const Brood__Assignment *assignment)
{
    const Brood__ChildSpec *spec = assignment->spec;
    guint before = g_hash_table_size(need->folders);
    /* An assignment to stop has the new spec already, while the process still uses the old files.
     */
    if (assignment->want == BROOD__ASSIGNMENT__WANT__UP) g_hash_table_remove_all(need->folders);
    g_auto(GStrv) folders = spec_folders(spec);
    for (char **folder = folders; *folder != NULL; folder++)
        g_hash_table_add(need->folders, g_strdup(*folder));
    EACH_REPEATED (const Brood__ArtifactSet, set, assignment, fetch)
        g_hash_table_add(need->folders, artifacts_folder(set->artifacts, set->n_artifacts));
    EACH_REPEATED (const char, folder, assignment, keep)
        g_hash_table_add(need->folders, g_strdup(folder));
    if (g_hash_table_size(need->folders) < before) artifact_cache_trim(need->refs->fetcher.cache);
}

void artifact_refs_update(struct artifact_refs *refs, const char *name)
{
    const Brood__Assignment *assignment = manager_assignment(refs->options.manager, name);
    struct need *need = need_of(refs, name);
    if (assignment == NULL) {
        if (need == NULL) return;
        end_prefetch(need);
        need->gone = true;
        set_due(need, clock_boot_ms() + LINGER_MS);
        return;
    }
    if (need == NULL && !spec_has_downloads(assignment->spec) &&
        assignment->n_fetch + assignment->n_keep == 0)
        return;
    if (need == NULL) need = need_add(refs, name);
    record_folders(need, assignment);
    if (!need->gone && need->fetch_index == assignment->fetch_index) return;
    end_prefetch(need);
    need->gone = false;
    need->fetch_index = assignment->fetch_index;
    if (assignment->n_fetch > 0) set_due(need, clock_boot_ms());
}

void artifact_refs_follow(struct artifact_refs *refs, const Brood__Downloads *downloads)
{
    if (downloads->n_items > 0) open_cache(refs);
    workload_downloads_follow(refs->downloads, downloads);
    if (refs->fetcher.cache != NULL) artifact_cache_trim(refs->fetcher.cache);
}

void artifact_refs_evict(struct artifact_refs *refs)
{
    open_cache(refs);
    artifact_cache_evict(refs->fetcher.cache);
}

struct artifact_fetch *artifact_refs_await(struct artifact_refs *refs, const Brood__ChildSpec *spec,
                                           artifact_fetched *done, void *data)
{
    artifact_refs_update(refs, spec->name);
    g_auto(GStrv) folders = spec_folders(spec);
    bool has_all = true;
    for (char **folder = folders; has_all && *folder != NULL; folder++)
        has_all = artifact_cache_has(refs->fetcher.cache, *folder);
    if (has_all) return NULL;
    g_autoptr(GPtrArray) sets = spec_artifact_sets(spec);
    return artifact_fetch_begin(&refs->fetcher, (Brood__ArtifactSet **)sets->pdata, sets->len, done,
                                data);
}

void artifact_refs_show(const struct artifact_refs *refs, Brood__ChildStatus *status)
{
    const struct need *need = need_of(refs, status->name);
    if (need == NULL || !need->tried) return;
    MESSAGE_SET(status, fetched, need->fetch_index);
    status->fetch_error = need->error_text;
}

struct artifact_refs *artifact_refs_open(struct artifact_refs_options options)
{
    struct artifact_refs *refs = g_new0(struct artifact_refs, 1);
    refs->options = options;
    refs->options.cache.list_needed = list_needed;
    refs->options.cache.data = refs;
    refs->due = g_tree_new(compare_due);
    refs->children = g_hash_table_new_full(g_str_hash, g_str_equal, NULL, need_free);
    refs->fetcher = (struct artifact_fetcher){NULL, options.session, options.node, options.tls};
    refs->downloads = workload_downloads_open(options.loop, &refs->fetcher, options.session);
    deadline_open(&refs->timer, options.loop, on_timer, refs);
    return refs;
}

void artifact_refs_close(struct artifact_refs *refs)
{
    if (refs == NULL) return;
    g_hash_table_unref(refs->children);
    workload_downloads_close(refs->downloads);
    g_tree_unref(refs->due);
    if (refs->fetcher.cache != NULL) artifact_cache_close(refs->fetcher.cache);
    deadline_close_and_free(&refs->timer);
}
