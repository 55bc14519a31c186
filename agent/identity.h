/* identity.h — who the agent of a data directory is, and who it was before.
 *
 * An agent's id is made once, and holds only where it was made: with it stand the machine and the
 * inode of its file. A copy of the directory, on this machine or another one, or one that came out
 * of a backup, finds that it is somewhere else: it becomes another agent, and forgets what it holds
 * of the first one's children. A machine that was cloned as a whole cannot see that by itself; the
 * servers can (see raft_fsm/commands/nodes.c), with the help of `instance` and `former`: each start
 * has an id of its own, and tells those before it. */
#ifndef BROOD_AGENT_IDENTITY_H
#define BROOD_AGENT_IDENTITY_H

#include <glib.h>
#include <stdbool.h>

struct identity {
    char *id;          /* of the agent: 32 hexadecimal digits */
    char *boot_id;     /* the kernel's, one for each boot */
    char *machine;     /* a digest of /etc/machine-id; "none" where there is none */
    char *instance;    /* of this start */
    GPtrArray *former; /* the starts before it, newest first; at most LIMIT_AGENT_STARTS */
    bool is_new;       /* the id was made just now: what else is in the directory is another's */
    bool was_copied;   /* … because the one that was there belongs somewhere else */
    bool same_boot;    /* the last start was on this boot */
};

/* Reads and makes what is missing, in a directory that exists. */
bool identity_open(struct identity *identity, const char *directory, GError **error);
/* Writes down an id that is new, once what was another's is gone from the directory. */
bool identity_settle(const struct identity *identity, const char *directory, GError **error);
void identity_close(struct identity *identity);

#endif
