#include "agent/artifacts/workload_downloads.h"
#include "lib/base/clock.h"
#include "lib/base/deadline.h"
#include "lib/base/error.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "lib/model/spec/artifact.h"

#define RETRY_FIRST_MS 2000
#define RETRY_LAST_MS 300000
#define NEVER UINT64_MAX

struct workload_download {
    struct workload_downloads *owner;
    Brood__Download *wanted;
    char **folders;
    struct artifact_fetch *fetch; /* NULL unless it is in progress */
    uint64_t due_ms;              /* of the next attempt, or NEVER */
    uint64_t retry_ms;            /* the last delay */
    bool is_awaited;              /* a release has yet to get the result */
};

struct workload_downloads {
    const struct artifact_fetcher *fetcher;
    struct session *session;
    GHashTable *all; /* workload → struct workload_download */
    struct deadline timer;
};

static void download_free(void *data)
{
    struct workload_download *download = data;
    g_clear_pointer(&download->fetch, artifact_fetch_cancel);
    message_free(download->wanted);
    g_strfreev(download->folders);
    g_free(download);
}

static GHashTable *table_new(void)
{
    return g_hash_table_new_full(g_str_hash, g_str_equal, g_free, download_free);
}

static void report(struct workload_download *download, const GError *error)
{
    Brood__DownloadResult result = BROOD__DOWNLOAD_RESULT__INIT;
    g_autofree char *cut = error != NULL ? g_strndup(error->message, LIMIT_TEXT_BYTES / 2) : NULL;
    g_autofree char *text = cut != NULL ? g_utf8_make_valid(cut, -1) : NULL;
    result.workload = download->wanted->workload;
    MESSAGE_SET(&result, index, download->wanted->index);
    result.error = text;
    session_report_download(download->owner->session, &result);
    download->is_awaited = false;
}

static void on_fetched(const GError *error, void *data)
{
    struct workload_download *download = data;
    download->fetch = NULL;
    if (download->is_awaited) report(download, error);
    /* Each attempt on a full disk would evict the files of the other workloads. */
    if (error != NULL && !error_is(error, ERROR_NO_SPACE) && download->retry_ms < RETRY_LAST_MS) {
        download->retry_ms = MAX(2 * download->retry_ms, RETRY_FIRST_MS);
        download->due_ms = clock_boot_ms() + download->retry_ms;
    }
    deadline_set(&download->owner->timer, clock_boot_ms());
}

static void begin(struct workload_download *download)
{
    download->due_ms = NEVER;
    download->fetch = artifact_fetch_begin(download->owner->fetcher, download->wanted->sets,
                                           download->wanted->n_sets, on_fetched, download);
}

/* Downloads that nobody waits for take turns, so that a node which has just joined still has
 * threads and bandwidth for the children that it is given. */
static void on_timer(void *data)
{
    struct workload_downloads *downloads = data;
    struct workload_download *next = NULL;
    bool is_busy = false;
    EACH_HASH_VALUE (struct workload_download, download, downloads->all) {
        if (download->is_awaited && download->fetch == NULL) begin(download);
        is_busy |= download->fetch != NULL;
        if (next == NULL || download->due_ms < next->due_ms) next = download;
    }
    if (is_busy || next == NULL) return;
    if (next->due_ms <= clock_boot_ms()) begin(next);
    else deadline_set(&downloads->timer, next->due_ms);
}

static bool has_same_sets(const Brood__Download *one, const Brood__Download *other)
{
    if (one->n_sets != other->n_sets) return false;
    for (size_t i = 0; i < one->n_sets; i++)
        if (!message_equal(&one->sets[i]->base, &other->sets[i]->base)) return false;
    return true;
}

static struct workload_download *download_new(struct workload_downloads *downloads,
                                              const Brood__Download *wanted)
{
    struct workload_download *download = g_new0(struct workload_download, 1);
    download->owner = downloads;
    download->wanted = message_copy(&wanted->base);
    download->folders = g_new0(char *, wanted->n_sets + 1);
    for (size_t i = 0; i < wanted->n_sets; i++)
        download->folders[i] =
            artifacts_folder(wanted->sets[i]->artifacts, wanted->sets[i]->n_artifacts);
    download->is_awaited = wanted->index != 0;
    return download;
}

/* Returns the download for an item of the list, or NULL if there is nothing to install. */
static struct workload_download *take_download(struct workload_downloads *downloads,
                                               const Brood__Download *wanted)
{
    struct workload_download *known = g_hash_table_lookup(downloads->all, wanted->workload);
    if (wanted->n_sets > 0 && (known == NULL || !has_same_sets(known->wanted, wanted)))
        return download_new(downloads, wanted);
    if (known == NULL) return NULL;
    g_autofree char *name = NULL;
    g_hash_table_steal_extended(downloads->all, wanted->workload, (void **)&name, NULL);
    if (wanted->index == known->wanted->index) return known;
    known->wanted->index = wanted->index;
    known->is_awaited = wanted->index != 0;
    return known;
}

void workload_downloads_follow(struct workload_downloads *downloads, const Brood__Downloads *list)
{
    GHashTable *next = table_new();
    EACH_REPEATED (const Brood__Download, wanted, list, items) {
        struct workload_download *download = take_download(downloads, wanted);
        if (download != NULL) g_hash_table_insert(next, g_strdup(wanted->workload), download);
    }
    g_hash_table_unref(downloads->all);
    downloads->all = next;
    deadline_set(&downloads->timer, clock_boot_ms());
}

void workload_downloads_list(const struct workload_downloads *downloads, GHashTable *folders)
{
    EACH_HASH_VALUE (const struct workload_download, download, downloads->all)
        for (char **folder = download->folders; *folder != NULL; folder++)
            g_hash_table_add(folders, *folder);
}

struct workload_downloads *workload_downloads_open(uv_loop_t *loop,
                                                   const struct artifact_fetcher *fetcher,
                                                   struct session *session)
{
    struct workload_downloads *downloads = g_new0(struct workload_downloads, 1);
    downloads->fetcher = fetcher;
    downloads->session = session;
    downloads->all = table_new();
    deadline_open(&downloads->timer, loop, on_timer, downloads);
    return downloads;
}

void workload_downloads_close(struct workload_downloads *downloads)
{
    g_hash_table_unref(downloads->all);
    deadline_close_and_free(&downloads->timer);
}
