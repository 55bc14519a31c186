/* user_quotas.h — the quotas of users on a file system. Blocks; any thread. */
#ifndef BROOD_BASE_FILES_USER_QUOTAS_H
#define BROOD_BASE_FILES_USER_QUOTAS_H

#include <stdint.h>

struct quota_amounts {
    uint64_t bytes, inodes;
};

/* Whether the file system of `path` enforces them. If the path does not exist, that of its nearest
 * parent. False if it is unknown. */
bool user_quotas_are_enforced(const char *path);

/* These need root, and take any open file of the file system. False with errno. */
bool user_quotas_read_usage(int file, uint32_t uid, struct quota_amounts *used);
bool user_quotas_set(int file, uint32_t uid, struct quota_amounts limits);
/* Removes the user's limits on the file system of `path`. Does nothing without quotas or root. */
void user_quotas_clear(const char *path, uint32_t uid);

#endif
