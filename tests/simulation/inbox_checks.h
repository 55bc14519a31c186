/* inbox_checks.h — the guarantees for messages between children (docs/reference/state.md). A
 * violation is reported to world_fail.
 *
 * The programs of traders.h write *letters*. The state of such a program is the number of its last
 * *deed*, which remembers the deed before it. So the stored states say what has been sent and
 * handled, whatever the agents and the servers have made of that. After each command:
 *
 *   - A letter is in an inbox only if the deed that has sent it is committed. It then stays in
 *     exactly one, the recipient's or the sender's, until a committed deed has handled it.
 *   - It takes effect, or is taken back by its sender, at most once, and never both.
 *   - Messages between two names take effect in the order in which they were sent.
 *   - A caller is told the truth about the effect of its call.
 *
 * A recovery may return the sender and the recipient of a letter to different moments. For letters
 * from before it, each name must still agree with its own inbox: no state has handled a letter
 * twice, and no letter is lost that the copy or a surviving agent had for that name. */
#ifndef BROOD_SIMULATION_INBOX_CHECKS_H
#define BROOD_SIMULATION_INBOX_CHECKS_H

#include "raft_fsm/fsm.h"

#define TRADERS 5      /* a child, and then the keys of a service */
#define NOBODY TRADERS /* a recipient that does not exist */
#define TRADER_SERVICE "trader"
#define CLERK_SERVICE "clerk"
#define TRADER_CHILD CLERK_SERVICE "-0"
const char *trader_name(unsigned trader);
/* NULL for the child. */
const char *trader_key(unsigned trader);
/* NOBODY if the name is not that of a trader. */
unsigned trader_named(const char *name);

void inbox_checks_open(void);
void inbox_checks_close(void);

/* Returns the number of a new letter. Its body must be an array that begins with that. */
unsigned letter_add(unsigned from, unsigned to, bool is_call);
/* A process of the trader has read the letter. `is_plain`: it handles it at once. */
void letter_read(unsigned letter, unsigned trader, bool is_plain);
/* Its handler refuses it. If it cannot be returned, it stays, but later ones have already passed.
 */
void letter_refuse(unsigned letter);

enum deed_kind {
    DEED_SEND,
    DEED_HANDLE,    /* all that the handler of a letter does */
    DEED_BEGIN,     /* a part of that */
    DEED_COMPLETE,  /* the rest */
    DEED_TAKE_BACK, /* it has come back as undelivered */
};
/* Returns the program's state after the deed. `state` is the one before it; 0: it has none. */
unsigned deed_add(unsigned state, enum deed_kind kind, unsigned letter);

/* A caller has got the reply (`is_complete`), or has been told that only a part has had effect. */
void inbox_checks_told(unsigned letter, bool is_complete);
/* Called when a command succeeds on the first server to apply it. `state` is the result. */
void inbox_checks_applied(const struct state *state, const Brood__Command *command,
                          const struct apply_result *result);

/* Returns its messages (Brood__InboxMessage, borrowed until the state changes), except results. */
GPtrArray *trader_list_messages(const struct state *state, unsigned trader);

#endif
