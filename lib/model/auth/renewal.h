/* renewal.h — decides when a certificate that the cluster has issued is renewed. Pure. Times in
 * seconds count from 1970; times in milliseconds are from a monotonic clock. */
#ifndef BROOD_MODEL_AUTH_RENEWAL_H
#define BROOD_MODEL_AUTH_RENEWAL_H

#include <stdint.h>

/* The dates in a certificate. It was issued LIMIT_BACKDATED_MS after `from_s`, and its lifetime
 * counts from then. */
struct validity {
    int64_t from_s, until_s;
};

/* Returns true from a point between a third and a half of the certificate's lifetime. The point
 * depends on the name `holder`, so that machines that joined together do not renew together.
 * Also returns true if the certificate is not valid yet. */
bool renewal_is_due(struct validity validity, const char *holder, int64_t now_s);

/* Returns true after two thirds of the lifetime, when the renewal has evidently failed. */
bool renewal_is_overdue(struct validity validity, int64_t now_s);

#define RENEWAL_SPACING_MS 50
#define RENEWAL_RETRY_MAX_MS 64000

/* The leader's requests to one node to renew its current certificate. All zero at first. */
struct renewal_attempts {
    unsigned count;
    uint64_t next_ms;
};

/* Returns whether a node whose renewal is due may be asked now, and if so counts the attempt. A new
 * certificate causes several TLS handshakes, and a new CA makes all nodes due at once, so nodes
 * take turns: `next_turn_ms`, 0 at first, is shared by all of them. A node that fails is asked at
 * growing intervals, which leaves turns for the others. */
bool renewal_take_turn(struct renewal_attempts *attempts, uint64_t *next_turn_ms, uint64_t now_ms);

#endif
