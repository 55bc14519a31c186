#include "agent/artifacts/needs.h"
#include "lib/base/clock.h"
#include "lib/base/deadline.h"
#include "lib/base/message.h"
#include "lib/model/spec/artifact.h"

#define RETRY_FIRST_MS 2000
#define RETRY_LAST_MS 300000
/* Between two epochs the agent forgets a child, but will soon need its directories again. */
#define LINGER_MS 60000
#define NEVER UINT64_MAX

struct need {
    struct artifact_needs *needs;
    char *name;
    GHashTable *folders;
    bool gone;       /* the agent has forgotten the child */
    uint64_t due_ms; /* when to fetch; if `gone`, when to release the directories */

    uint64_t fetch_index; /* of its assignment */
    struct artifact_wait *wait;
    bool tried;
    char *error_text;  /* of the last attempt */
    uint64_t retry_ms; /* delay before the next attempt */
};

struct artifact_needs {
    uv_loop_t *loop;
    const struct agent_options *options;
    const struct supervisor *supervisor;
    struct artifact_needs_hooks hooks;
    struct artifact_cache *cache; /* NULL until a child has artifacts */
    GHashTable *children;         /* name → struct need */
    struct deadline timer;
    uint64_t due_ms;
};

static void set_due(struct need *need, uint64_t due_ms)
{
    struct artifact_needs *needs = need->needs;
    need->due_ms = due_ms;
    needs->due_ms = MIN(needs->due_ms, due_ms);
    deadline_set(&needs->timer, needs->due_ms);
}

static void end_prefetch(struct need *need)
{
    g_clear_pointer(&need->wait, artifact_wait_cancel);
    g_clear_pointer(&need->error_text, g_free);
    need->fetch_index = need->retry_ms = 0;
    need->tried = false;
    need->due_ms = NEVER;
}

static void need_free(void *data)
{
    struct need *need = data;
    end_prefetch(need);
    g_hash_table_unref(need->folders);
    g_free(need->name);
    g_free(need);
}

static struct need *need_of(const struct artifact_needs *needs, const char *name)
{
    return g_hash_table_lookup(needs->children, name);
}

static struct artifact_wait *fetch(struct artifact_needs *needs, Brood__Artifact *const *artifacts,
                                   size_t count, artifact_fetched *done, void *data)
{
    struct artifact_order *order = g_new0(struct artifact_order, 1);
    order->artifacts = g_ptr_array_new_with_free_func(message_free);
    for (size_t i = 0; i < count; i++)
        g_ptr_array_add(order->artifacts, message_copy(&artifacts[i]->base));
    order->blob_urls = needs->hooks.blob_urls(needs->hooks.data);
    order->credentials.tls = needs->options->tls;
    return artifact_cache_fetch(needs->cache, order, done, data);
}

static void on_prefetched(const GError *error, void *data)
{
    struct need *need = data;
    const char *error_text = error != NULL ? error->message : NULL;
    bool changed = !need->tried || g_strcmp0(error_text, need->error_text) != 0;
    need->wait = NULL;
    need->tried = true;
    g_free(need->error_text);
    need->error_text = g_strdup(error_text);
    need->retry_ms = CLAMP(2 * need->retry_ms, RETRY_FIRST_MS, RETRY_LAST_MS);
    if (error != NULL) set_due(need, clock_boot_ms() + need->retry_ms);
    if (changed) need->needs->hooks.prefetched(need->name, need->needs->hooks.data);
}

/* Returns whether the entry should be removed. */
static gboolean do_if_due(gpointer name, gpointer value, gpointer needs)
{
    struct need *need = value;
    if (need->due_ms > clock_boot_ms()) {
        set_due(need, need->due_ms);
        return FALSE;
    }
    const Brood__Assignment *assignment = supervisor_assignment(need->needs->supervisor, name);
    need->due_ms = NEVER;
    if (!need->gone && assignment != NULL && assignment->n_fetch > 0)
        need->wait = fetch(needs, assignment->fetch, assignment->n_fetch, on_prefetched, need);
    return need->gone;
}

static void on_timer(void *data)
{
    struct artifact_needs *needs = data;
    needs->due_ms = NEVER;
    if (g_hash_table_foreach_remove(needs->children, do_if_due, data) > 0)
        artifact_cache_trim(needs->cache);
}

static void list_needed(GHashTable *folders, void *data)
{
    const struct artifact_needs *needs = data;
    EACH_HASH_VALUE (const struct need, need, needs->children)
        EACH_HASH_KEY (char, folder, need->folders)
            g_hash_table_add(folders, folder);
}

static void open_cache(struct artifact_needs *needs)
{
    struct artifact_cache_options options = {.data_dir = needs->options->data_dir,
                                             .unpacker = needs->options->unpacker,
                                             .bytes_max = needs->options->artifact_cache_bytes,
                                             .list_needed = list_needed,
                                             .data = needs};
    needs->cache = artifact_cache_open(needs->loop, &options);
}

static struct need *need_add(struct artifact_needs *needs, const char *name)
{
    if (needs->cache == NULL) open_cache(needs);
    struct need *need = g_new(struct need, 1);
    *need = (struct need){.needs = needs, .name = g_strdup(name), .due_ms = NEVER};
    need->folders = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    g_hash_table_insert(needs->children, need->name, need);
    return need;
}

static void note_folders(struct need *need, const Brood__Assignment *assignment)
{
    const Brood__ChildSpec *spec = assignment->spec;
    guint before = g_hash_table_size(need->folders);
    /* An assignment to stop has the new spec already, while the process still uses the old files.
     */
    if (assignment->want == BROOD__ASSIGNMENT__WANT__UP) g_hash_table_remove_all(need->folders);
    if (spec->n_artifacts > 0)
        g_hash_table_add(need->folders, artifacts_folder(spec->artifacts, spec->n_artifacts));
    if (assignment->n_fetch > 0)
        g_hash_table_add(need->folders, artifacts_folder(assignment->fetch, assignment->n_fetch));
    for (size_t i = 0; i < assignment->n_keep; i++)
        g_hash_table_add(need->folders, g_strdup(assignment->keep[i]));
    if (g_hash_table_size(need->folders) < before) artifact_cache_trim(need->needs->cache);
}

void artifact_needs_update(struct artifact_needs *needs, const char *name)
{
    const Brood__Assignment *assignment = supervisor_assignment(needs->supervisor, name);
    struct need *need = need_of(needs, name);
    if (assignment == NULL) {
        if (need == NULL) return;
        end_prefetch(need);
        need->gone = true;
        set_due(need, clock_boot_ms() + LINGER_MS);
        return;
    }
    if (need == NULL &&
        assignment->spec->n_artifacts + assignment->n_fetch + assignment->n_keep == 0)
        return;
    if (need == NULL) need = need_add(needs, name);
    note_folders(need, assignment);
    if (!need->gone && need->fetch_index == assignment->fetch_index) return;
    end_prefetch(need);
    need->gone = false;
    need->fetch_index = assignment->fetch_index;
    if (assignment->n_fetch > 0) set_due(need, clock_boot_ms());
}

void artifact_needs_evict(struct artifact_needs *needs)
{
    if (needs->cache == NULL) open_cache(needs);
    artifact_cache_evict(needs->cache);
}

struct artifact_wait *artifact_needs_await(struct artifact_needs *needs,
                                           const Brood__ChildSpec *spec, artifact_fetched *done,
                                           void *data)
{
    artifact_needs_update(needs, spec->name);
    g_autofree char *folder = artifacts_folder(spec->artifacts, spec->n_artifacts);
    if (folder == NULL || artifact_cache_has(needs->cache, folder)) return NULL;
    return fetch(needs, spec->artifacts, spec->n_artifacts, done, data);
}

void artifact_needs_show(const struct artifact_needs *needs, Brood__ChildStatus *status)
{
    const struct need *need = need_of(needs, status->name);
    if (need == NULL || !need->tried) return;
    MESSAGE_SET(status, fetched, need->fetch_index);
    status->fetch_trouble = need->error_text;
}

struct artifact_needs *artifact_needs_open(uv_loop_t *loop, const struct agent_options *options,
                                           const struct supervisor *supervisor,
                                           const struct artifact_needs_hooks *hooks)
{
    struct artifact_needs *needs = g_new(struct artifact_needs, 1);
    *needs = (struct artifact_needs){.loop = loop,
                                     .options = options,
                                     .supervisor = supervisor,
                                     .hooks = *hooks,
                                     .due_ms = NEVER};
    needs->children = g_hash_table_new_full(g_str_hash, g_str_equal, NULL, need_free);
    deadline_open(&needs->timer, loop, on_timer, needs);
    return needs;
}

void artifact_needs_close(struct artifact_needs *needs)
{
    g_hash_table_unref(needs->children);
    if (needs->cache != NULL) artifact_cache_close(needs->cache);
    deadline_close_and_free(&needs->timer);
}
