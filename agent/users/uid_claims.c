#include "agent/users/uid_claims.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/new_file.h"
#include "lib/base/hash.h"
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#define FILE_COUNT 1024u
#define ATTEMPTS 32u
/* The owner of an id that the machine uses. Its files may outlast its account. */
#define MACHINE "-"

/* Returns the owner of `uid` in the text of a file, for g_free, or NULL. A line without its end was
 * cut short by a crash, before any process had the uid. */
static char *find_owner(const char *text, uint32_t uid)
{
    g_autofree char *prefix = g_strdup_printf("%u ", uid);
    size_t size = strlen(prefix);
    for (const char *end = strchr(text, '\n'); end != NULL; end = strchr(text, '\n')) {
        if (strncmp(text, prefix, size) == 0)
            return g_strndup(text + size, (size_t)(end - text) - size);
        text = end + 1;
    }
    return NULL;
}

/* Adds `line` after the last complete line of `text`, which is the content of `file`. */
static bool append(int file, const char *path, const char *text, const char *line, GError **error)
{
    const char *last = strrchr(text, '\n');
    off_t size = last != NULL ? last + 1 - text : 0;
    if (size == 0) {
        g_autofree char *directory = g_path_get_dirname(path);
        g_autofree char *parent = g_path_get_dirname(directory);
        if (!new_file_sync_folder(parent, error)) return false;
        if (!new_file_sync_folder(directory, error)) return false;
    }
    if (ftruncate(file, size) != 0) return fail_errno(error, "truncate", path);
    errno = ENOSPC; /* for a short write */
    if (pwrite(file, line, strlen(line), size) != (ssize_t)strlen(line))
        return fail_errno(error, "write", path);
    if (fdatasync(file) != 0) return fail_errno(error, "sync", path);
    return true;
}

/* Gives `uid` to `claimant` if it is free. Returns its owner for g_free, or NULL with an error. */
static char *claim_in_file(int file, const char *path, uint32_t uid, const char *claimant,
                           uid_usage_check *check, GError **error)
{
    if (TEMP_FAILURE_RETRY(flock(file, LOCK_EX)) != 0) {
        fail_errno(error, "lock", path);
        return NULL;
    }
    g_autofree char *text = NULL;
    if (!g_file_get_contents(path, &text, NULL, error)) return NULL;
    char *owner = find_owner(text, uid);
    if (owner != NULL) return owner;
    bool is_used = false;
    if (!check(uid, &is_used, error)) return NULL;
    if (is_used) claimant = MACHINE;
    g_autofree char *line = g_strdup_printf("%u %s\n", uid, claimant);
    if (!append(file, path, text, line, error)) return NULL;
    return g_strdup(claimant);
}

bool uid_claim(const char *directory, struct uid_range range, const char *owner,
               uid_usage_check *check, uint32_t *uid, GError **error)
{
    g_assert(*uid - range.first < range.count);
    if (g_mkdir_with_parents(directory, 0700) != 0) return fail_errno(error, "create", directory);
    for (unsigned attempt = 0; attempt < ATTEMPTS; attempt++) {
        g_autofree char *path = g_strdup_printf("%s/%u", directory, *uid % FILE_COUNT);
        int file = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
        if (file < 0) return fail_errno(error, "open", path);
        g_autofree char *found = claim_in_file(file, path, *uid, owner, check, error);
        close(file);
        if (found == NULL) return false;
        if (strcmp(found, owner) == 0) return true;
        /* The same sequence at every start leads to the same claim. */
        g_autofree char *taken = g_strdup_printf("%u", *uid);
        *uid = range.first + (uint32_t)(hash_pair(owner, taken) % range.count);
    }
    return error_set(error, ERROR_INVALID,
                     "no free id from %u on: see this node's accounts, /etc/subuid and /etc/subgid",
                     range.first);
}
