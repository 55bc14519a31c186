#include "agent/messages/decide/write_share.h"
#include <glib.h>

#define SHARE 4          /* a child gets one part in this many */
#define BURST_US 1000000 /* how far it may be ahead of its share */
#define MESSAGE_PASSES 3 /* a message is stored, delivered and removed; its sender pays for all */
#define OTHERS_MS 5000   /* after a write of another child, more are expected for this long */
#define NOTICEABLE_WAIT_MS 1000 /* in all */

bool write_share_is_in_use(const struct write_share *share, uint64_t now_ms)
{
    return share->repaid_us > now_ms * 1000;
}

/* What was written before the run may have been the child's own wake-up. */
static bool do_others_write(const struct write_share *share, const struct carried_commit *commit)
{
    return commit->others_ms > share->since_ms && commit->others_ms + OTHERS_MS > commit->ended_ms;
}

void write_share_charge(struct write_share *share, const struct carried_commit *commit)
{
    if (commit->bytes <= WRITE_SHARE_SMALL_BYTES) return;
    if (!write_share_is_in_use(share, commit->began_ms))
        *share = (struct write_share){commit->began_ms, .repaid_us = commit->began_ms * 1000};
    uint64_t report_us = (commit->ended_ms - commit->began_ms) * 1000;
    uint64_t charge_us = report_us * commit->bytes / commit->report_bytes;
    if (commit->has_messages) charge_us *= MESSAGE_PASSES;
    /* A single commit never exceeds the share, however long the servers have stalled. */
    share->repaid_us += MIN(SHARE * charge_us, BURST_US);

    uint64_t allowed_us = commit->ended_ms * 1000 + BURST_US;
    if (share->repaid_us <= allowed_us) return;
    /* What nobody else has wanted is not owed, but the child gives way as soon as somebody does. */
    if (!do_others_write(share, commit)) {
        *share = (struct write_share){share->since_ms, .repaid_us = allowed_us};
        return;
    }
    share->repaid_us = MIN(share->repaid_us, allowed_us + BURST_US);
    uint64_t wait_ms = (share->repaid_us - allowed_us) / 1000;
    share->resume_ms = commit->ended_ms + wait_ms;
    share->waited_ms += wait_ms;
}

bool write_share_is_exceeded(const struct write_share *share)
{
    return share->waited_ms >= NOTICEABLE_WAIT_MS;
}
