/* account.h — looks up the user that a child runs as. account_find may block on a directory server;
 * account_lookup_* run it in other threads, and are called from the loop thread only. */
#ifndef BROOD_AGENT_USERS_ACCOUNT_H
#define BROOD_AGENT_USERS_ACCOUNT_H

#include "agent/helpers/warden/protocol.h"
#include "agent/life/decide/start_failure.h"
#include "lib/base/threads/job_pool.h"
#include "lib/model/schema/agent.pb-c.h"
#include <glib.h>
#include <stdint.h>

struct account {
    char *name, *home, *shell; /* `home` is NULL for a dynamic user */
    uint32_t uid, gid, group_count;
    uint32_t groups[WARDEN_GROUPS_MAX];
};

/* `user` is "name" or "name:group", and either part may be numeric. NULL means the user of this
 * process. A numeric user needs no passwd entry; without one, its home is "/". */
bool account_find(const char *user, struct account *account, struct start_failure *failure);
void account_copy(struct account *copy, const struct account *account);
void account_clear(struct account *account);

/* Lookups have their own pool, so that stuck lookups do not exhaust libuv's threads. */
#define ACCOUNT_LOOKUP_THREADS 4

struct account_lookup;
/* Finds the user that the spec of `assignment` names, or else its dynamic user, whose uid is
 * claimed in the agent's `data_dir`. Calls `found` once, from the pool's loop, unless the pool is
 * closed first. If `account` is NULL, `failure` says why. */
struct account_lookup *account_lookup_begin(
    struct job_pool *pool, const Brood__Assignment *assignment, const char *data_dir,
    void (*found)(const struct account *account, const struct start_failure *failure, void *data),
    void *data);
/* `found` is not called any more. */
void account_lookup_cancel(struct account_lookup *lookup);

#endif
