/* log_tail.h — where the last lines of a child's output begin, in its files. Reads them backwards,
 * and so may wait for the disk. */
#ifndef BROOD_AGENT_LOGS_LOG_TAIL_H
#define BROOD_AGENT_LOGS_LOG_TAIL_H

#include "agent/decide/log_line.h"

struct log_place {
    guint file; /* of those that are open, the oldest is 0 */
    uint64_t offset;
};

struct log_tail {
    struct log_place from; /* the wanted lines are those that end behind this place … */
    struct log_place read; /* … and the first of them begins here, or a little later */
    uint64_t end;          /* of the last whole line in the newest file */
};
/* `files`: int, open descriptors, the oldest first. */
struct log_tail log_tail_find(const GArray *files, const struct log_filter *filter, uint64_t lines);

#endif
