/* bootstrap.h — how the first servers of a cluster agree on who they are. Pure: answers in,
 * decision out.
 *
 * Every first server has the same flags but its own id and addresses. Each keeps a document
 * (Brood__ServerSelf, server.json) and shows it to the others, never with anything that is not on
 * its disk yet. It begins as `prepared`. Once a server has seen `expect` of them, it writes all of
 * them down as members; once all of these show the very same members, or one that has started does,
 * it starts Raft with them. So a crash at any moment is followed by the same decision. And a server
 * that lost its disk can be told from one that was never there: others name it as a member although
 * it has no document, or have started although it has no members.
 */
#ifndef BROOD_CONTROLPLANE_DECIDE_BOOTSTRAP_H
#define BROOD_CONTROLPLANE_DECIDE_BOOTSTRAP_H

#include "model/brood.pb-c.h"
#include <stdbool.h>
#include <stddef.h>

#define BOOTSTRAP_PREPARED "prepared"
#define BOOTSTRAP_INITIALISED "initialised"

enum bootstrap_decision {
    BOOTSTRAP_WAIT,    /* ask again */
    BOOTSTRAP_PREPARE, /* write the own document down, for it is not yet */
    BOOTSTRAP_AGREE,   /* write `self->members` down: all that were expected are found */
    BOOTSTRAP_START,   /* all show the same members: start with them */
    BOOTSTRAP_JOIN,    /* the cluster runs without this server: ask to be added to it */
    BOOTSTRAP_REFUSE,  /* never start: `reason` */
};

/* `expect` 0: this server is none of the first, and waits for those. Nor is one whose document has
 * a token: it has asked to be added before. `self` is the own document; `written`: it is on the
 * disk (with the members that it shows). `others` are what the other servers have just answered,
 * any number, in any order, repeats and the own answer allowed; one that is not whole, as a server
 * shows it before its first write, counts for nothing. AGREE fills self->members (by g_new; freed
 * with the message). */
enum bootstrap_decision bootstrap_decide(Brood__ServerSelf *self, bool written, unsigned expect,
                                         Brood__ServerSelf *const *others, size_t count,
                                         char *reason, size_t reason_size);

/* The text that names a cluster among its servers, for all of its life: its first members, which
 * are written down on each of them and never change (no two clusters have the same at one time).
 * One that joined later keeps it as it has been told. NULL: the document does not know. For g_free.
 */
char *bootstrap_cluster_name(const Brood__ServerSelf *document);

#endif
