/* tokens.h — the tokens of the replicated state, by id and by the hash of their secret. Records are
 * immutable and reference-counted, as those of state.h. Pure. */
#ifndef BROOD_RAFT_FSM_STORE_TOKENS_H
#define BROOD_RAFT_FSM_STORE_TOKENS_H

#include "lib/model/auth/token_rules.h"
#include "raft_fsm/store/state.h"

/* A record of the kind NODE has no secret. It holds a node's credentials: the key that is bound to
 * its name, and the date up to which other certificates are refused. Its id is this prefix plus the
 * node's name. Other ids are "t-" plus an index. */
#define TOKEN_NODE_PREFIX "node-"

struct token_record {
    gatomicrefcount references;
    Brood__Token *token;
    uint64_t stored_ms;         /* steady time */
    char hash[TOKEN_HASH_SIZE]; /* "": a node's credentials, or a child's token */
};
DEFINE_RECORD_REF(token_ref, struct token_record)
void token_unref(struct token_record *record); /* accepts NULL */
typedef struct token_record token_scope;
G_DEFINE_AUTOPTR_CLEANUP_FUNC(token_scope, token_unref)
/* The index that created a user or join token; 0 for that of a node. */
uint64_t token_create_index(const Brood__Token *token);

/* Borrowed until the state changes; NULL: there is none. */
const struct token_record *state_token(const struct state *state, const char *id);
const struct token_record *state_token_by_hash(const struct state *state, const char *hash);
const struct token_record *state_node_credentials(const struct state *state, const char *node);
/* Returns the token with which a caller acts, for token_unref, or NULL if it has ended. This is a
 * stored token, or the token of a child, which is derived from the child's assignment. */
struct token_record *state_caller_token(const struct state *state, const char *id);
/* After a recovery, a node's claim to run a child is believed. That must not give the node rights
 * or requests which the scheduler would never have placed on it. The child must have a node. */
bool state_is_claimed_against_placement(const struct state *state,
                                        const struct child_record *child);
/* The public key of the node that may sign the child's token with this id, borrowed until the state
 * changes. NULL if there is none. */
const char *state_child_token_key(const struct state *state, const char *id);
/* The SHA-256 of the public key that is bound to the name, unless it has been revoked. */
const char *state_node_key(const struct state *state, const char *node);
size_t state_node_credentials_count(const struct state *state);
/* The first one whose id comes after `id`; NULL for the very first. */
const struct token_record *state_token_after(const struct state *state, const char *id);
/* A loop over all tokens, by id. Its body must not remove the current one. */
#define EACH_TOKEN(each, state)                                                                    \
    for (const struct token_record *each = state_token_after(state, NULL); each != NULL;           \
         each = state_token_after(state, each->token->id))
/* Has there ever been a token with admin for all? */
bool state_tokens_bootstrapped(const struct state *state);
/* Fails with `conflict` if there has been such a token. */
bool state_check_bootstrap(const struct state *state, struct fault *fault);
/* Whether the node was revoked or replaced after it registered. Children that are held stay
 * assigned to such a node. */
bool state_node_has_lost_credentials(const struct state *state, const struct node_record *node);
/* Changes whenever a token does. Local to this server's copy of the state. */
uint64_t state_tokens_index(const struct state *state);
/* Fails with `unauthorized` if the node was revoked, removed or replaced after its certificate was
 * issued. `key` is the SHA-256 of the certificate's public key, or NULL if that is unknown. */
bool state_check_certificate(const struct state *state, const char *node, const char *key,
                             uint64_t issued_ms, struct fault *fault);

/* ---- private to raft_fsm/ */

struct tokens {
    GTree *by_id;
    GHashTable *by_hash; /* its iteration order is never used */
    bool bootstrapped;
    uint64_t longest_certificate_ms; /* among the earlier settings of the certificate lifetime */
    uint64_t index;
};
struct tokens *tokens_new(void);
void tokens_free(struct tokens *tokens);
/* Stores a copy, replacing the token with the same id, and returns it borrowed. `hash` must be
 * unique. */
struct token_record *state_store_token(struct state *state, const Brood__Token *token,
                                       const char *hash);
void state_remove_token(struct state *state, const char *id);
/* These two return what is wrong, or NULL. */
const char *state_restore_token(struct state *state, const Brood__SnapshotToken *kept);
const char *tokens_check_invariants(const struct state *state);

#endif
