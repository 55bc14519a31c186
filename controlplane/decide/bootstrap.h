/* bootstrap.h — how the first servers of a cluster agree on who they are. Pure: responses in,
 * decision out.
 *
 * Every first server has the same flags but its own id and addresses. Each keeps a document
 * (Brood__ServerSelf, server.json) and shows it to the others, never with anything that is not on
 * its disk yet. It begins as `prepared`. Once a server has seen `expect` of them, it writes all of
 * them down as members; once all of these show the very same members, or one that has started does,
 * it starts Raft with them. So a crash at any moment is followed by the same decision. And a server
 * that lost its disk can be told from one that was never there: others name it as a member although
 * it has no document, or have started although it has no members. */
#ifndef BROOD_CONTROLPLANE_DECIDE_BOOTSTRAP_H
#define BROOD_CONTROLPLANE_DECIDE_BOOTSTRAP_H

#include "model/brood.pb-c.h"
#include <stdbool.h>
#include <stddef.h>

#define BOOTSTRAP_PREPARED "prepared"
#define BOOTSTRAP_INITIALISED "initialised"

enum bootstrap_decision {
    BOOTSTRAP_WAIT,    /* query again */
    BOOTSTRAP_PREPARE, /* write this server's document to disk */
    BOOTSTRAP_AGREE,   /* write `self->members` down: all that were expected are found */
    BOOTSTRAP_START,   /* all show the same members: start with them */
    BOOTSTRAP_JOIN,    /* the cluster runs without this server: request to be added to it */
    BOOTSTRAP_REFUSE,  /* never start: `reason` */
};

/* Decides the next step. `self` is this server's document; `written` says that it is on disk, with
 * its members. A server joins instead of bootstrapping if `expect` is 0, or if its document has a
 * directory token from an earlier attempt to join. `others` are the latest responses, in any order;
 * duplicates, our own response and incomplete documents are ignored. BOOTSTRAP_AGREE fills
 * self->members, which the message then owns. */
enum bootstrap_decision bootstrap_decide(Brood__ServerSelf *self, bool written, unsigned expect,
                                         Brood__ServerSelf *const *others, size_t count,
                                         char *reason, size_t reason_size);

/* The cluster's permanent name among its servers: the list of its first members. A server that
 * joined later stores the name that it was given. NULL if the document has neither. For g_free. */
char *bootstrap_cluster_name(const Brood__ServerSelf *document);

#endif
