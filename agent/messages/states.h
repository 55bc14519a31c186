/* states.h — the stored states of this node's children. Gives each process its state, puts its
 * changes into the agent's reports, holds its replies until these are committed (the "output gate"
 * of Cloudflare's Durable Objects), fires its alarm, and delivers its messages.
 * agent/messages/decide/state_writer.h has the rules. With durable responses, replies and changes
 * also wait for a save of the child's files. Loop thread only. */
#ifndef BROOD_AGENT_MESSAGES_STATES_H
#define BROOD_AGENT_MESSAGES_STATES_H

#include "agent/life/decide/manager.h"
#include "agent/messages/channel.h"
#include "agent/messages/decide/state_writer.h"
#include "agent/saves/saves.h"
#include "agent/session/session.h"
#include "agent/sleep/eviction.h"

struct states_hooks {
    void *data;
    /* Called from the loop, never from one of these functions. */
    void (*feed)(const struct manager_event *event, void *data);
    void (*report_child)(const char *name, void *data); /* likewise; see states_hold_end */
    /* Receives a static text for ChildStatus.exceeded_limit. */
    void (*exceeded_limit)(const char *name, const char *text, void *data);
};

struct states;
/* Borrows `channels`, whose processes and lines it observes from now on, and the next
 * three arguments. The session's reports carry the changes. */
struct states *states_open(uv_loop_t *loop, struct channels *channels,
                           const struct manager *manager, struct session *session,
                           struct saves *saves, const struct states_hooks *hooks);
/* Call it after all waits are cancelled, and before channels_close. Freed by the loop. Accepts
 * NULL. */
void states_close(struct states *states);

/* Takes the states that came with assignments, and notes the trials that have ended. Call it before
 * the assignments are carried out. */
void states_load(struct states *states, const Brood__Assignments *assignments);
/* The child's status has changed, so its process may take messages now. */
void states_review(struct states *states, const char *name);
/* Drops the child's state, unless it belongs to an epoch after `epoch`. */
void states_forget(struct states *states, const char *name, uint64_t epoch);
/* The epoch has ended, and all its files are saved. Call it before that is reported, so that the
 * changes that were waiting for a save precede the end. Without that save they are dropped, as
 * after a kill: a stored state or receipt would acknowledge writes that no version has. */
void states_on_final_save(struct states *states, const char *name, uint64_t epoch);
/* Whether a process of this assignment will be sent a state. */
bool states_has_state(const struct states *states, const Brood__Assignment *assignment);
/* Whether the child's process has yet to be sent its state, which must be its first line. */
bool states_owes_state(const struct states *states, const char *name);
/* Whether its process remembers changes that may not be stored, and is about to be replaced. */
bool states_has_diverged(const struct states *states, const char *name);
/* Whether the child has uncommitted changes. */
bool states_has_changes(const struct states *states, const char *name);
/* Whether the child is known to store its state with its replies. */
bool states_come_with_replies(const struct states *states, const char *name);
/* Notes that the child has been given a message or a call. */
void states_record_message(struct states *states, const char *name, uint64_t epoch);
/* Whether any change is uncommitted, or any wait has yet to be called back. Cost: O(children). */
bool states_are_busy(const struct states *states);
/* The node begins to leave. */
void states_on_leave(struct states *states);
/* Whether no change is pending, and none has been dropped since then. Cost: O(children). */
bool states_are_committed(const struct states *states);

enum alarm_progress states_alarm_progress(const struct states *states, const char *name);

/* ---- calls */

/* See state_writer_admit. */
enum admission states_admit(struct states *states, const char *name, uint64_t epoch,
                            const char *receipt_id, struct call_receipt *receipt);
/* Must follow at once if a call with a receipt id was admitted and queued. */
void states_begin_call(struct states *states, const struct channel_request *request,
                       const struct channel_call *call, const char *receipt_id);

/* See state_writer_is_partial. */
bool states_is_partial(const struct states *states, const char *name, const char *receipt_id);

/* A wait for a commit. The owner sets the first three fields, and zeroes the others. */
struct commit_wait {
    void (*done)(enum write_outcome outcome, void *data); /* called from the loop */
    void *data;
    bool times_out; /* with WRITE_UNKNOWN, if no leader is reachable for WRITE_TIMEOUT_MS */
    GQueue *queue;  /* NULL: it is not waiting */
    GList link;
    uint64_t position;
    uint64_t files_save; /* the number of the save of files that it needs; 0: none */
    enum write_outcome outcome;
};
/* For a callback of the channel that handles a line from the child: returns the outcome of the
 * changes up to that line. With WRITE_PENDING, begins `wait`. If that is NULL, the files are not
 * considered. */
enum write_outcome states_await_commit(struct states *states, const char *name,
                                       struct commit_wait *wait);
/* Does nothing unless it is waiting. */
void commit_wait_cancel(struct commit_wait *wait);

/* For a response through a proxy: calls `done` when all that the process has written to its channel
 * is committed, and, with durable responses, its files are saved. It may do so before it returns.
 * Must not be called from a callback of the channels. */
void states_await_output(struct states *states, const struct channel_origin *process,
                         saves_done *done, void *data);

/* ---- messages */

/* The process has made a call that is not stored. If that returns true, states_end_read must follow
 * its result. */
bool states_begin_read(struct states *states, const struct channel_origin *origin,
                       const struct channel_line *line);
void states_end_read(struct states *states, const struct channel_origin *origin);
/* Whether a message is about to be given to the child's process. */
bool states_has_due_message(const struct states *states, const char *name);
/* Whether the end in this status must not be reported yet: a child has not completed until the
 * messages that it has sent are stored. The hook `report_child` follows. */
bool states_hold_end(struct states *states, const Brood__ChildStatus *status);

#endif
