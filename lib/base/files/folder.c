#include "lib/base/files/folder.h"
#include "lib/base/fail_errno.h"
#include <errno.h>
#include <ftw.h>
#include <stdio.h>
#include <unistd.h>

#define OPEN_FOLDERS 16

static int remove_one(const char *path, const struct stat *status, int kind, struct FTW *place)
{
    (void)status, (void)kind, (void)place;
    return remove(path);
}

bool folder_remove(const char *path, GError **error)
{
    if (access(path, F_OK) != 0 && errno == ENOENT) return true;
    return nftw(path, remove_one, OPEN_FOLDERS, FTW_PHYS | FTW_DEPTH) == 0 ||
           fail_errno(error, "remove", path);
}
