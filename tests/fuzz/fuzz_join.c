/* fuzz_join.c — any bytes as a join token, as a certificate request, and as a request to join. */
#include "lib/base/message.h"
#include "lib/model/auth/join_token.h"
#include "lib/model/json/json.h"
#include "lib/model/schema/api.pb-c.h"
#include "lib/tls/issue.h"
#include "tests/fuzz/fuzz.h"
#include <string.h>

#define HASH "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
static const char request_base64[] =
    "MIHGMG8CAQAwDTELMAkGA1UEAwwCbjQwWTATBgcqhkjOPQIBBggqhkjOPQMBBwNC"
    "AAQ7RtArtEgjnehI5hgIN4uw938u4r8gs29Xw8alO8LGZDXW4LNftLtqpe2X+I1d"
    "bzHrqiFDUL+OBBiNGzjBGZMuoAAwCgYIKoZIzj0EAwIDRwAwRAIgKPrse3xRCYXN"
    "LJcZ26ienpKlJ4pgNd1vDoAU34qB6hMCIGqM2d0HkEle9nKXmnT10bofPL6Ue2nO"
    "iiZyOyEyAVXY";

/* What is accepted goes into URLs, a header and a configuration file. */
static bool try_token(const char *text)
{
    g_auto(join_token) token = {0};
    struct fault fault;
    if (!join_token_parse(text, &token, &fault)) {
        g_assert(fault.code == FAULT_INVALID && strstr(fault.detail, HASH) == NULL);
        return false;
    }
    g_assert(token.servers[0] != NULL && strlen(token.fingerprint) == strlen(HASH));
    g_assert(strpbrk(token.secret, "\r\n ") == NULL);
    for (char **server = token.servers; *server != NULL; server++)
        g_assert(strpbrk(*server, "\r\n /@#?") == NULL);
    return true;
}

static bool try_request(const char *pem)
{
    g_autoptr(GError) error = NULL;
    g_autofree char *key = tls_request_public_key(pem, &error);
    g_assert((key == NULL) == (error != NULL));
    if (key == NULL) return false;
    char id[TLS_KEY_ID_SIZE];
    tls_key_id(key, id);
    g_assert(strlen(id) == TLS_KEY_ID_SIZE - 1);
    return true;
}

static char *pem_of(const uint8_t *der, size_t size)
{
    g_autofree char *base64 = g_base64_encode(der, size);
    return g_strdup_printf(
        "-----BEGIN CERTIFICATE REQUEST-----\n%s\n-----END CERTIFICATE REQUEST-----\n", base64);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    g_autofree char *text = g_strndup(size > 0 ? (const char *)data : "", size);
    g_autofree char *pem = pem_of(data, size);
    try_token(text);
    try_request(pem);
    struct fault fault;
    message_autofree Brood__JoinRequest *body =
        (void *)json_decode_text(&brood__join_request__descriptor, text, size, &fault);
    if (body != NULL && body->certificate_request != NULL) try_request(body->certificate_request);
    return 0;
}

void fuzz_seed(GPtrArray *corpus)
{
    /* Their lengths need each amount of base64 padding. */
    static const char *const lists[] = {"a:1", "ab:1", "abc:1", "[::1]:4700,10.0.0.2:4700"};
    for (size_t i = 0; i < G_N_ELEMENTS(lists); i++) {
        g_auto(join_token) token = {i % 2 == 0, g_strdup(HASH), g_strsplit(lists[i], ",", 0),
                                    g_strdup("brood_" HASH)};
        char *text = join_token_format(&token);
        g_assert(try_token(text));
        g_ptr_array_add(corpus, g_bytes_new_take(text, strlen(text)));
    }
    gsize size = 0;
    guchar *der = g_base64_decode(request_base64, &size);
    g_autofree char *pem = pem_of(der, size);
    g_assert(try_request(pem));
    g_ptr_array_add(corpus, g_bytes_new_take(der, size));
    g_autofree char *escaped = g_strescape(pem, NULL);
    char *body = g_strdup_printf(
        "{\"name\":\"n4\",\"certificate_request\":\"%s\",\"server\":{\"id\":2,\"raft\":\"a:1\"}}",
        escaped);
    g_ptr_array_add(corpus, g_bytes_new_take(body, strlen(body)));
}
