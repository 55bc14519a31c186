#include "agent/helpers/runner/disk_quota.h"
#include "agent/isolation/decide/disk_rules.h"
#include "lib/base/files/user_quotas.h"
#include "lib/base/size_text.h"
#include <glib.h>
#include <inttypes.h>
#include <sys/xattr.h>

/* A struct record. Only root can change a trusted attribute. */
#define CEILINGS_ATTRIBUTE "trusted.brood.ceilings"

struct record {
    struct quota_amounts ceilings;
    int64_t renewal_day; /* since 1970 */
};

struct disk_quota {
    int directory;
    uint32_t uid;
    uint64_t limit_bytes; /* of the spec */
    struct allowance bytes, inodes;
    const struct allowance *reached; /* the one of them that was reached last, or NULL */
    int64_t renewal_day;
    struct record recorded;
    struct quota_amounts used;     /* when it was last read */
    struct quota_amounts enforced; /* the kernel's limits */
};

static bool differ(struct quota_amounts a, struct quota_amounts b)
{
    return a.bytes != b.bytes || a.inodes != b.inodes;
}

/* If the ceilings cannot be recorded, as on a full disk, the key must still be able to start. */
static bool enforce(struct disk_quota *quota)
{
    const struct record record = {{quota->bytes.ceiling, quota->inodes.ceiling},
                                  quota->renewal_day};
    const struct quota_amounts wanted = {quota->bytes.quota, quota->inodes.quota};
    if (memcmp(&record, &quota->recorded, sizeof record) != 0 &&
        fsetxattr(quota->directory, CEILINGS_ATTRIBUTE, &record, sizeof record, 0) == 0)
        quota->recorded = record;
    if (!differ(wanted, quota->enforced)) return true;
    if (!user_quotas_set(quota->directory, quota->uid, wanted)) return false;
    quota->enforced = wanted;
    return true;
}

/* A key that has used up all allowances can still start once a day. */
static void renew(struct disk_quota *quota)
{
    int64_t today = g_get_real_time() / G_TIME_SPAN_DAY;
    if (quota->renewal_day == today) return;
    if (allowance_renew(&quota->bytes, quota->used.bytes)) quota->renewal_day = today;
    if (allowance_renew(&quota->inodes, quota->used.inodes)) quota->renewal_day = today;
}

struct disk_quota *disk_quota_open(int directory, uint32_t uid, uint64_t limit_bytes,
                                   bool is_all_saved)
{
    struct disk_quota quota = {.directory = directory,
                               .uid = uid,
                               .limit_bytes = limit_bytes,
                               .bytes = allowance_of_bytes(limit_bytes, is_all_saved),
                               .inodes = allowance_of_inodes(limit_bytes, is_all_saved)};
    if (!user_quotas_read_usage(directory, uid, &quota.used)) return NULL;
    if (fgetxattr(directory, CEILINGS_ATTRIBUTE, &quota.recorded, sizeof quota.recorded) > 0) {
        quota.bytes.ceiling = quota.recorded.ceilings.bytes;
        quota.inodes.ceiling = quota.recorded.ceilings.inodes;
        quota.renewal_day = quota.recorded.renewal_day;
    }
    allowance_grant(&quota.bytes, quota.used.bytes);
    allowance_grant(&quota.inodes, quota.used.inodes);
    renew(&quota);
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
    if (allowance_is_reached(&quota->bytes, quota->used.bytes)) quota->reached = &quota->bytes;
    else if (allowance_is_reached(&quota->inodes, quota->used.inodes))
        quota->reached = &quota->inodes;
    else return false;
    return true;
}

char *disk_quota_describe(const struct disk_quota *quota)
{
    if (quota->reached == &quota->inodes) {
        bool is_capped = quota->inodes.limit < quota->limit_bytes / DISK_ENTRY_BYTES;
        return g_strdup_printf("reached its limit of %" PRIu64 " files (%s)", quota->inodes.limit,
                               is_capped ? "the most that can be saved"
                                         : "one for each 4 KiB of limits.disk");
    }
    bool is_capped = quota->bytes.limit < quota->limit_bytes;
    return g_strdup_printf("reached its disk limit of %s (%s)", size_text(quota->bytes.limit).text,
                           is_capped ? "the most that can be saved" : "limits.disk");
}
