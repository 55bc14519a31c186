/* agent_identity.h — the ids of a data directory's agent, of its recent starts and of its cluster.
 *
 * The id is stored with the machine's id and the inode of its own file. A copied or restored
 * directory does not match them: its agent takes a new id and drops the original's records. A clone
 * of a whole machine does match; the servers detect it by `instance` and `former`
 * (raft_fsm/commands/nodes.c). */
#ifndef BROOD_AGENT_RECORDS_AGENT_IDENTITY_H
#define BROOD_AGENT_RECORDS_AGENT_IDENTITY_H

#include <glib.h>
#include <stdint.h>

struct identity {
    char *id;          /* of the agent: 32 hexadecimal digits */
    char *boot_id;     /* the kernel's, one for each boot */
    char *machine;     /* a digest of /etc/machine-id; "none" where there is none */
    char *instance;    /* of this start */
    GPtrArray *former; /* the starts before it, newest first; at most LIMIT_AGENT_STARTS */
    char *cluster_id;  /* as stored at this start; NULL: it had never registered */
    uint64_t era_id;   /* the latest era of that cluster in which it had registered */
    bool is_new;       /* the id is new, so other files in the directory are not ours */
    bool was_copied;   /* … because the stored id belongs to another location */
    bool same_boot;    /* the last start was on this boot */
};

/* Reads the identity for a start in this directory; writes nothing. Close it even on error. */
bool identity_read(struct identity *identity, const char *directory, GError **error);
/* Like identity_read, but also records the start. If that fails, as on a full disk, a restart
 * within the same boot continues as the previous instance. */
bool identity_open(struct identity *identity, const char *directory, GError **error);
/* Stores a new id. Call it after removing the other agent's records. */
bool identity_settle(const struct identity *identity, const char *directory, GError **error);
/* Durably stores the id of the agent's cluster. Blocks; any thread. */
bool identity_write_cluster(const char *directory, const char *cluster_id, GError **error);
/* Durably stores the latest era of that cluster. Blocks; any thread. */
bool identity_write_era(const char *directory, const char *cluster_id, uint64_t era_id,
                        GError **error);
void identity_close(struct identity *identity);

#endif
