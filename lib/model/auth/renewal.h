/* renewal.h — decides when a certificate that the cluster has issued is renewed. Pure. Times are in
 * seconds since 1970. */
#ifndef BROOD_MODEL_AUTH_RENEWAL_H
#define BROOD_MODEL_AUTH_RENEWAL_H

#include <stdbool.h>
#include <stdint.h>

/* The dates in a certificate. It was issued LIMIT_BACKDATED_MS after `from_s`, and its lifetime
 * counts from then. */
struct validity {
    int64_t from_s, until_s;
};

/* Returns true from a point between a third and a half of the certificate's lifetime. The point
 * depends on the name `holder`, so that machines that joined together do not renew together. */
bool renewal_is_due(struct validity validity, const char *holder, int64_t now_s);

/* Returns true after two thirds of the lifetime, when the renewal has evidently failed. */
bool renewal_is_overdue(struct validity validity, int64_t now_s);

#endif
