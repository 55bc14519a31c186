#include "cli/image/image_flatten.h"
#include "cli/libexec.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/autoclose.h"
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>

#define SPOOL_FILENO 3
#define CHUNK_BYTES (128 << 10)

/* A running `brood-unpack --flatten`. */
struct flattener {
    GPid pid;
    FILE *channel; /* a socket that is its standard input and output */
    int messages;  /* its stderr */
};

static bool start(struct flattener *flattener, const char *const *arguments, const char *scratch,
                  GError **error)
{
    g_autofree char *spool_path = g_build_filename(scratch, "spool", NULL);
    autoclose int spool = open(spool_path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (spool < 0 || unlink(spool_path) != 0) return fail_errno(error, "create", spool_path);
    int ends[2];
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0)
        return fail_errno(error, "create a socket for", arguments[0]);
    autoclose int theirs = ends[1];
    flattener->channel = fdopen(ends[0], "r");
    g_assert(flattener->channel != NULL);
    if (g_spawn_async_with_pipes_and_fds(NULL, arguments, (const char *[]){NULL},
                                         G_SPAWN_DO_NOT_REAP_CHILD | G_SPAWN_CLOEXEC_PIPES, NULL,
                                         NULL, theirs, theirs, -1, &spool, &(int){SPOOL_FILENO}, 1,
                                         &flattener->pid, NULL, NULL, &flattener->messages, error))
        return true;
    fclose(flattener->channel);
    return false;
}

/* Waits for its end, and returns whether it has succeeded. */
static bool finish(struct flattener *flattener, GError **error)
{
    fclose(flattener->channel);
    autoclose int messages = flattener->messages;
    char message[2048] = "";
    ssize_t size = read(messages, message, sizeof message - 1);
    int status = -1;
    while (waitpid(flattener->pid, &status, 0) < 0 && errno == EINTR) {}
    if (status == 0) return true;
    if (size > 0) return error_set(error, ERROR_INVALID, "%s", g_strstrip(message));
    return error_set(error, ERROR_FAILED, "brood-unpack failed with wait status %d", status);
}

/* NULL if it has failed instead. */
static cJSON *read_json_line(const struct flattener *flattener)
{
    g_autofree char *line = NULL;
    if (getline(&line, &(size_t){0}, flattener->channel) < 0) return NULL;
    return cJSON_Parse(line);
}

static bool receive_archive(const struct flattener *flattener, struct flat_image *image,
                            GError **error)
{
    if (send(fileno(flattener->channel), "y", 1, MSG_NOSIGNAL) != 1)
        return fail_errno(error, "write to", "brood-unpack");
    json_put(image->description, "filled_volumes",
             read_json_line(flattener) ?: cJSON_CreateArray());
    g_autofree char *chunk = g_malloc(CHUNK_BYTES);
    for (size_t size; (size = fread(chunk, 1, CHUNK_BYTES, flattener->channel)) > 0;)
        if (!summed_file_append(image->archive, chunk, size, error)) return false;
    if (ferror(flattener->channel)) return fail_errno(error, "read from", "brood-unpack");
    return true;
}

/* Finishes the flattener. */
static bool make_archive(struct flattener *flattener, const char *scratch, struct flat_image *image,
                         GError **error)
{
    g_autofree char *path = g_build_filename(scratch, "archive", NULL);
    image->archive = summed_file_open(path, O_RDWR | O_CREAT, error);
    if (image->archive == NULL || !receive_archive(flattener, image, error)) {
        kill(flattener->pid, SIGKILL);
        finish(flattener, NULL);
        return false;
    }
    if (!finish(flattener, error)) return false;
    return image_cache_keep(path, image->archive, error);
}

static struct flat_image *run(const struct image_request *request, const char *const *arguments,
                              const char *scratch, GError **error)
{
    struct flattener flattener;
    if (!start(&flattener, arguments, scratch, error)) return NULL;
    g_autoptr(flat_image) image = g_new0(struct flat_image, 1);
    image->description = read_json_line(&flattener);
    const char *id = json_string(image->description, "id");
    if (id == NULL) {
        if (finish(&flattener, error))
            error_set(error, ERROR_FAILED, "brood-unpack has not described the image");
        return NULL;
    }
    g_autoptr(flat_image) cached = image_cache_find(id);
    if (cached != NULL) {
        image->archive = g_steal_pointer(&cached->archive);
        json_put(image->description, "filled_volumes",
                 cJSON_Duplicate(json_member(cached->description, "filled_volumes"), true)
                     ?: cJSON_CreateArray());
        return finish(&flattener, error) ? g_steal_pointer(&image) : NULL;
    }
    fprintf(stderr, "%s: flattening\n", request->reference);
    if (!make_archive(&flattener, scratch, image, error)) return NULL;
    image_cache_record(id, image);
    return g_steal_pointer(&image);
}

struct flat_image *image_flatten(const struct image_request *request, const char *path,
                                 const char *name, GError **error)
{
    g_autofree char *program = libexec_find("brood-unpack", error);
    if (program == NULL) return NULL;
    g_autofree char *scratch = image_cache_make_scratch(error);
    if (scratch == NULL) return NULL;
    g_autoptr(GStrvBuilder) builder = g_strv_builder_new();
    g_strv_builder_add_many(builder, program, "--flatten", path, name, NULL);
    g_strv_builder_addv(builder, (const char **)request->architectures);
    g_auto(GStrv) arguments = g_strv_builder_end(builder);
    struct flat_image *image = run(request, (const char *const *)arguments, scratch, error);
    image_cache_remove_scratch(scratch);
    return image;
}
