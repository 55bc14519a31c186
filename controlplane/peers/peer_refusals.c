/* peer_refusals.c — who refuses whom, and why: in the log, and for who looks after the cluster. */
#include "controlplane/peers/peer_internal.h"

#define LOG_MS 60000

/* Of a server that was called: who calls here has not proved yet which one it is. */
static void keep_refusal(struct peer_connection *connection, bool by_us, enum peer_refusal refusal)
{
    guint64 *id = g_new(guint64, 1);
    if (connection->role == PEER_ACCEPTOR) {
        g_free(id);
        return;
    }
    *id = connection->id;
    g_hash_table_replace(
        connection->stream->refusals, id,
        g_strdup_printf("%s %s",
                        by_us ? "it is refused, since it" : "it refuses this server, which",
                        peer_refusal_text(refusal)));
}

void peer_stream_log(struct peer_connection *connection, bool by_us, enum peer_refusal refusal,
                     const char *detail)
{
    struct peer_stream *stream = connection->stream;
    const char *who = connection->place;
    uint64_t now_ms = uv_now(stream->loop);
    uint64_t *told_ms = &stream->told_ms[by_us][refusal];
    unsigned *untold = &stream->untold[by_us][refusal];
    char more[64] = "";
    keep_refusal(connection, by_us, refusal);
    if (*told_ms != 0 && now_ms - *told_ms < LOG_MS) {
        *untold += 1;
        return;
    }
    if (*untold > 0)
        g_snprintf(more, sizeof more, " (and %u more times since it was last said)", *untold);
    *told_ms = MAX(now_ms, 1);
    *untold = 0;
    if (by_us) {
        g_warning("%s is refused as a peer: it %s%s%s%s", who, peer_refusal_text(refusal),
                  detail != NULL ? ": " : "", detail != NULL ? detail : "", more);
    } else {
        g_warning("%s refuses this server as a peer: it %s%s%s%s", who, peer_refusal_text(refusal),
                  detail != NULL ? ": " : "", detail != NULL ? detail : "", more);
    }
}

const char *peer_stream_refusal(const struct peer_stream *stream, uint64_t id)
{
    const guint64 key = id;
    return stream == NULL ? NULL : g_hash_table_lookup(stream->refusals, &key);
}
