/* token_rules.h — the secrets of tokens, and their rules. See docs/guides/tokens.md. Pure; any
 * thread. */
#ifndef BROOD_MODEL_AUTH_TOKEN_RULES_H
#define BROOD_MODEL_AUTH_TOKEN_RULES_H

#include "lib/model/fault.h"
#include "lib/model/schema/api.pb-c.h"

/* SHA-256 in lower-case hexadecimal, with its terminator. */
#define TOKEN_HASH_SIZE 65
#define TOKEN_JOIN_DEFAULT_MS 86400000
#define TOKEN_SERVER_JOIN_DEFAULT_MS 3600000

/* Hashes a secret. Fails with `unauthorized` if it cannot be one; the fault never quotes it. */
bool token_hash(const char *secret, char hash[TOKEN_HASH_SIZE], struct fault *fault);
/* The same for the value of an Authorization header: "Bearer SECRET". */
bool token_hash_header(const char *header, char hash[TOKEN_HASH_SIZE], struct fault *fault);
bool token_hash_is_valid(const char *hash);

/* Whether it is the kind of a join token, for nodes or for servers. */
bool token_kind_joins(Brood__Token__Kind kind);
/* Validates all fields of a request for a user token or a join token. */
bool token_request_check(const Brood__TokenRequest *request, struct fault *fault);
bool token_check_rules(Brood__Rule *const *rules, size_t count, struct fault *fault);
/* Whether it is "all", "application:NAME", "group:NAME" or "prefix:TEXT". */
bool token_scope_is_valid(const char *scope);
/* Whether the rule may have `users`. Admin with scope "all" may not, because it can create any
 * token. */
bool token_rule_takes_users(const Brood__Rule *rule);
/* Fails with `unauthorized` outside the token's validity period. `now_ms` counts from 1970. */
bool token_check_time(const Brood__Token *token, uint64_t now_ms, struct fault *fault);

/* The object of a permission check. A rule covers it if its scope matches any member. With no
 * member it is the whole cluster, which only the scope "all" covers. */
struct subject {
    const char *name; /* of a child, an application or a group: for a prefix */
    const char *application;
    char *const *groups;
    size_t group_count;
    char *const *joined; /* more groups */
    size_t joined_count;
    size_t application_size; /* if only so many bytes of `application` count; otherwise 0 */
};

/* Is `right` the rule's own, or included in it? Never compare rights by their numbers. */
bool token_rule_grants(const Brood__Rule *rule, Brood__Rule__Right right);

/* In all of these a NULL token stands for an unrestricted caller. */
bool token_allows(const Brood__Token *token, Brood__Rule__Right right,
                  const struct subject *subject);
bool token_allows_all(const Brood__Token *token, Brood__Rule__Right right);
bool token_allows_anywhere(const Brood__Token *token, Brood__Rule__Right right);
/* Whether the token has the right for everything that `scope` covers, now or later. */
bool token_allows_scope(const Brood__Token *token, Brood__Rule__Right right, const char *scope);
/* In the users of a rule, this stands for the user that brood assigns to a spec without one. */
#define TOKEN_DEFAULT_USER "default"
/* Whether a single rule allows the token to deploy the subject as this user. NULL stands for a spec
 * without one. */
bool token_allows_user(const Brood__Token *token, const struct subject *subject, const char *user);
/* Whether the token may create, view and revoke a token with these rules. Each rule must be covered
 * by one of its admin rules. A token without rules requires admin
 * with scope "all". */
bool token_administers(const Brood__Token *token, Brood__Rule *const *rules, size_t count);

/* Whether the expiry times allow `token` to view and revoke `other`. `token` must not expire
 * earlier, unless `other` records a node's credentials: those never expire, and belong to the
 * administration of nodes. */
bool token_outlasts(const Brood__Token *token, const Brood__Token *other);

/* Sets the fault `forbidden`: "… lacks the right 'deploy' for WHAT 'NAME'". `name` may be NULL.
 * Returns false. */
bool token_lacks(const Brood__Token *token, Brood__Rule__Right right, const char *what,
                 const char *name, struct fault *fault);

#endif
