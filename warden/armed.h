/* armed.h — restarts that the agent has decided ahead (WARDEN_ARM, decision 21). */
#ifndef BROOD_WARDEN_ARMED_H
#define BROOD_WARDEN_ARMED_H

#include "warden/process_table.h"

/* What is kept of a process that an armed restart has replaced, until the agent has recorded it. */
struct predecessor {
    struct warden_exited message; /* WARDEN_RESTARTED */
    int output[2];
    bool unsent;
};

/* Carries out a well-formed WARDEN_ARM. Does nothing if there is no room for it. */
void armed_keep(const struct warden_start *start);
/* That process is not to be restarted. */
void armed_cancel(const struct warden_identity *identity);
/* A new agent knows of no armed restart, and has to hear of each predecessor. */
void armed_on_new_agent(void);

/* For a process of which nothing lives any more: starts its successor in the same slot, if that is
 * armed and allowed. False: nothing has happened. */
bool armed_restart(struct process *process);
/* NULL if none is kept. */
struct predecessor *armed_predecessor(const struct process *process);
/* Drops the predecessor with that identity, if it is kept. */
void armed_forget(const struct warden_identity *identity);
/* Drops all that is kept for its slot. */
void armed_release(const struct process *process);

#endif
