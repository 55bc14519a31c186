/* child_token.h — the token that a spec's `api` gives to a child. Pure; any thread.
 *
 * Its id is "child/FILE/EPOCH/DIGEST", where FILE is the child's file name and DIGEST identifies
 * the rights. Its secret is the id, a tilde, and the node's Ed25519 signature of the id. See
 * docs/design/security.md#tokens. */
#ifndef BROOD_MODEL_AUTH_CHILD_TOKEN_H
#define BROOD_MODEL_AUTH_CHILD_TOKEN_H

#include "lib/model/json/json_path.h"
#include "lib/model/schema/api.pb-c.h"

#define CHILD_TOKEN_PREFIX "child/"
#define CHILD_TOKEN_KEY_BYTES 32
#define CHILD_TOKEN_KEY_LENGTH 44 /* in base64 */

/* Validates the scopes of a spec's `api`, which may be NULL. `at` is the path of the spec. */
bool child_token_check_access(const Brood__ApiAccess *api, const struct json_path *at,
                              struct fault *fault);
/* Returns the id, name and rules of the token for one assignment, for message_free. */
Brood__Token *child_token_new(const char *child, uint64_t epoch, const Brood__ApiAccess *api);
/* Returns the child's name in a token's id, for g_free, or NULL if it is another kind of id. */
char *child_token_holder(const char *id);

/* The key pair with which a node signs the tokens of its children. */
struct child_token_keys {
    uint8_t secret[CHILD_TOKEN_KEY_BYTES];
    uint8_t public[CHILD_TOKEN_KEY_BYTES];
};
/* Derives the pair from `size` secret bytes. The pair reveals nothing about them. */
struct child_token_keys child_token_derive_keys(const void *material, size_t size);
/* Returns the secret of the token with this id, for g_free. */
char *child_token_sign(const struct child_token_keys *keys, const char *id);

/* Returns the id that a secret claims, for g_free, or NULL if it is another kind of secret. */
char *child_token_claimed_id(const char *secret);
/* Whether the secret was signed for `public_key`, which is in base64. Both may be any text. */
bool child_token_verify(const char *secret, const char *public_key);

#endif
