#include "agent/local_data/tree.h"
#include "lib/base/clock.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/autoclose.h"
#include <fcntl.h>
#include <ftw.h>
#include <string.h>
#include <unistd.h>

#define OPEN_FOLDERS 16
#define SYNC_FLAGS (O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC)

/* nftw has no argument for user data. */
static thread_local struct {
    const char *root;
    GError **error;
    uint64_t bytes, until_ms;
} walking;

/* Returns 0 to continue, or 1 after setting the error. */
typedef int visitor(const char *path, const struct stat *status, int kind, struct FTW *place);

static bool walk(const char *root, visitor *visit, GError **error)
{
    walking.root = root;
    walking.error = error;
    walking.bytes = 0;
    int result = nftw(root, visit, OPEN_FOLDERS, FTW_PHYS | FTW_DEPTH);
    if (result < 0) return fail_errno(error, "read", root);
    return result == 0;
}

static int failed(const char *what, const char *path)
{
    return !fail_errno(walking.error, what, path);
}

static int refuse(const char *path, const char *why)
{
    error_set(walking.error, ERROR_INVALID, "'.%.100s' %s", path + strlen(walking.root), why);
    return 1;
}

static int sanitize_one(const char *path, const struct stat *status, int kind, struct FTW *place)
{
    (void)place;
    if (kind == FTW_DNR || kind == FTW_NS) return refuse(path, "cannot be read");
    if (status->st_uid != geteuid() && lchown(path, geteuid(), getegid()) != 0)
        return failed("change the owner of", path);
    if (kind == FTW_SL) return 0;
    if (kind != FTW_DP && !S_ISREG(status->st_mode)) return refuse(path, "is a special file");
    mode_t mode = kind == FTW_DP || (status->st_mode & 0111) != 0 ? 0755 : 0644;
    if ((status->st_mode & 07777) == mode) return 0;
    if (chmod(path, mode) != 0) return failed("set the mode of", path);
    return 0;
}

bool tree_sanitize(const char *root, GError **error)
{
    return walk(root, sanitize_one, error);
}

static int begin_sync(const char *path, const struct stat *status, int kind, struct FTW *place)
{
    (void)place;
    if (kind != FTW_F || !S_ISREG(status->st_mode)) return 0;
    autoclose int file = open(path, SYNC_FLAGS);
    if (file < 0) return failed("open", path);
    sync_file_range(file, 0, 0, SYNC_FILE_RANGE_WRITE);
    return 0;
}

static int finish_sync(const char *path, const struct stat *status, int kind, struct FTW *place)
{
    (void)place;
    if (kind != FTW_NS && !S_ISREG(status->st_mode) && !S_ISDIR(status->st_mode)) return 0;
    autoclose int file = open(path, SYNC_FLAGS);
    if (file < 0) return failed("open", path);
    return fsync(file) == 0 ? 0 : failed("sync", path);
}

/* Two passes, so that one commit of the file system's journal covers many files. */
bool tree_sync(const char *root, GError **error)
{
    return walk(root, begin_sync, error) && walk(root, finish_sync, error);
}

static int measure_one(const char *path, const struct stat *status, int kind, struct FTW *place)
{
    (void)path, (void)place;
    if (kind != FTW_NS) walking.bytes += (uint64_t)status->st_blocks * 512;
    return clock_boot_ms() >= walking.until_ms;
}

uint64_t tree_bytes(const char *root, uint64_t until_ms)
{
    walking.until_ms = until_ms;
    walk(root, measure_one, NULL);
    return walking.bytes;
}
