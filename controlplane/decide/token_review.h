/* token_review.h — finds the tokens that an admin should look at: those that expire soon, and those
 * that a recovery may have made valid again. Pure.
 *
 * `now_ms` is the time of day in milliseconds since 1970. Each result is a new array of
 * `const Brood__Token *`, which are borrowed until the state changes. */
#ifndef BROOD_CONTROLPLANE_DECIDE_TOKEN_REVIEW_H
#define BROOD_CONTROLPLANE_DECIDE_TOKEN_REVIEW_H

#include "raft_fsm/store/state.h"

/* A token with a lifetime of up to this is meant to end, and raises no warning. */
#define TOKEN_SHORT_LIFETIME_MS (UINT64_C(24) * 60 * 60 * 1000)
#define TOKEN_WARNING_MAX_MS (14 * TOKEN_SHORT_LIFETIME_MS)
#define TOKENS_NAMED_MAX 5

/* The user tokens that somebody has to replace, the first to expire first: those that are valid,
 * will expire, are not short-lived, and have no successor. A successor has the same name, a scope
 * in common, and a later expiry or none. */
GPtrArray *tokens_to_replace(const struct state *state, uint64_t now_ms);
/* Those of them that are in the last quarter of their lifetime, and within TOKEN_WARNING_MAX_MS of
 * its end. */
GPtrArray *tokens_expiring_soon(const struct state *state, uint64_t now_ms);

/* All tokens that have a secret and have not expired, including those of nodes. */
GPtrArray *tokens_valid(const struct state *state, uint64_t now_ms);
/* The valid user and join tokens from before the last recovery; none once an admin has confirmed
 * them. */
GPtrArray *tokens_unconfirmed(const struct state *state, uint64_t now_ms);

/* "ci (t-7), lb (t-9) and 3 more", for g_free. Only tokens that `viewer` may list are named (NULL:
 * it may list all); if there is none, the text is the number of tokens. */
char *tokens_describe(const GPtrArray *tokens, const Brood__Token *viewer);

#endif
