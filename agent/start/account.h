/* account.h — looks up the user that a child runs as. account_find may block on a directory server;
 * account_lookup_* run it in other threads, and are called from the loop thread only. */
#ifndef BROOD_AGENT_START_ACCOUNT_H
#define BROOD_AGENT_START_ACCOUNT_H

#include "agent/decide/start_failure.h"
#include "warden/protocol.h"
#include <glib.h>
#include <stdbool.h>
#include <stdint.h>
#include <uv.h>

struct account {
    char *name, *home, *shell;
    uint32_t uid, gid, group_count;
    uint32_t groups[WARDEN_GROUPS_MAX];
};

/* `user`: "name", "name:group", either of them as a number too; NULL: whoever this process runs as.
 * A number needs no entry anywhere: without one its home is "/". */
bool account_find(const char *user, struct account *account, struct start_failure *failure);
void account_copy(struct account *copy, const struct account *account);
void account_clear(struct account *account);

struct account_lookups;
struct account_lookups *account_lookups_open(uv_loop_t *loop);
/* Does not wait for look-ups in progress. Accepts NULL. */
void account_lookups_close(struct account_lookups *lookups);

struct account_lookup;
/* Calls `found` once, from the loop. If `account` is NULL, `failure` says why. */
struct account_lookup *account_lookup_begin(struct account_lookups *lookups, const char *user,
                                            void (*found)(const struct account *account,
                                                          const struct start_failure *failure,
                                                          void *data),
                                            void *data);
/* `found` is not called any more. */
void account_lookup_cancel(struct account_lookup *lookup);

#endif
