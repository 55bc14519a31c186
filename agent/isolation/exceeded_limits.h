/* exceeded_limits.h — remembers for five minutes which limit a child has reached, so that its
 * status can show that across restarts of its process. Loop thread only. */
#ifndef BROOD_AGENT_ISOLATION_EXCEEDED_LIMITS_H
#define BROOD_AGENT_ISOLATION_EXCEEDED_LIMITS_H

#include <uv.h>

struct exceeded_limits;
/* Calls `changed` from the loop when exceeded_limits_find has a new result for a child, at most
 * once a second. */
struct exceeded_limits *
exceeded_limits_open(uv_loop_t *loop, void (*changed)(const char *name, void *data), void *data);
/* Freed by the loop. Accepts NULL. */
void exceeded_limits_close(struct exceeded_limits *limits);

/* In ascending order of importance. */
enum excess {
    EXCESS_SHARE, /* it holds much of a shared pool, which at most slows it down */
    EXCESS_LIMIT, /* it may crash because of this */
};

/* Copies `text`, which replaces an earlier one unless that is more important. */
void exceeded_limits_record(struct exceeded_limits *limits, const char *name, enum excess excess,
                            const char *text);
/* Returns the text, which is valid until the loop continues; or NULL if there is none that is at
 * least as important as `least`. */
const char *exceeded_limits_find(const struct exceeded_limits *limits, const char *name,
                                 enum excess least);

/* The child has left the node, or has a new epoch, which may have other limits. */
void exceeded_limits_forget(struct exceeded_limits *limits, const char *name);

#endif
