#include "lib/client/download.h"
#include "lib/base/clock.h"
#include "lib/base/error.h"
#include "lib/base/files/disk_space.h"
#include "lib/base/origin.h"
#include "lib/base/proc/socket_owner.h"
#include "lib/client/curl_tls.h"
#include "lib/client/easy.h"
#include "lib/client/summed_file.h"
#include <curl/curl.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>

#define ROUNDS_WITHOUT_PROGRESS 3 /* in a row, over all sources */
#define PAUSE_MS 250              /* between two rounds */
#define STALL_TIMEOUT_S 30L
#define CLUSTER_STALL_TIMEOUT_S 5L /* another server has the file too */
#define REDIRECTS 10L
#define BUFFER_BYTES (256L * 1024)

struct transfer {
    const struct download *download;
    struct summed_file *file;
    uint64_t deadline_ms;
    uint64_t furthest; /* the largest size that any attempt reached */
    bool progressed;   /* this round made progress, or a server of the cluster only throttled it */
    GError *error;     /* of the attempt under way */
};

static size_t on_bytes(char *bytes, size_t one, size_t count, void *data)
{
    struct transfer *transfer = data;
    uint64_t size = summed_file_size(transfer->file) + one * count;
    if (size > transfer->download->size_max) {
        error_set(&transfer->error, ERROR_INVALID,
                  "the file exceeds the limit of %" G_GUINT64_FORMAT " bytes",
                  transfer->download->size_max);
    } else if (!disk_has_space(summed_file_descriptor(transfer->file),
                               one * count + transfer->download->reserve_bytes)) {
        error_set(&transfer->error, ERROR_NO_SPACE, "%s", g_strerror(ENOSPC));
    } else if (summed_file_append(transfer->file, bytes, one * count, &transfer->error)) {
        transfer->progressed |= size > transfer->furthest;
        transfer->furthest = MAX(transfer->furthest, size);
        return one * count;
    }
    return CURL_WRITEFUNC_ERROR;
}

static bool is_over(const struct transfer *transfer)
{
    return *transfer->download->cancelled || clock_boot_ms() >= transfer->deadline_ms;
}

static int on_progress(void *transfer, curl_off_t size, curl_off_t got, curl_off_t to_send,
                       curl_off_t sent)
{
    (void)size, (void)got, (void)to_send, (void)sent;
    return is_over(transfer);
}

static CURL *easy_for(struct transfer *transfer, const char *url)
{
    long stall_timeout_s =
        transfer->download->cluster != NULL ? CLUSTER_STALL_TIMEOUT_S : STALL_TIMEOUT_S;
    CURL *easy = curl_easy_init();
    g_assert(easy != NULL);
    easy_set_common(easy, url);
    curl_easy_setopt(easy, CURLOPT_FAILONERROR, 1L);
    curl_easy_setopt(easy, CURLOPT_CONNECTTIMEOUT, stall_timeout_s);
    curl_easy_setopt(easy, CURLOPT_LOW_SPEED_LIMIT, 1L);
    curl_easy_setopt(easy, CURLOPT_LOW_SPEED_TIME, stall_timeout_s);
    curl_easy_setopt(easy, CURLOPT_BUFFERSIZE, BUFFER_BYTES);
    curl_easy_setopt(easy, CURLOPT_RESUME_FROM_LARGE, (curl_off_t)summed_file_size(transfer->file));
    curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, on_bytes);
    curl_easy_setopt(easy, CURLOPT_WRITEDATA, transfer);
    curl_easy_setopt(easy, CURLOPT_XFERINFOFUNCTION, on_progress);
    curl_easy_setopt(easy, CURLOPT_XFERINFODATA, transfer);
    curl_easy_setopt(easy, CURLOPT_NOPROGRESS, 0L);
    return easy;
}

static int on_new_socket(void *data, curl_socket_t fd, curlsocktype purpose)
{
    (void)data, (void)purpose;
    socket_disown(fd);
    return CURL_SOCKOPT_OK;
}

/* One request, for the rest of the file. */
static CURLcode perform(struct transfer *transfer, const char *url, long *status)
{
    const struct download_credentials *cluster = transfer->download->cluster;
    struct tls_credentials *tls = cluster != NULL ? tls_watch_current(cluster->tls) : NULL;
    CURL *easy = easy_for(transfer, url);
    struct curl_slist own = {.data = (char[]){ORIGIN_PROGRAM_HEADER ": 1"}};
    struct curl_slist *resolved = NULL;
    if (cluster != NULL) {
        /* If no address is known yet, libcurl looks the name up itself. */
        g_autofree char *address = easy_named_address(url);
        if (address != NULL) easy_set_resolved(easy, address, &resolved);
        curl_tls_set(easy, tls, NULL);
        curl_easy_setopt(easy, CURLOPT_HTTPHEADER, &own);
        curl_easy_setopt(easy, CURLOPT_PROXY, "");
    } else {
        curl_easy_setopt(easy, CURLOPT_SOCKOPTFUNCTION, on_new_socket);
        curl_easy_setopt(easy, CURLOPT_FOLLOWLOCATION, 1L);
        curl_easy_setopt(easy, CURLOPT_MAXREDIRS, REDIRECTS);
    }
    CURLcode code = curl_easy_perform(easy);
    curl_easy_getinfo(easy, CURLINFO_RESPONSE_CODE, status);
    curl_easy_cleanup(easy);
    curl_slist_free_all(resolved);
    tls_credentials_unref(tls);
    return code;
}

static bool is_complete(struct transfer *transfer)
{
    return strcmp(summed_file_sum(transfer->file), transfer->download->sum) == 0;
}

/* Returns NULL once the file is complete. Error messages contain no times or counts, so that the
 * log can recognise a repeated error. */
static GError *try_source(struct transfer *transfer, const char *url)
{
    bool resumes = summed_file_size(transfer->file) > 0;
    long status = 0;
    CURLcode code = perform(transfer, url, &status);
    GError *error = g_steal_pointer(&transfer->error);
    if (error != NULL || is_complete(transfer)) return error;
    if (code == CURLE_OK || (resumes && (code == CURLE_RANGE_ERROR || status == 416))) {
        g_autofree char *found = g_strdup(summed_file_sum(transfer->file));
        if (!summed_file_reset(transfer->file, &error)) return error;
        if (resumes) return try_source(transfer, url); /* cannot resume, or the prefix is corrupt */
        return g_error_new(BROOD_ERROR, ERROR_INVALID,
                           "checksum mismatch: the sha256 is %s, not %s", found,
                           transfer->download->sum);
    }
    if (code != CURLE_HTTP_RETURNED_ERROR) {
        return g_error_new_literal(BROOD_ERROR, ERROR_AGAIN,
                                   is_over(transfer) ? "the download timed out"
                                                     : curl_easy_strerror(code));
    }
    transfer->progressed |= status == 429 && transfer->download->cluster != NULL;
    bool transient = status >= 500 || status == 408 || status == 429;
    return g_error_new(BROOD_ERROR, transient ? ERROR_AGAIN : ERROR_INVALID, "HTTP status %ld",
                       status);
}

/* Returns NULL, or an error; a temporary error from any source takes precedence. */
static GError *try_sources(struct transfer *transfer)
{
    g_autoptr(GError) kept =
        g_error_new_literal(BROOD_ERROR, ERROR_INVALID, "no source is available");
    for (char *const *url = transfer->download->urls; *url != NULL; url++) {
        g_autoptr(GError) error = try_source(transfer, *url);
        if (error == NULL || (!error_is(error, ERROR_AGAIN) && !error_is(error, ERROR_INVALID)))
            return g_steal_pointer(&error);
        if (error_is(kept, ERROR_AGAIN)) continue;
        g_error_free(kept);
        kept = g_steal_pointer(&error);
    }
    return g_steal_pointer(&kept);
}

static bool fetch_rest(struct transfer *transfer, GError **error)
{
    for (unsigned stalled_rounds = 0;; g_usleep(PAUSE_MS * 1000)) {
        transfer->progressed = false;
        g_autoptr(GError) failure = try_sources(transfer);
        if (failure == NULL) return true;
        stalled_rounds = transfer->progressed ? 0 : stalled_rounds + 1;
        if (!error_is(failure, ERROR_AGAIN) || stalled_rounds == ROUNDS_WITHOUT_PROGRESS ||
            is_over(transfer)) {
            g_propagate_error(error, g_steal_pointer(&failure));
            return false;
        }
    }
}

bool download_run(const struct download *download, GError **error)
{
    struct summed_file *file = summed_file_open(download->path, O_RDWR | O_CREAT, error);
    if (file == NULL) return false;
    struct transfer transfer = {
        .download = download, .file = file, .deadline_ms = clock_boot_ms() + download->limit_ms};
    bool done = is_complete(&transfer);
    if (!done) done = fetch_rest(&transfer, error);
    if (done) done = summed_file_sync(file, error);
    summed_file_close(file);
    return done;
}
