#include "lib/model/auth/renewal.h"
#include "lib/base/hash.h"
#include "lib/model/limits.h"
#include <glib.h>

static int64_t issue_time_of(struct validity validity)
{
    return MIN(validity.from_s, validity.until_s - LIMIT_BACKDATED_MS / 1000) +
           LIMIT_BACKDATED_MS / 1000;
}

bool renewal_is_due(struct validity validity, const char *holder, int64_t now_s)
{
    if (now_s < validity.from_s) return true;
    int64_t issued_s = issue_time_of(validity), span_s = validity.until_s - issued_s;
    int64_t spread_s = (int64_t)(hash_pair(holder, "renewal") % (uint64_t)(span_s / 6 + 1));
    return now_s - issued_s >= span_s / 3 + spread_s;
}

bool renewal_is_overdue(struct validity validity, int64_t now_s)
{
    return validity.until_s - now_s < (validity.until_s - issue_time_of(validity)) / 3;
}

bool renewal_take_turn(struct renewal_attempts *attempts, uint64_t *next_turn_ms, uint64_t now_ms)
{
    if (now_ms < attempts->next_ms || now_ms < *next_turn_ms) return false;
    *next_turn_ms = now_ms + RENEWAL_SPACING_MS;
    attempts->next_ms =
        now_ms + MIN(UINT64_C(1000) << MIN(attempts->count, 16), RENEWAL_RETRY_MAX_MS);
    attempts->count++;
    return true;
}
