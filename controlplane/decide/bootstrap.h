/* bootstrap.h — how the initial servers of a cluster agree on its members. Pure: responses in,
 * decision out.
 *
 * All initial servers have the same flags, apart from their ids and addresses. Each keeps a
 * document (Brood__ServerSelf, server.json) and serves it to the others, but only once it is on
 * disk. The document begins in the phase `prepared`. When a server has seen `expect` documents, it
 * stores those servers as its members. It starts Raft when all members show the same list, or when
 * one that has already started does. So the decision is the same after a crash at any moment. A
 * server that lost its disk is recognised too: others list it as a member although it has no
 * document, or they have started although it has no members. */
#ifndef BROOD_CONTROLPLANE_DECIDE_BOOTSTRAP_H
#define BROOD_CONTROLPLANE_DECIDE_BOOTSTRAP_H

#include "lib/model/schema/api.pb-c.h"
#include <stddef.h>

#define BOOTSTRAP_PREPARED "prepared"
#define BOOTSTRAP_INITIALISED "initialised"

enum bootstrap_decision {
    BOOTSTRAP_WAIT,    /* query again */
    BOOTSTRAP_PREPARE, /* write this server's document to disk */
    BOOTSTRAP_AGREE,   /* store `self->members`: all expected servers were found */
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
