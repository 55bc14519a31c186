/* store.h — what an agent keeps in its data directory: its identity, a record of each child, the
 * clean-ups that are owed, the lease and the servers' addresses. Loop thread only.
 *
 * A record keeps the next agent from starting an incarnation twice, so it stays until it is
 * replaced or its epoch is over. Nothing is fsynced: no child survives a crash of the machine, and
 * the servers then say what is to run. (A runner syncs the file of its clean-up itself.)
 *
 * No write waits for more than a second: on a stalled disk it fails as on a full one. */
#ifndef BROOD_AGENT_RECORDS_STORE_H
#define BROOD_AGENT_RECORDS_STORE_H

#include "agent/helpers/warden/protocol.h"
#include "agent/records/agent_identity.h"
#include "lib/model/auth/secret_sealing.h"
#include "lib/model/schema/agent.pb-c.h"
#include <glib.h>
#include <stddef.h>
#include <stdint.h>

/* In the agent's data directory: the records and indexes of the copies of saved files. */
#define COPIES_DIRECTORY "copies"

struct store;
/* Creates the directory and the agent's identity if needed. Borrows `keys`, which seal the
 * children's secrets and may be NULL. */
struct store *store_open(const char *directory, const struct secret_keys *keys, GError **error);
void store_close(struct store *store);
/* A copied directory gets a new identity, and loses the records, the clean-ups and the lease. */
const struct identity *store_identity(const struct store *store);
/* Writes the agent's pid to `pid_file`. The warden holds the directory's lock, so after the warden
 * has died, every write fails unless the file still holds this pid. This keeps a paused agent from
 * overwriting its successor's files. After an error the file does not exist. */
bool store_claim(struct store *store, const char *pid_file, GError **error);
/* Fails unless `keys` decrypt every secret in the directory, including those of clean-ups. It only
 * reads, in the calling thread, so another process may have the store open. */
bool store_check_keys(const char *directory, const struct secret_keys *keys, GError **error);

/* Replaces the record of `name` by packed bytes of an AgentRecord (its status has that name). */
bool store_write(struct store *store, const char *name, const uint8_t *bytes, size_t size,
                 GError **error);
/* Like store_write, for several GBytes in a single wait. They must not change afterwards. Returns
 * how many were written, counting from the first; on a slow disk that may not be all. Returns 0 on
 * an error, although some may have been written. */
size_t store_write_many(struct store *store, GPtrArray *records, GError **error);
/* Deletes the record of `name`. Works on a full disk. */
bool store_forget(struct store *store, const char *name, GError **error);
/* Marks the child's record as ended (end_mark.h), or deletes it if it is of another epoch. Works on
 * a full disk. */
bool store_record_end(struct store *store, const Brood__ChildStatus *status, GError **error);
/* Calls `found` with the newest record of each name, sorted by name; not at all on an error. It
 * reads in the calling thread, so it is for the agent's start. */
bool store_each(struct store *store, void (*found)(const Brood__AgentRecord *record, void *data),
                void *data, GError **error);

/* A clean-up is a file of its own, of mode 0600, so that a runner can remove it. A name has at most
 * one. Its secrets are sealed if there is a key. */
bool store_write_cleanup(struct store *store, const Brood__OwedCleanup *owed, GError **error);
/* Works on a full disk. */
bool store_forget_cleanup(struct store *store, const char *name, GError **error);
/* For g_free. */
char *store_cleanup_path(const struct store *store, const char *name);
/* The next two work in the calling thread. */
bool store_has_cleanup(const struct store *store, const char *name);
/* For the agent's start. `owed` is borrowed; a secret that cannot be opened has no value. Removes
 * files that are damaged or were not completed. */
void store_each_cleanup(struct store *store,
                        void (*found)(const Brood__OwedCleanup *owed, void *data), void *data);

/* Writes the lease after a warden's death, for the next agent, whose warden does not know it. It
 * is usable until `expires_ms` (CLOCK_BOOTTIME). */
bool store_write_lease(struct store *store, const struct warden_lease *lease, uint64_t expires_ms,
                       GError **error);
/* Reads and removes the stored lease, because the lease may be shortened later. Returns false if
 * there is none, or if it is from another boot, has expired or cannot be removed. Works in the
 * calling thread. */
bool store_take_lease(struct store *store, struct warden_lease *lease);

/* The cluster's latest servers, "host:port,host:port", since those on the command line, `given`,
 * may be gone. Reading returns a string for g_free, or NULL if none were written with the same
 * `given`: they might belong to another cluster. */
bool store_write_servers(struct store *store, const char *given, const char *servers,
                         GError **error);
char *store_read_servers(const char *directory, const char *given);

#endif
