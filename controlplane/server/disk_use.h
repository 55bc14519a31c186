/* disk_use.h — what takes the space on a server's disk. It walks directories, so it blocks for
 * long; any thread. */
#ifndef BROOD_CONTROLPLANE_SERVER_DISK_USE_H
#define BROOD_CONTROLPLANE_SERVER_DISK_USE_H

/* Returns a sentence, for g_free; "" if the disk cannot be examined. `backup_folder` is NULL unless
 * it is on the same disk. */
char *disk_use_describe(const char *data_dir, const char *backup_folder);

#endif
