#include "agent/artifacts/install.h"
#include "agent/local_data/tree.h"
#include "lib/base/clock.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/autoclose.h"
#include "lib/base/files/folder.h"
#include "lib/base/files/small_file.h"
#include "lib/model/limits.h"
#include "lib/model/spec/artifact.h"
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/wait.h>
#include <unistd.h>

#define RESERVE_BYTES (UINT64_C(64) << 20) /* at most a quarter of the disk */
#define POLL_MS 100

struct install {
    const struct artifact_request *request;
    const char *unpacker;
    const atomic_bool *cancelled;
    const char *part, *root; /* DIRECTORY.part, and its subdirectory that becomes DIRECTORY */
};

/* `file` is where the artifact is downloaded to. */
typedef bool step(const struct install *install, const Brood__Artifact *artifact, const char *file,
                  GError **error);

void artifact_request_free(struct artifact_request *request)
{
    g_ptr_array_unref(request->artifacts);
    g_strfreev(request->blob_urls);
    g_free(request);
}

/* Space to keep free: the agent cannot restart children unless it can write its records here. */
static uint64_t reserve_bytes(const struct install *install)
{
    struct statvfs disk;
    if (statvfs(install->part, &disk) != 0) return RESERVE_BYTES;
    return MIN(RESERVE_BYTES, (uint64_t)disk.f_blocks * disk.f_frsize / 4);
}

static bool fetch(const struct install *install, const Brood__Artifact *artifact, const char *file,
                  GError **error)
{
    if (artifact->text != NULL)
        return small_file_replace(file, artifact->text, strlen(artifact->text), error);
    const struct artifact_request *request = install->request;
    struct download download = {.urls = (char *[]){artifact->url, NULL},
                                .sum = artifact_sum(artifact),
                                .path = file,
                                .size_max = LIMIT_ARTIFACT_BYTES,
                                .reserve_bytes = reserve_bytes(install),
                                .limit_ms = LIMIT_FETCH_MS,
                                .cancelled = install->cancelled};
    if (artifact->blob == NULL) return download_run(&download, error);
    if (!sha256_is_valid(artifact->blob))
        return error_set(error, ERROR_INVALID, "the key has no checksum for %.64s", artifact->blob);
    g_auto(GStrv) urls = g_new0(char *, g_strv_length(request->blob_urls) + 1);
    for (size_t i = 0; request->blob_urls[i] != NULL; i++)
        urls[i] = g_strconcat(request->blob_urls[i], artifact->blob, NULL);
    download.urls = urls;
    download.cluster = &request->credentials;
    return download_run(&download, error);
}

/* Waits for the end of brood-unpack, whose stderr is `output`. */
static bool await_unpacker(const struct install *install, pid_t pid, int output, GError **error)
{
    uint64_t deadline_ms = clock_boot_ms() + LIMIT_FETCH_MS;
    struct pollfd closed = {.fd = output}; /* POLLHUP is always reported */
    int status = -1;
    while (poll(&closed, 1, POLL_MS) <= 0 && !*install->cancelled &&
           clock_boot_ms() < deadline_ms) {}
    kill(pid, SIGKILL); /* a process that is exiting keeps its status */
    while (waitpid(pid, &status, 0) < 0 && errno == EINTR) {}
    if (status == 0) return true;
    char message[256] = "";
    if (read(output, message, sizeof message - 1) <= 0)
        g_snprintf(message, sizeof message, "brood-unpack failed with wait status %d", status);
    bool full = WIFEXITED(status) && WEXITSTATUS(status) == ENOSPC;
    return error_set(error, full ? ERROR_NO_SPACE : ERROR_INVALID, "cannot unpack the archive: %s",
                     g_strchomp(message));
}

static bool is_image(const Brood__Artifact *artifact)
{
    return g_strcmp0(artifact->to, IMAGE_TARGET) == 0;
}

static bool unpack(const struct install *install, const Brood__Artifact *artifact, const char *file,
                   GError **error)
{
    if (!artifact->unpack) return true;
    g_autofree char *target = is_image(artifact) ? g_strdup(".") : artifact_target(artifact);
    g_autofree char *reserve = g_strdup_printf("%" G_GUINT64_FORMAT, reserve_bytes(install));
    const char *arguments[] = {install->unpacker, target, reserve, NULL}, *environment[] = {NULL};
    autoclose int archive = open(file, O_RDONLY | O_CLOEXEC), output = -1;
    if (archive < 0) return fail_errno(error, "open", file);
    GPid pid;
    bool started = g_spawn_async_with_pipes_and_fds(
        install->root, arguments, environment,
        G_SPAWN_DO_NOT_REAP_CHILD | G_SPAWN_STDOUT_TO_DEV_NULL | G_SPAWN_CLOEXEC_PIPES, NULL, NULL,
        archive, -1, -1, NULL, NULL, 0, &pid, NULL, NULL, &output, error);
    if (!started) return false;
    return await_unpacker(install, pid, output, error);
}

/* Creates and opens the directory that `target` is in. An archive may have put a link to anywhere
 * on that path, so none is followed. Returns -1 with an error. */
static int open_folder_of(const char *root, const char *target, GError **error)
{
    const int flags = O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC;
    g_auto(GStrv) names = g_strsplit(target, "/", -1);
    int folder = open(root, flags);
    if (folder < 0) fail_errno(error, "open", root);
    for (char **name = names; folder >= 0 && name[1] != NULL; name++) {
        autoclose int parent = folder;
        bool exists = mkdirat(parent, *name, 0755) == 0 || errno == EEXIST;
        folder = exists ? openat(parent, *name, flags) : -1;
        if (folder < 0 && errno == ENOTDIR)
            error_set(error, ERROR_INVALID,
                      "cannot create '%s', because an archive has a link or a file at '%s'", target,
                      *name);
        else if (folder < 0) fail_errno(error, "create the directory of", target);
    }
    return folder;
}

static bool place_file(const struct install *install, const Brood__Artifact *artifact,
                       const char *file, GError **error)
{
    if (artifact->unpack) return true;
    g_autofree char *target = artifact_target(artifact);
    g_autofree char *name = g_path_get_basename(target);
    autoclose int folder = open_folder_of(install->root, target, error);
    if (folder < 0) return false;
    if (chmod(file, 0755) != 0) return fail_errno(error, "set the mode of", target);
    if (renameat(AT_FDCWD, file, folder, name) != 0) return fail_errno(error, "create", target);
    return true;
}

static bool for_each(const struct install *install, step *run_step, GError **error)
{
    for (guint i = 0; i < install->request->artifacts->len; i++) {
        const Brood__Artifact *artifact = install->request->artifacts->pdata[i];
        g_autofree char *file = g_strdup_printf("%s/%u", install->part, i);
        if (run_step(install, artifact, file, error)) continue;
        g_autofree char *source = artifact_describe(artifact);
        g_prefix_error(error, "%s: ", source);
        return false;
    }
    return true;
}

/* With exactly this mode, whatever the umask. */
static bool make_folder(const char *path, mode_t mode, GError **error)
{
    if (mkdir(path, mode) != 0 && errno != EEXIST) return fail_errno(error, "create", path);
    if (chmod(path, mode) != 0) return fail_errno(error, "set the mode of", path);
    return true;
}

/* The agent writes below the root only after it has taken the files back. The second
 * tree_sanitize sets the modes of the directories that place_file has created. */
static bool fill(const struct install *install, GError **error)
{
    const char *root = install->root;
    if (!folder_remove(root, error)) return false;
    if (!make_folder(root, 0755, error)) return false;
    if (!for_each(install, fetch, error)) return false;
    if (!for_each(install, unpack, error)) return false;
    if (!tree_sanitize(root, error)) return false;
    if (!for_each(install, place_file, error)) return false;
    if (!tree_sanitize(root, error)) return false;
    /* Every file of an image is readable, but children reach them only through an overlay. */
    const GPtrArray *artifacts = install->request->artifacts;
    bool is_private = artifacts->len == 1 && is_image(artifacts->pdata[0]);
    if (is_private && !make_folder(root, 0700, error)) return false;
    return tree_sync(root, error);
}

static bool install_at(struct install *install, const char *cache, const char *path, GError **error)
{
    if (!make_folder(cache, 0711, error)) return false;
    if (!make_folder(install->part, 0700, error)) return false;
    if (!fill(install, error)) return false;
    if (rename(install->root, path) != 0) return fail_errno(error, "create", path);
    return true;
}

bool artifacts_install(const struct artifact_request *request, const char *path,
                       const char *unpacker, const atomic_bool *cancelled, GError **error)
{
    g_assert(error != NULL);
    if (access(path, F_OK) == 0) return true;
    g_autofree char *cache = g_path_get_dirname(path);
    g_autofree char *part = g_strconcat(path, ".part", NULL);
    g_autofree char *root = g_build_filename(part, "root", NULL);
    struct install install = {request, unpacker, cancelled, part, root};
    bool done = install_at(&install, cache, path, error);
    if (!error_is(*error, ERROR_AGAIN)) folder_remove(part, NULL);
    return done;
}

bool artifacts_uninstall(const char *path, GError **error)
{
    g_autofree char *part = g_strconcat(path, ".part", NULL);
    g_autofree char *gone =
        g_strconcat(path, ".gone", NULL); /* renamed first, so a partial one never has its name */
    if (!folder_remove(part, error)) return false;
    if (!folder_remove(gone, error)) return false;
    if (rename(path, gone) != 0 && errno != ENOENT) return fail_errno(error, "remove", path);
    return folder_remove(gone, error);
}
