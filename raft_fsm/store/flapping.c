#include "raft_fsm/store/flapping.h"

#define MINUTE_MS (60 * 1000)

static uint64_t period_ms(uint32_t losses)
{
    if (losses < FLAPPING_LOSSES) return 0;
    return MIN((uint64_t)FLAPPING_FIRST_MS << MIN(losses - FLAPPING_LOSSES, 32), FLAPPING_MAX_MS);
}

static bool is_forgotten(const struct node_record *node, uint64_t at_ms)
{
    return at_ms > node->lost_at_ms + period_ms(node->losses) + FLAPPING_MEMORY_MS;
}

bool flapping_note_loss(struct node_record *next, uint64_t at_ms)
{
    bool starts_anew = is_forgotten(next, at_ms) && !node_is_flapping(next);
    next->losses = starts_anew ? 1 : next->losses + 1;
    next->lost_at_ms = at_ms;
    if (next->losses < FLAPPING_LOSSES) return false;
    next->aside_until_ms = at_ms + period_ms(next->losses);
    g_free(next->aside_reason);
    next->aside_reason = g_strdup_printf(
        "the node was lost %u times in quick succession; for %u min after it returns, it is used "
        "only for children that fit nowhere else; run 'brood uncordon %s' to end this restriction",
        next->losses, (unsigned)(period_ms(next->losses) / MINUTE_MS), next->name);
    return true;
}

void flapping_note_return(struct node_record *next, uint64_t at_ms)
{
    if (!node_is_flapping(next)) return;
    if (is_forgotten(next, at_ms)) {
        next->aside_until_ms = 0;
        g_clear_pointer(&next->aside_reason, g_free);
    } else {
        next->aside_until_ms = at_ms + period_ms(next->losses);
    }
}

bool flapping_is_over(const struct node_record *node, uint64_t at_ms)
{
    if (node->state == BROOD__NODE_STATE__NODE_LOST) return false; /* it has not begun */
    return at_ms >= node->aside_until_ms;
}
