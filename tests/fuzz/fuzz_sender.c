/* fuzz_sender.c — the texts by which a request says who sent it: a certificate's names, a forwarded
 * identity, Host and Origin. The input has one on each line. */
#include "lib/base/origin.h"
#include "lib/tls/identity.h"
#include "tests/fuzz/fuzz.h"
#include <string.h>

void fuzz_seed(GPtrArray *corpus)
{
    static const char *const seeds[] = {
        "server-12.brood\n10.0.0.1",
        "n1.agent.brood",
        "server-1.brood\nann.client.brood",
        "server-1.brood.agent.brood 0123abcd 1700000000 1800000000 1",
        "a.example.org:4700\nhttps://a.example.org:4700\n*.example.org",
        "127.0.0.1.example\nnull",
        "[::1]:1\nhttp://[::1]:1"};
    for (size_t i = 0; i < G_N_ELEMENTS(seeds); i++)
        g_ptr_array_add(corpus, g_bytes_new_static(seeds[i], strlen(seeds[i])));
}

static void check_names(const char *const *names)
{
    struct tls_identity identity = tls_identity_of_names(names);
    if (identity.role == TLS_NOBODY) return;
    g_autofree char *name = tls_identity_dns_name(identity.role, identity.name);
    g_assert(g_strv_contains(names, name));
    g_assert(identity.role == TLS_SERVER || names[1] == NULL);
    for (size_t i = 0; identity.role == TLS_SERVER && names[i] != NULL; i++)
        g_assert(tls_identity_of_names((const char *[]){names[i], NULL}).role <= TLS_SERVER);
}

static void check_forwarded(const char *text)
{
    struct tls_identity one = tls_identity_parse(text);
    if (one.role == TLS_NOBODY) return;
    g_autofree char *line = tls_identity_format(&one);
    struct tls_identity other = tls_identity_parse(line);
    g_assert(strpbrk(line, "\r\n") == NULL);
    g_assert(one.role == other.role && strcmp(one.name, other.name) == 0);
    g_assert(one.issued_s == other.issued_s && one.expires_s == other.expires_s);
}

static void check_page(const char *host, const char *origin, const char *const *names)
{
    g_autofree char *public = g_strconcat(host, ".example", NULL);
    g_assert(strpbrk(host, "[:") != NULL || !origin_host_is_known(public, NULL, NULL));
    g_assert(origin_host_is_known(host, origin, names) ||
             !origin_host_is_known(host, origin, NULL));
    g_assert(!origin_is_same(origin, host) || !origin_is_same(origin, public));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    g_autofree char *text = g_strndup(size > 0 ? (const char *)data : "", size);
    g_auto(GStrv) lines = g_strsplit(text, "\n", -1);
    check_names((const char *const *)lines);
    check_forwarded(text);
    if (g_strv_length(lines) >= 2) check_page(lines[0], lines[1], (const char *const *)lines + 2);
    return 0;
}
