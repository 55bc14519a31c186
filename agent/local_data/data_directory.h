/* data_directory.h — creates a child's BROOD_DATA_DIR, and decides who may have the files in it.
 * `path` is that directory. `secured`: the node has TLS, so that its users do not trust each other.
 * Any thread; blocks on the disk. */
#ifndef BROOD_AGENT_LOCAL_DATA_DATA_DIRECTORY_H
#define BROOD_AGENT_LOCAL_DATA_DATA_DIRECTORY_H

#include "agent/users/account.h"
#include "lib/base/files/ownership.h"

/* Precedes the name of a data directory whose deletion has begun. */
#define DELETED_DATA_PREFIX ".deleted-"

/* `data_dir` is the agent's. For g_free. */
char *data_directory_path(const char *data_dir, const char *name);
/* The file that records a change of the directory's owner. For g_free. */
char *data_directory_owner_mark(const char *path);
/* Sets aside the files of a deleted key, and brings back those of this one. `key_index` is 0 unless
 * the child is a key. */
bool data_directory_claim_for_key(const char *path, uint64_t key_index,
                                  struct start_failure *failure);
/* Whether children get users of their own, and are kept from the files that others have left. */
bool data_directory_guards_owners(bool secured);
/* Whether it has files that another workload has left, for a child of the user `uid`. */
bool data_directory_is_foreign(const char *path, uint32_t uid, const Brood__Assignment *assignment);
/* Returns the required owner. */
struct ownership data_directory_ownership(const Brood__ChildSpec *spec,
                                          const struct account *account);
/* Whether the directory exists and needs an owner_change before the start. If `secured`, only the
 * workload that has left the files gets them. Brings back a key's directory that was set aside. */
bool data_directory_needs_owner_change(const char *path, const Brood__Assignment *assignment,
                                       const struct account *account, bool secured);
/* Makes the directory if it is missing, and gives it to the user of `start`. */
bool data_directory_prepare(const char *path, const Brood__Assignment *assignment,
                            const struct warden_start *start, bool secured,
                            struct start_failure *failure);

#endif
