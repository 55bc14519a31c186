#include "cli/manifest/local_blobs.h"
#include "cli/command.h"
#include "cli/output/progress.h"
#include "lib/base/each.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/autoclose.h"
#include "lib/client/client.h"
#include "lib/model/limits.h"
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

struct local_blob {
    char *sum, *label;
    blob_opener *open;
    void *data;
    GDestroyNotify free_data;
};

struct local_blobs {
    GPtrArray *items; /* struct local_blob */
};

static void local_blob_free(void *data)
{
    struct local_blob *blob = data;
    if (blob->free_data != NULL) blob->free_data(blob->data);
    g_free(blob->sum);
    g_free(blob->label);
    g_free(blob);
}

struct local_blobs *local_blobs_new(void)
{
    struct local_blobs *blobs = g_new(struct local_blobs, 1);
    blobs->items = g_ptr_array_new_with_free_func(local_blob_free);
    return blobs;
}

void local_blobs_free(struct local_blobs *blobs)
{
    if (blobs == NULL) return;
    g_ptr_array_unref(blobs->items);
    g_free(blobs);
}

void local_blobs_add(struct local_blobs *blobs, const char *sum, const char *label,
                     blob_opener *open, void *data, GDestroyNotify free_data)
{
    struct local_blob *blob = g_new(struct local_blob, 1);
    *blob = (struct local_blob){g_strdup(sum), g_strdup(label), open, data, free_data};
    EACH_POINTER (const struct local_blob, other, blobs->items) {
        if (strcmp(other->sum, sum) != 0) continue;
        local_blob_free(blob);
        return;
    }
    g_ptr_array_add(blobs->items, blob);
}

static int duplicate_descriptor(void *descriptor, GError **error)
{
    int copy = fcntl(GPOINTER_TO_INT(descriptor), F_DUPFD_CLOEXEC, 0);
    if (copy < 0) fail_errno(error, "open", "the file");
    return copy;
}

static void close_descriptor(void *descriptor)
{
    close(GPOINTER_TO_INT(descriptor));
}

void local_blobs_add_file(struct local_blobs *blobs, const char *sum, const char *label,
                          int descriptor)
{
    local_blobs_add(blobs, sum, label, duplicate_descriptor, GINT_TO_POINTER(descriptor),
                    close_descriptor);
}

char *local_blobs_sums(const struct local_blobs *blobs)
{
    if (blobs->items->len == 0) return NULL;
    GString *sums = g_string_new(NULL);
    EACH_POINTER (const struct local_blob, blob, blobs->items)
        g_string_append_printf(sums, "%s%s", sums->len > 0 ? "," : "", blob->sum);
    return g_string_free(sums, FALSE);
}

/* ---------------------------------------------------------------- uploading */

/* Without a file, it succeeds only if the cluster has the content. */
static bool put(struct api *api, const char *sum, const struct client_file *file,
                struct api_response *response)
{
    static const char *const headers[] = {"Content-Type: application/octet-stream", NULL};
    g_autofree char *path = api_path("/v1/blobs/", sum, "");
    /* The leader verifies its copy, or receives the file and then stores it elsewhere. */
    struct api_request request = {.method = "PUT",
                                  .path = path,
                                  .file = file,
                                  .headers = headers,
                                  .wait_ms = 2 * LIMIT_FETCH_MS};
    return api_send(api, &request, response);
}

static void on_sent(void *progress, uint64_t bytes)
{
    progress_update(progress, bytes);
}

static int upload(struct api *api, const struct local_blob *blob, struct api_response *response)
{
    g_autoptr(GError) error = NULL;
    autoclose int descriptor = blob->open(blob->data, &error);
    if (descriptor < 0) return command_fail(EXIT_USAGE, "%s: %s", blob->label, error->message);
    struct stat status;
    if (fstat(descriptor, &status) != 0)
        return command_fail(EXIT_USAGE, "%s: %s", blob->label, g_strerror(errno));
    uint64_t size = (uint64_t)status.st_size;
    struct progress progress = progress_begin(blob->label, "pushing", size);
    struct client_file file = {descriptor, size, on_sent, &progress};
    bool is_stored = put(api, blob->sum, &file, response);
    progress_end(&progress, is_stored ? "pushed" : NULL);
    return is_stored ? EXIT_DONE : api_fail(response);
}

static int push(struct api *api, const struct local_blob *blob, struct api_response *response,
                bool *was_stored)
{
    *was_stored = put(api, blob->sum, NULL, response);
    if (*was_stored) return EXIT_DONE;
    if (response->exit_code != EXIT_NOT_FOUND) return api_fail(response);
    return upload(api, blob, response);
}

int local_blobs_push(const struct local_blobs *blobs, struct api *api)
{
    EACH_POINTER (const struct local_blob, blob, blobs->items) {
        g_auto(api_response) response = {0};
        int exit_code = push(api, blob, &response, &(bool){false});
        if (exit_code != EXIT_DONE) return exit_code;
    }
    return EXIT_DONE;
}

int local_blob_push_file(struct api *api, const char *sum, const char *label, int descriptor,
                         struct api_response *response, bool *was_stored)
{
    struct local_blob blob = {.sum = (char *)sum,
                              .label = (char *)label,
                              .open = duplicate_descriptor,
                              .data = GINT_TO_POINTER(descriptor)};
    return push(api, &blob, response, was_stored);
}
