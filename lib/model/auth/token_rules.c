#include "lib/model/auth/token_rules.h"
#include "lib/base/each.h"

#include "lib/base/compare.h"
#include "lib/model/json/json.h"
#include "lib/model/limits.h"
#include "lib/model/spec/artifact.h"
#include "lib/model/spec/spec.h"
#include <glib.h>
#include <string.h>

#define CLOCK_SKEW_MS 3600000 /* between servers */
#define ALPHANUMERIC G_CSET_A_2_Z G_CSET_a_2_z G_CSET_DIGITS

/* ------------------------------------------------------------------ secrets */

bool token_hash(const char *secret, char hash[TOKEN_HASH_SIZE], struct fault *fault)
{
    size_t size = strlen(secret);
    if (size < LIMIT_TOKEN_MIN_BYTES || size > LIMIT_TOKEN_MAX_BYTES) {
        return fault_set(fault, FAULT_UNAUTHORIZED, "",
                         "invalid token: it must have %d to %d characters, but has %zu",
                         LIMIT_TOKEN_MIN_BYTES, LIMIT_TOKEN_MAX_BYTES, size);
    }
    if (strspn(secret, ALPHANUMERIC "-._~+/=") != size) /* as in RFC 6750 */
        return fault_set(fault, FAULT_UNAUTHORIZED, "",
                         "invalid token: it must contain only letters, digits and -._~+/=");
    g_autofree char *sum = g_compute_checksum_for_string(G_CHECKSUM_SHA256, secret, (gssize)size);
    g_strlcpy(hash, sum, TOKEN_HASH_SIZE);
    return true;
}

bool token_hash_header(const char *header, char hash[TOKEN_HASH_SIZE], struct fault *fault)
{
    static const char scheme[] = "Bearer ";
    if (g_ascii_strncasecmp(header, scheme, strlen(scheme)) != 0)
        return fault_set(fault, FAULT_UNAUTHORIZED, "",
                         "the Authorization header must be 'Bearer TOKEN'");
    header += strlen(scheme);
    return token_hash(header + strspn(header, " "), hash, fault);
}

bool token_hash_is_valid(const char *hash)
{
    return hash != NULL && sha256_is_valid(hash);
}

bool token_check_time(const Brood__Token *token, uint64_t now_ms, struct fault *fault)
{
    if (!token->has_expires_at) return true;
    if (now_ms >= token->expires_at) {
        return fault_set(fault, FAULT_UNAUTHORIZED, "",
                         "the token '%s' expired %" G_GUINT64_FORMAT
                         " s ago, by this server's clock",
                         token->name, (now_ms - token->expires_at) / 1000);
    }
    /* A clock that is set back must not make an expired token valid again. */
    if (now_ms + CLOCK_SKEW_MS >= token->created_at) return true;
    return fault_set(fault, FAULT_UNAUTHORIZED, "",
                     "the creation time of the token '%s' is %" G_GUINT64_FORMAT
                     " s in the future: either this server's clock or the leader's clock is wrong",
                     token->name, (token->created_at - now_ms) / 1000);
}

/* ------------------------------------------------------------------ validation */

/* What follows `kind` in the scope; NULL if it is of another kind. */
static const char *scope_value(const char *scope, const char *kind)
{
    return strncmp(scope, kind, strlen(kind)) == 0 ? scope + strlen(kind) : NULL;
}

bool token_scope_is_valid(const char *scope)
{
    const char *value;
    if ((value = scope_value(scope, "application:")) != NULL)
        return name_is_valid(value) && application_is_named(value);
    if ((value = scope_value(scope, "group:")) != NULL) return name_is_valid(value);
    if ((value = scope_value(scope, "prefix:")) == NULL) return strcmp(scope, "all") == 0;
    g_autofree char *longer = g_strconcat(value, "x", NULL);
    return *value != '\0' && name_is_valid(longer);
}

static bool user_is_valid(const char *user)
{
    size_t size = strspn(user, ALPHANUMERIC "._-:@$");
    return size > 0 && size <= LIMIT_NAME_SIZE && user[size] == '\0';
}

static bool rule_fault(struct fault *fault, size_t i, const char *member, const char *must)
{
    char field[48];
    g_snprintf(field, sizeof field, "/rules/%zu/%s", i, member);
    return fault_set(fault, FAULT_INVALID, field, "'%s' %s", member, must);
}

bool token_rule_takes_users(const Brood__Rule *rule)
{
    return rule->right == BROOD__RULE__RIGHT__DEPLOY ||
           (rule->right == BROOD__RULE__RIGHT__ADMIN && strcmp(rule->scope, "all") != 0);
}

/* The two rights that apply only to the whole cluster. */
static bool is_single_purpose(Brood__Rule__Right right)
{
    return right == BROOD__RULE__RIGHT__METRICS || right == BROOD__RULE__RIGHT__BACKUP;
}

static bool check_rule(const Brood__Rule *rule, size_t i, struct fault *fault)
{
    if (!rule->has_right || rule->right < BROOD__RULE__RIGHT__READ ||
        rule->right > BROOD__RULE__RIGHT__VISIT)
        return rule_fault(fault, i, "right",
                          "must be read, operate, deploy, admin, call, visit, metrics or backup");
    if (g_strcmp0(rule->scope, "application:" NO_APPLICATION) == 0)
        return rule_fault(fault, i, "scope",
                          "must name an application; a workload without one is its own");
    if (rule->scope == NULL || !token_scope_is_valid(rule->scope))
        return rule_fault(fault, i, "scope",
                          "must be all, application:NAME, group:NAME or prefix:TEXT");
    if (is_single_purpose(rule->right) && strcmp(rule->scope, "all") != 0)
        return rule_fault(fault, i, "scope", "must be 'all' for the 'metrics' and 'backup' rights");
    if (!token_rule_takes_users(rule) && rule->n_users > 0)
        return rule_fault(
            fault, i, "users",
            "is allowed only in a rule with the 'deploy' right, or with the 'admin' right and a "
            "scope other than 'all'");
    if (rule->n_users > LIMIT_RULE_USERS)
        return rule_fault(fault, i, "users",
                          "must not exceed " G_STRINGIFY(LIMIT_RULE_USERS) " entries");
    for (size_t k = 0; k < rule->n_users; k++)
        if (!user_is_valid(rule->users[k]))
            return rule_fault(fault, i, "users",
                              "must contain only USER or USER:GROUP entries, without patterns");
    return true;
}

bool token_check_rules(Brood__Rule *const *rules, size_t count, struct fault *fault)
{
    if (count > LIMIT_TOKEN_RULES)
        return fault_set(fault, FAULT_INVALID, "/rules", "'rules' must not exceed %d entries",
                         LIMIT_TOKEN_RULES);
    for (size_t i = 0; i < count; i++)
        if (!check_rule(rules[i], i, fault)) return false;
    return true;
}

bool token_kind_joins(Brood__Token__Kind kind)
{
    return kind == BROOD__TOKEN__KIND__JOIN || kind == BROOD__TOKEN__KIND__SERVER_JOIN;
}

bool token_request_check(const Brood__TokenRequest *request, struct fault *fault)
{
    bool of_user = request->kind == BROOD__TOKEN__KIND__USER;
    int64_t ttl_max_ms = of_user ? LIMIT_TOKEN_TTL_MS : LIMIT_JOIN_TTL_MS;
    if (request->name == NULL)
        return fault_set(fault, FAULT_INVALID, "/name", "'name' is required");
    if (!name_check(request->name, "/name", fault)) return false;
    if (!of_user && !token_kind_joins(request->kind))
        return fault_set(fault, FAULT_INVALID, "/kind", "'kind' must be user, join or server_join");
    if (of_user != (request->n_rules > 0))
        return fault_set(fault, FAULT_INVALID, "/rules",
                         of_user ? "a token requires at least one rule"
                                 : "a join token cannot have rules");
    if (request->has_ttl_ms && (request->ttl_ms < 1 || request->ttl_ms > ttl_max_ms))
        return fault_set(fault, FAULT_INVALID, "/ttl_ms",
                         "'ttl_ms' must be between 1 and %" G_GINT64_FORMAT, ttl_max_ms);
    if (!token_hash_is_valid(request->sha256))
        return fault_set(fault, FAULT_INVALID, "/sha256",
                         "'sha256' must be 64 lower-case hexadecimal digits");
    return token_check_rules(request->rules, request->n_rules, fault);
}

/* ------------------------------------------------------------------ rules */

bool token_rule_grants(const Brood__Rule *rule, Brood__Rule__Right right)
{
    if (is_single_purpose(rule->right) || rule->right == BROOD__RULE__RIGHT__VISIT)
        return rule->right == right;
    if (right == BROOD__RULE__RIGHT__VISIT) right = BROOD__RULE__RIGHT__CALL;
    if (rule->right == BROOD__RULE__RIGHT__CALL) return rule->right == right;
    if (right == BROOD__RULE__RIGHT__CALL) right = BROOD__RULE__RIGHT__OPERATE;
    if (right == BROOD__RULE__RIGHT__METRICS) right = BROOD__RULE__RIGHT__READ;
    if (right == BROOD__RULE__RIGHT__BACKUP) right = BROOD__RULE__RIGHT__ADMIN;
    return rule->right >= right;
}

static bool is_in_application(const struct subject *subject, const char *name)
{
    if (subject->application == NULL) return false;
    size_t size = subject->application_size ?: strlen(subject->application);
    return strlen(name) == size && strncmp(subject->application, name, size) == 0;
}

static bool covers(const Brood__Rule *rule, const struct subject *subject)
{
    const char *value;
    if ((value = scope_value(rule->scope, "application:")) != NULL)
        return is_in_application(subject, value);
    if ((value = scope_value(rule->scope, "prefix:")) != NULL)
        return subject->name != NULL && g_str_has_prefix(subject->name, value);
    if ((value = scope_value(rule->scope, "group:")) != NULL) {
        return strings_contain(subject->groups, subject->group_count, value) ||
               strings_contain(subject->joined, subject->joined_count, value);
    }
    return strcmp(rule->scope, "all") == 0;
}

/* Compared as text: only a node knows which name has which number, or which groups. */
static bool has_user(const Brood__Rule *rule, const char *user)
{
    return strings_contain(rule->users, rule->n_users, user) ||
           strings_contain(rule->users, rule->n_users, "root");
}

/* `user` is a spec's, or NULL. A node may have a real account that is named TOKEN_DEFAULT_USER. */
static bool allows_spec_user(const Brood__Rule *rule, const char *user)
{
    if (user == NULL) return has_user(rule, TOKEN_DEFAULT_USER);
    return has_user(rule, strcmp(user, TOKEN_DEFAULT_USER) == 0 ? "root" : user);
}

bool token_allows(const Brood__Token *token, Brood__Rule__Right right,
                  const struct subject *subject)
{
    if (token == NULL) return true;
    for (size_t i = 0; i < token->n_rules; i++)
        if (token_rule_grants(token->rules[i], right) && covers(token->rules[i], subject))
            return true;
    return false;
}

bool token_allows_all(const Brood__Token *token, Brood__Rule__Right right)
{
    return token_allows(token, right, &(struct subject){.name = NULL});
}

bool token_allows_anywhere(const Brood__Token *token, Brood__Rule__Right right)
{
    if (token == NULL) return true;
    for (size_t i = 0; i < token->n_rules; i++)
        if (token_rule_grants(token->rules[i], right)) return true;
    return false;
}

bool token_allows_user(const Brood__Token *token, const struct subject *subject, const char *user)
{
    if (token_allows_all(token, BROOD__RULE__RIGHT__ADMIN)) return true;
    EACH_REPEATED (const Brood__Rule, rule, token, rules) {
        if (token_rule_grants(rule, BROOD__RULE__RIGHT__DEPLOY) && covers(rule, subject) &&
            allows_spec_user(rule, user))
            return true;
    }
    return false;
}

/* Whether `outer` covers all that `inner` does, in every possible state. */
static bool scope_contains(const char *outer, const char *inner)
{
    if (strcmp(outer, "all") == 0) return true;
    if (scope_value(outer, "prefix:") != NULL) return g_str_has_prefix(inner, outer);
    return strcmp(inner, outer) == 0;
}

bool token_allows_scope(const Brood__Token *token, Brood__Rule__Right right, const char *scope)
{
    if (token == NULL) return true;
    EACH_REPEATED (const Brood__Rule, rule, token, rules) {
        if (token_rule_grants(rule, right) && scope_contains(rule->scope, scope)) return true;
    }
    return false;
}

static bool delegates(const Brood__Rule *own, const Brood__Rule *given)
{
    bool within = scope_contains(own->scope, given->scope);
    for (size_t i = 0; i < given->n_users && within; i++)
        within = has_user(own, given->users[i]);
    return within && own->right == BROOD__RULE__RIGHT__ADMIN;
}

bool token_administers(const Brood__Token *token, Brood__Rule *const *rules, size_t count)
{
    if (token_allows_all(token, BROOD__RULE__RIGHT__ADMIN)) return true;
    for (size_t i = 0; i < count; i++) {
        size_t own = 0;
        while (own < token->n_rules && !delegates(token->rules[own], rules[i]))
            own++;
        if (own == token->n_rules) return false;
    }
    return count > 0;
}

bool token_outlasts(const Brood__Token *token, const Brood__Token *other)
{
    if (token == NULL || !token->has_expires_at || other->kind == BROOD__TOKEN__KIND__NODE)
        return true;
    return other->has_expires_at && other->expires_at <= token->expires_at;
}

bool token_lacks(const Brood__Token *token, Brood__Rule__Right right, const char *what,
                 const char *name, struct fault *fault)
{
    return fault_set(fault, FAULT_FORBIDDEN, "",
                     "permission denied: the token '%s' lacks the right '%s' for %s%s%s%s",
                     token->name, json_enum_name(&brood__rule__right__descriptor, (int)right), what,
                     name != NULL ? " '" : "", name != NULL ? name : "", name != NULL ? "'" : "");
}
