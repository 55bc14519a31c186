/* data_directory.h — a child's BROOD_DATA_DIR, and whose it is. May block. Any thread. */
#ifndef BROOD_AGENT_START_DATA_DIRECTORY_H
#define BROOD_AGENT_START_DATA_DIRECTORY_H

#include "agent/decide/start_failure.h"
#include "warden/protocol.h"
#include <stdbool.h>

/* The directory outlives its child, and any token can take a free name. So this fails if it has the
 * files of another user than that of `start`, who could read them or be misled by them. */
bool data_directory_claim(const char *path, const struct warden_start *start,
                          struct start_failure *failure);
/* Makes it if it is missing, and gives it to the user of `start`. */
bool data_directory_make(const char *path, const struct warden_start *start,
                         struct start_failure *failure);

#endif
