#include "lib/base/files/user_quotas.h"
#include "lib/base/files/autoclose.h"
#include <errno.h>
#include <fcntl.h>
#include <glib.h>
#include <linux/dqblk_xfs.h>
#include <linux/quota.h>
#include <sys/syscall.h>
#include <unistd.h>

static bool control(int file, unsigned operation, uint32_t uid, void *data)
{
    return syscall(SYS_quotactl_fd, file, QCMD(operation, USRQUOTA), uid, data) == 0;
}

bool user_quotas_are_enforced(const char *path)
{
    autoclose int file = open(path, O_PATH | O_CLOEXEC);
    if (file < 0 && errno == ENOENT) {
        g_autofree char *parent = g_path_get_dirname(path);
        return !g_str_equal(parent, path) && user_quotas_are_enforced(parent);
    }
    struct fs_quota_stat state = {0};
    return control(file, Q_XGETQSTAT, 0, &state) && (state.qs_flags & FS_QUOTA_UDQ_ENFD) != 0;
}

bool user_quotas_read_usage(int file, uint32_t uid, struct quota_amounts *used)
{
    /* XFS has no record of a user who has neither files nor limits. */
    struct if_dqblk quota = {0};
    if (!control(file, Q_GETQUOTA, uid, &quota) && errno != ENOENT) return false;
    *used = (struct quota_amounts){quota.dqb_curspace, quota.dqb_curinodes};
    return true;
}

bool user_quotas_set(int file, uint32_t uid, struct quota_amounts limits)
{
    struct if_dqblk quota = {.dqb_bhardlimit = limits.bytes / QIF_DQBLKSIZE,
                             .dqb_ihardlimit = limits.inodes,
                             .dqb_valid = QIF_LIMITS};
    return control(file, Q_SETQUOTA, uid, &quota);
}

void user_quotas_clear(const char *path, uint32_t uid)
{
    autoclose int file = open(path, O_PATH | O_CLOEXEC);
    user_quotas_set(file, uid, (struct quota_amounts){0});
}
