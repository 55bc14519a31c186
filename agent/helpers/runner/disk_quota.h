/* disk_quota.h — keeps the kernel's quota of a key at its disk limit, plus the allowance of
 * disk_rules.h. For the runner; blocks on the disk. */
#ifndef BROOD_AGENT_HELPERS_RUNNER_DISK_QUOTA_H
#define BROOD_AGENT_HELPERS_RUNNER_DISK_QUOTA_H

#include <stdint.h>

struct disk_quota;
/* Sets the quota for a start. Borrows `directory`, the key's open data directory, in which it
 * records the ceilings. Returns NULL if the kernel refuses. Lasts as long as the process. */
struct disk_quota *disk_quota_open(int directory, uint32_t uid, uint64_t limit_bytes,
                                   bool is_all_saved);
/* Adapts the quota to the present usage. Returns whether the key has reached its limit. */
bool disk_quota_follow(struct disk_quota *quota);
/* Says which limit it has reached last, for g_free. */
char *disk_quota_describe(const struct disk_quota *quota);

#endif
