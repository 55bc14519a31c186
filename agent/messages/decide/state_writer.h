/* state_writer.h — decides what happens to the stored state and the inbox of one child during one
 * epoch: what is written, which calls and messages are admitted, and when a process must be
 * replaced. Pure; agent/messages/states.c is its shell. See docs/design/workers.md#stored-state.
 *
 * The agent is the only writer of the state during an epoch, so it knows the committed state once
 * it has loaded it. At most one request is in flight. Changes that are made meanwhile are merged,
 * and share the next request. Changes outlive the process that has made them.
 *
 * `now_ms` is CLOCK_BOOTTIME in milliseconds. */
#ifndef BROOD_AGENT_MESSAGES_DECIDE_STATE_WRITER_H
#define BROOD_AGENT_MESSAGES_DECIDE_STATE_WRITER_H

#include "agent/messages/decide/awaited_calls.h"
#include "agent/messages/decide/mail.h"
#include "lib/model/stored_state.h"

/* How long a reply waits while no leader is reachable: longer than an election, and shorter than
 * the default timeout of a call. */
#define WRITE_TIMEOUT_MS 3000

/* The result of the changes that a line from the child depends on. */
enum write_outcome {
    WRITE_COMMITTED,
    WRITE_PENDING,
    WRITE_UNKNOWN, /* they may yet be committed */
    /* They are not stored. */
    WRITE_NO_QUORUM,
    WRITE_TOO_LARGE,
    WRITE_INVALID,
    WRITE_LIMIT,
    WRITE_NO_SPACE,
    WRITE_DISCARDED, /* the process does not have the stored state, or no longer owns it */
};
/* Why the changes are not committed, for people. Static. */
const char *write_outcome_describe(enum write_outcome outcome);

/* When, and to which process, something has happened. */
struct line_context {
    uint64_t now_ms;
    uint64_t date_ms; /* the cluster's time of day, since 1970 */
    uint64_t epoch;
    uint32_t incarnation;
};

struct state_writer;
/* Only a worker can delete its key. */
struct state_writer *state_writer_new(bool is_worker);
void state_writer_free(struct state_writer *writer);

/* Takes what has come with the assignments: the committed state, unless it is already known, and
 * the changes of the inbox. Copies `pushed`. */
void state_writer_load(struct state_writer *writer, const Brood__StateResponse *pushed);
bool state_writer_is_loaded(const struct state_writer *writer);
/* Whether the committed state is known, and was stored with a reply. */
bool state_writer_is_from_reply(const struct state_writer *writer);
/* The state with all pending changes, as JSON. Borrowed; NULL if there is none or it is unknown. */
const char *state_writer_text(const struct state_writer *writer);
/* Likewise the time of the alarm, in ms since 1970; 0: none. */
uint64_t state_writer_alarm_at_ms(const struct state_writer *writer);

/* ---- the process */

/* A process has started (MARK_NEW), or has been adopted with the mark of the previous agent. */
void state_writer_begin_process(struct state_writer *writer, enum channel_mark mark);
/* The stored state has been written to its channel. */
void state_writer_set_delivered(struct state_writer *writer);
/* The process has written a state, although the stored one was still unread in its socket. */
void state_writer_note_unread_state(struct state_writer *writer);
/* What the next agent must know about the process, should this one die now. */
enum channel_mark state_writer_mark(const struct state_writer *writer);
/* Why the process must be replaced by one that starts from the stored state (static), or NULL. Sets
 * `*is_failure` if that must count as a crash, because the next process may repeat it at once. */
const char *state_writer_restart_reason(const struct state_writer *writer, bool *is_failure);

/* ---- trials (docs/design/workers.md#trials) */

/* The servers may yet discard what the child stores, so the first use of its channel by someone
 * else counts as a change. `has_files`: the trial also covers saved files. */
void state_writer_begin_trial(struct state_writer *writer, bool has_files);
/* The servers have ended the trial by themselves. */
void state_writer_end_trial(struct state_writer *writer);
/* The child has been given a message or a call; state_writer_take_lines notes what it sends.
 * Returns whether there is now more to write. */
bool state_writer_record_service(struct state_writer *writer, uint64_t now_ms);
/* Whether the servers have yet to learn of such a use. */
bool state_writer_owes_service(const struct state_writer *writer);

/* ---- calls */

enum admission {
    ADMISSION_DELIVER,
    ADMISSION_REPLAY,      /* the call has already taken effect */
    ADMISSION_NOT_READY,   /* the process does not have the stored state, or has deleted its key */
    ADMISSION_UNAVAILABLE, /* the state cannot be loaded or committed at present */
    ADMISSION_IN_PROGRESS, /* an earlier call with the same key has no result yet */
    ADMISSION_KEY_REUSED,
    ADMISSION_BUSY, /* too many calls with keys are unanswered */
    ADMISSION_TOO_MANY_KEYS,
    ADMISSION_HELD, /* its changes are waiting for room in the inbox of a recipient */
};
/* For a message or a call that is not from the inbox. `receipt_id` is NULL without an
 * Idempotency-Key. With ADMISSION_REPLAY, `*receipt` borrows the first reply until the writer
 * changes. */
enum admission state_writer_admit(const struct state_writer *writer, const char *receipt_id,
                                  uint64_t date_ms, struct call_receipt *receipt);
/* An admitted call with a key has been queued under `id`. */
void state_writer_begin_call(struct state_writer *writer, uint64_t id, const char *receipt_id);
/* For a call whose reply has just been taken: whether it has failed after a part of it was stored.
 */
bool state_writer_is_partial(const struct state_writer *writer, const char *receipt_id);
/* The time of the alarm if it is committed, no earlier one is being handled, and the process can be
 * told; otherwise 0. */
uint64_t state_writer_next_alarm_ms(const struct state_writer *writer);
/* The alarm has been queued under `id`. The first commit of its handler clears it, unless it is
 * set meanwhile. */
void state_writer_begin_alarm(struct state_writer *writer, uint64_t id);
/* The line `id` will get no reply that counts, because its process has ended or its reply was
 * refused. Does nothing if it is not open. `is_crash`: that counts against a message. */
void state_writer_abandon_call(struct state_writer *writer, uint64_t id, bool is_crash,
                               const struct line_context *context);

/* Takes the changes from the objects (struct channel_line) of one line of the process: all of them,
 * or none. Returns the outcome of these and all earlier changes. With WRITE_PENDING, nothing in the
 * line may leave the node until state_writer_committed has reached the current
 * state_writer_position. */
enum write_outcome state_writer_take_lines(struct state_writer *writer, const GArray *lines,
                                           const struct line_context *context);
/* The outcome of all changes of the process so far. */
enum write_outcome state_writer_outcome(const struct state_writer *writer);
/* The number of changes that were made, and how many of these are no longer pending. */
uint64_t state_writer_position(const struct state_writer *writer);
uint64_t state_writer_committed(const struct state_writer *writer);

/* ---- messages */

/* The inbox, and the operations that are pending. Borrowed. */
const struct mail *state_writer_mail(const struct state_writer *writer);
/* The calls whose results the process awaits, which the next request reports. Borrowed. */
struct awaited_calls *state_writer_awaited(struct state_writer *writer);
/* Returns the messages (struct message_id) to give to the process now, as mail_list_deliverable
 * does, and ends those whose handlers were interrupted. Each RESULT needs state_writer_end_result,
 * and each other one that is queued state_writer_begin_message. */
GArray *state_writer_next_messages(struct state_writer *writer, const struct line_context *context,
                                   uint64_t *retry_date_ms);
/* The message has been queued under the odd `id`. */
void state_writer_begin_message(struct state_writer *writer, uint64_t id,
                                struct message_id message);
/* A RESULT has been queued, or its process is gone. */
void state_writer_end_result(struct state_writer *writer, struct message_id message,
                             const struct line_context *context);
/* Whether the last request has found the inbox of a recipient full. */
bool state_writer_is_held(const struct state_writer *writer);
/* Whether so many messages are pending that no further lines should be read. */
bool state_writer_is_backed_up(const struct state_writer *writer);

/* ---- requests to the leader */

/* Whether there is something to write or to load, and no request is in flight. */
bool state_writer_has_request(const struct state_writer *writer, uint64_t now_ms);
/* Begins that request, and returns it without name and epoch, for message_free. */
Brood__StateRequest *state_writer_begin_request(struct state_writer *writer);
/* Ends the request. WRITE_PENDING means that it must be repeated, in another form or after a
 * pause. Any other result but WRITE_COMMITTED applies to all pending changes, which are dropped, or
 * kept for a later request. */
enum write_outcome state_writer_end_request(struct state_writer *writer,
                                            const Brood__StateResponse *response,
                                            const struct line_context *context);
/* The request has no response, and will be repeated. */
void state_writer_fail_request(struct state_writer *writer, bool may_be_applied);
/* When the oldest pending change has waited for WRITE_TIMEOUT_MS; UINT64_MAX: none is pending. */
uint64_t state_writer_timeout_ms(const struct state_writer *writer);
/* That time has passed, and no leader is reachable. Returns WRITE_NO_QUORUM if the pending changes
 * are dropped, WRITE_UNKNOWN if they are kept, and WRITE_PENDING while a request is in flight. */
enum write_outcome state_writer_time_out(struct state_writer *writer);
/* The servers may have been restored from a backup: writes the whole state again, or loads it.
 * `is_new_era`: they have been since the last call. */
void state_writer_resynchronize(struct state_writer *writer, bool is_new_era);

#endif
