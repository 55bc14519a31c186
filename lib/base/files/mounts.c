#include "lib/base/files/mounts.h"
#include <fcntl.h>
#include <linux/magic.h>
#include <stdint.h>
#include <sys/stat.h>
#include <sys/vfs.h>

/* 0 after an error. */
static uint32_t file_system_type(int file)
{
    struct statfs status;
    if (fstatfs(file, &status) != 0) return 0;
    return (uint32_t)status.f_type;
}

bool mount_is_remote(int file)
{
    switch (file_system_type(file)) {
    case NFS_SUPER_MAGIC:
    case V9FS_MAGIC:
    case AFS_FS_MAGIC:
    case AFS_SUPER_MAGIC:
    case OCFS2_SUPER_MAGIC:
    /* Not every version of the kernel's headers names the following. */
    case 0xff534d42: /* CIFS */
    case 0xfe534d42: /* SMB2 */
    case 0x00c36400: /* CephFS */
    case 0x01161970: /* GFS2 */
    case 0x0bd00bd0: /* Lustre */
    case 0x47504653: /* GPFS */
    case 0x19830326: /* BeeGFS */
    case 0x65735546: /* FUSE and virtiofs */ return true;
    default: return false;
    }
}

bool mount_is_separate(int file, const char *path)
{
    struct statx own, other;
    if (file_system_type(file) == AUTOFS_SUPER_MAGIC) return false;
    if (statx(file, "", AT_EMPTY_PATH, STATX_MNT_ID, &own) != 0) return false;
    if (statx(AT_FDCWD, path, 0, STATX_MNT_ID, &other) != 0) return true;
    if ((own.stx_mask & other.stx_mask & STATX_MNT_ID) != 0)
        return own.stx_mnt_id != other.stx_mnt_id;
    return own.stx_dev_major != other.stx_dev_major || own.stx_dev_minor != other.stx_dev_minor;
}

bool mount_is_top(int file)
{
    struct statx status;
    if (statx(file, "", AT_EMPTY_PATH, 0, &status) != 0) return true;
    if ((status.stx_attributes_mask & STATX_ATTR_MOUNT_ROOT) == 0) return true;
    return (status.stx_attributes & STATX_ATTR_MOUNT_ROOT) != 0;
}
