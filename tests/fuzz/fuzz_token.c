/* fuzz_token.c — any bytes as an Authorization header, as a session, and as a request for a token.
 * What the admin of a scope may make of them allows nothing that it may not do itself. */
#include "lib/base/message.h"
#include "lib/model/auth/session_cookie.h"
#include "lib/model/auth/token_rules.h"
#include "lib/model/json/json.h"
#include "tests/fuzz/fuzz.h"
#include <string.h>

#define HASH "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
static const char lead_text[] =
    "{\"name\":\"a\",\"rules\":[{\"right\":\"admin\",\"scope\":\"prefix:ab\",\"users\":[\"w\"]},"
    "{\"right\":\"admin\",\"scope\":\"group:ab\"},{\"right\":\"admin\",\"scope\":\"application:"
    "ab\"}"
    "]}";

static void check_within(const Brood__Token *given, const Brood__Token *lead, char *word)
{
    const struct subject subjects[] = {
        {.name = word}, {.application = word}, {.groups = &word, .group_count = 1}};
    for (const struct subject *at = subjects; at < subjects + G_N_ELEMENTS(subjects); at++) {
        g_assert(!token_allows(given, BROOD__RULE__RIGHT__READ, at) ||
                 token_allows(lead, BROOD__RULE__RIGHT__ADMIN, at));
        g_assert(!token_allows_user(given, at, "w") || token_allows_user(lead, at, "w"));
        g_assert(!token_allows_user(given, at, "root"));
    }
}

static void check_session(const char *text)
{
    uint64_t expires_ms = 0;
    g_autofree char *name = session_cookie_name(text);
    g_autofree char *foreign = g_strconcat(name, "=", text, NULL);
    g_autofree char *forged = session_cookie_open(text, foreign, &expires_ms);
    g_autofree char *sealed = session_cookie_seal(text, text, 7);
    g_autofree char *header = g_strconcat(foreign, "; ", name, "=", sealed, "; ", text, NULL);
    g_autofree char *opened = session_cookie_open(text, header, &expires_ms);
    g_assert(forged == NULL && g_strcmp0(opened, text) == 0 && expires_ms == 7);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    g_autofree char *text = g_strndup(size > 0 ? (const char *)data : "", size);
    char hash[TOKEN_HASH_SIZE];
    struct fault fault;
    if (token_hash_header(text, hash, &fault))
        g_assert(token_hash_is_valid(hash) && strpbrk(text, "\r\n,") == NULL);
    else g_assert(fault.code == FAULT_UNAUTHORIZED);
    check_session(text);

    message_autofree Brood__TokenRequest *asked =
        (void *)json_decode_text(&brood__token_request__descriptor, text, size, &fault);
    if (asked != NULL && asked->sha256 == NULL) asked->sha256 = g_strdup(HASH);
    if (asked == NULL || !token_request_check(asked, &fault)) return 0;
    message_autofree Brood__Token *lead =
        (void *)json_decode_text(&brood__token__descriptor, lead_text, strlen(lead_text), &fault);
    g_assert(lead != NULL);
    if (!token_administers(lead, asked->rules, asked->n_rules)) return 0;
    const Brood__Token given = {.rules = asked->rules, .n_rules = asked->n_rules};
    for (size_t i = 0; i < given.n_rules; i++) {
        char *colon = strchr(given.rules[i]->scope, ':');
        g_assert(colon != NULL);
        check_within(&given, lead, colon + 1);
    }
    return 0;
}

void fuzz_seed(GPtrArray *corpus)
{
    static const char *const seeds[] = {
        "Bearer brood_" HASH, lead_text,
        "{\"name\":\"a\",\"rules\":[{\"right\":\"read\",\"scope\":\"all\"}]}",
        "{\"name\":\"a\",\"rules\":[{\"right\":\"deploy\",\"scope\":\"prefix:abc\",\"users\":["
        "\"root\"]}]}",
        "{\"name\":\"n1\",\"kind\":\"join\",\"ttl_ms\":1000,\"sha256\":\"" HASH "\"}"};
    for (size_t i = 0; i < G_N_ELEMENTS(seeds); i++)
        g_ptr_array_add(corpus, g_bytes_new_static(seeds[i], strlen(seeds[i])));
}
