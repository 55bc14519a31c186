#include "lib/base/files/directory_mark.h"
#include "lib/base/files/mounts.h"
#include "lib/base/random.h"
#include <fcntl.h>
#include <glib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#define ATTRIBUTE "user.brood.data"
#define MARK_SIZE (2 * RANDOM_ID_BYTES)

/* For g_free; NULL if there is none. The child's user can write anything there. */
static char *read_attribute(int directory)
{
    char text[MARK_SIZE + 1] = "";
    bool valid = fgetxattr(directory, ATTRIBUTE, text, MARK_SIZE) == MARK_SIZE &&
                 strspn(text, "0123456789abcdef") == MARK_SIZE;
    return valid ? g_strdup(text) : NULL;
}

/* For g_free. The device number is left out, because it may change at a reboot. Whether a share
 * shows birth times depends on the kernel of each node. */
static char *inode_mark(int directory)
{
    struct statx status = {0};
    statx(directory, "", AT_EMPTY_PATH, STATX_INO | STATX_BTIME, &status);
    bool has_birth = (status.stx_mask & STATX_BTIME) != 0 && !mount_is_remote(directory);
    return g_strdup_printf("i%llx.%llx.%x", (unsigned long long)status.stx_ino,
                           has_birth ? (unsigned long long)status.stx_btime.tv_sec : 0,
                           has_birth ? status.stx_btime.tv_nsec : 0);
}

bool directory_has_mark(int directory, const char *mark)
{
    g_autofree char *found = mark[0] == 'i' ? inode_mark(directory) : read_attribute(directory);
    return g_strcmp0(found, mark) == 0;
}

char *directory_make_mark(int directory)
{
    g_autofree char *random = random_id_new(NULL);
    if (random != NULL) fsetxattr(directory, ATTRIBUTE, random, MARK_SIZE, XATTR_CREATE);
    fsync(directory);
    char *mark = read_attribute(directory);
    return mark != NULL ? mark : inode_mark(directory);
}
