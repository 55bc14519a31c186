/* raft_guard_send.c — what the guard does about messages to the other servers. */
#include "controlplane/consensus/raft_guard_internal.h"

#include <glib.h>

#define SILENT_MS 1000
#define PROBING 0 /* a progress' state: libraft sends to it once in each heartbeat's interval */

/* H14: an acceptance says how far the logs were compared, not how much is stored.
 * H15: what this server has committed its leader has too, so a message that begins before that is
 * accepted as far, although the entry to compare with has gone into a snapshot. libraft refuses it,
 * its leader offers an older snapshot, and so on for ever. */
static void guard_correct(struct raft_guard *guard, struct raft_append_entries_result *result)
{
    const struct raft *raft = guard->raft;
    if (guard->handled.term != raft->current_term || raft->state != RAFT_FOLLOWER) return;
    bool whole = raft->last_stored >= raft->commit_index; /* no installation is under way */
    bool short_log = whole && raft_guard_stands(RAFT_GUARD_H15);
    if (result->rejected == 0) {
        if (result->last_log_index > guard->handled.compared_up_to &&
            raft_guard_stands(RAFT_GUARD_H14)) {
            raft_guard_count(guard, RAFT_GUARD_H14);
            result->last_log_index = guard->handled.compared_up_to;
        }
        if (short_log) result->last_log_index = MAX(result->last_log_index, raft->commit_index);
    } else if (short_log && guard->handled.previous < raft->commit_index) {
        raft_guard_count(guard, RAFT_GUARD_H15);
        result->rejected = 0;
        result->last_log_index = raft->commit_index;
    }
}

/* Of a server of which a leader has not heard for a while, nor has a connection to; NULL: of no
 * other. */
static struct raft_progress *guard_progress_of_silent(struct raft_guard *guard, raft_id id)
{
    struct raft *raft = guard->raft;
    raft_time heard_ms = MAX(raft_guard_peer_heard_ms(guard, id), guard->changed_ms);
    if (raft->state != RAFT_LEADER || guard->state != RAFT_LEADER ||
        guard->io->time(guard->io) - heard_ms < SILENT_MS) {
        return NULL;
    }
    for (unsigned i = 0; i < raft->configuration.n; i++) {
        struct raft_progress *progress = &raft->leader_state.progress[i];
        if (raft->configuration.servers[i].id == id)
            return progress->state == PROBING ? progress : NULL;
    }
    return NULL;
}

static void guard_asked(struct raft_io_send *request, int status)
{
    (void)status;
    g_free(request);
}

/* H8: libraft keeps the last messages to a server that is not there, and with them all entries
 * that it lacks: for ever once it has been removed, or another one leads. Its table of the entries
 * in use then grows with the log. So who has been silent for a while is only asked whether it is
 * there, as libraft would in the same rhythm; what it lacks is sent once it has answered. */
static int guard_ask(struct raft_guard *guard, struct raft_progress *progress,
                     const struct raft_message *message)
{
    struct raft_message question = *message;
    struct raft_append_entries *append = &question.append_entries;
    struct raft_io_send *request = g_new0(struct raft_io_send, 1);
    append->entries = NULL;
    append->n_entries = 0;
    /* What comes after that may differ there, and is not to be taken for committed. */
    append->leader_commit = MIN(append->leader_commit, append->prev_log_index);
    if (guard->original.send(guard->io, request, &question, guard_asked) != 0) g_free(request);
    progress->last_send = guard->io->time(guard->io);
    return RAFT_NOCONNECTION; /* libraft lets go of the entries */
}

static int guard_send(struct raft_io *io, struct raft_io_send *request,
                      const struct raft_message *message, raft_io_send_cb done)
{
    struct raft_guard *guard = raft_guard_of(io);
    bool result = message->type == RAFT_IO_APPEND_ENTRIES_RESULT;
    bool nobody = message->server_id == 0 || message->server_address == NULL;
    bool wrong = raft_guard_stands(RAFT_GUARD_H7) && (nobody || (result && guard->mute));
    /* libraft takes this for a lost message. */
    if (guard->frozen || wrong) {
        if (result && !guard->frozen) raft_guard_count(guard, RAFT_GUARD_H7);
        return RAFT_NOCONNECTION;
    }
    if (message->type == RAFT_IO_APPEND_ENTRIES && message->append_entries.n_entries > 0) {
        struct raft_progress *silent = guard_progress_of_silent(guard, message->server_id);
        if (silent != NULL && raft_guard_stands(RAFT_GUARD_H8))
            return guard_ask(guard, silent, message);
    }
    if (result && guard->handled.active) {
        struct raft_message answer = *message;
        guard_correct(guard, &answer.append_entries_result);
        return guard->original.send(io, request, &answer, done);
    }
    return guard->original.send(io, request, message, done);
}

void raft_guard_send_attach(struct raft_guard *guard)
{
    guard->io->send = guard_send;
}
