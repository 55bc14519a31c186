/* uid_claims.h — the node's permanent record of who owns each dynamic uid. brood cannot know where
 * a user has left files, so a uid never gets a second owner. Blocks; any thread.
 *
 * The record is a directory of text files with the lines "UID OWNER". The uid selects the file, so
 * a start reads only a small part of the record. */
#ifndef BROOD_AGENT_USERS_UID_CLAIMS_H
#define BROOD_AGENT_USERS_UID_CLAIMS_H

#include <glib.h>
#include <stdint.h>

struct uid_range {
    uint32_t first, count;
};

/* Sets `*is_used` to whether the machine uses `id` for another purpose. */
typedef bool uid_usage_check(uint32_t id, bool *is_used, GError **error);

/* Replaces `*uid`, the uid that the servers have chosen, by the one that `owner` has on this node.
 * They differ only if the former has another owner, or if `check` has ever found it in use. A new
 * claim is on disk when this returns. `directory` is created if necessary. Fails with ERROR_INVALID
 * if no free one is found in `range`, which must contain `*uid`. */
bool uid_claim(const char *directory, struct uid_range range, const char *owner,
               uid_usage_check *check, uint32_t *uid, GError **error);

#endif
