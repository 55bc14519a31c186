/* freezes.h — holds a child's processes still while the agent reads its files.
 *
 * A freeze belongs to a name, so it also covers a child that has no process. It is interrupted by
 * whatever could let a process of that name run, and the response to WARDEN_THAW then says so. No
 * process stays frozen for longer than LIMIT_FREEZE_MS, or without an agent. */
#ifndef BROOD_AGENT_HELPERS_WARDEN_FREEZES_H
#define BROOD_AGENT_HELPERS_WARDEN_FREEZES_H

#include "agent/helpers/warden/process_table.h"

/* WARDEN_FREEZE and WARDEN_THAW. */
void freeze_child(const char *name);
void freeze_thaw_child(const char *name);
/* Thaws the child if it is frozen. Call it before a start or a signal, and after a kill or an exit.
 */
void freeze_interrupt(const struct process *process);
/* The agent is gone. */
void freeze_thaw_all(void);

/* SOURCE_FREEZER has fired for it. */
void freeze_on_event(const struct process *process);
void freeze_on_tick(uint64_t now_ms);

#endif
