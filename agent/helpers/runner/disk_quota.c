#include "agent/helpers/runner/disk_quota.h"
#include "agent/isolation/decide/disk_rules.h"
#include "lib/base/files/user_quotas.h"
#include <glib.h>
#include <sys/xattr.h>

/* A struct quota_amounts. Only root can change a trusted attribute. */
#define CEILINGS_ATTRIBUTE "trusted.brood.ceilings"

struct disk_quota {
    int directory;
    uint32_t uid;
    struct allowance bytes, inodes;
    struct quota_amounts used;               /* when it was last read */
    struct quota_amounts recorded, enforced; /* the attribute, and the kernel's limits */
};

static bool differ(struct quota_amounts a, struct quota_amounts b)
{
    return a.bytes != b.bytes || a.inodes != b.inodes;
}

/* If the ceilings cannot be recorded, as on a full disk, the key must still be able to start. */
static bool enforce(struct disk_quota *quota)
{
    const struct quota_amounts ceilings = {quota->bytes.ceiling, quota->inodes.ceiling},
                               wanted = {quota->bytes.quota, quota->inodes.quota};
    if (differ(ceilings, quota->recorded) &&
        fsetxattr(quota->directory, CEILINGS_ATTRIBUTE, &ceilings, sizeof ceilings, 0) == 0)
        quota->recorded = ceilings;
    if (!differ(wanted, quota->enforced)) return true;
    if (!user_quotas_set(quota->directory, quota->uid, wanted)) return false;
    quota->enforced = wanted;
    return true;
}

struct disk_quota *disk_quota_open(int directory, uint32_t uid, uint64_t limit_bytes, bool is_saved)
{
    struct disk_quota quota = {.directory = directory,
                               .uid = uid,
                               .bytes = allowance_of_bytes(limit_bytes),
                               .inodes = allowance_of_inodes(limit_bytes, is_saved)};
    if (!user_quotas_read_usage(directory, uid, &quota.used)) return NULL;
    if (fgetxattr(directory, CEILINGS_ATTRIBUTE, &quota.recorded, sizeof quota.recorded) > 0) {
        quota.bytes.ceiling = quota.recorded.bytes;
        quota.inodes.ceiling = quota.recorded.inodes;
    }
    allowance_grant(&quota.bytes, quota.used.bytes);
    allowance_grant(&quota.inodes, quota.used.inodes);
    return enforce(&quota) ? g_memdup2(&quota, sizeof quota) : NULL;
}

bool disk_quota_follow(struct disk_quota *quota)
{
    const struct quota_amounts before = quota->used;
    if (user_quotas_read_usage(quota->directory, quota->uid, &quota->used)) {
        allowance_follow(&quota->bytes, quota->used.bytes, before.bytes);
        allowance_follow(&quota->inodes, quota->used.inodes, before.inodes);
        enforce(quota); /* the next call repeats what has failed */
    }
    return allowance_is_reached(&quota->bytes, quota->used.bytes) ||
           allowance_is_reached(&quota->inodes, quota->used.inodes);
}
