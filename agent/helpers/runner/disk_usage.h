/* disk_usage.h — measures the files of a hostile child in small steps, so that its runner can relay
 * connections meanwhile. As with a quota, holes do not count. Blocks on the disk. */
#ifndef BROOD_AGENT_HELPERS_RUNNER_DISK_USAGE_H
#define BROOD_AGENT_HELPERS_RUNNER_DISK_USAGE_H

#include "agent/isolation/decide/disk_rules.h"
#include <glib.h>
#include <stdint.h>

struct disk_walk;
/* Borrows `roots`, the descriptors (int) of the directories. Takes `processes` (pid_t), whose open
 * files count even if they are deleted. */
struct disk_walk *disk_walk_new(const GArray *roots, uint64_t entries_max, GArray *processes);
void disk_walk_free(struct disk_walk *walk);
/* Examines a few hundred entries. After the last one, it returns true and sets `*usage`. Its bytes
 * are UINT64_MAX if there are more than `entries_max`, or if they are nested too deeply. */
bool disk_walk_step(struct disk_walk *walk, struct disk_usage *usage);

#endif
