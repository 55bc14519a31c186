/* fuzz_discovery.c — any bytes as a template, and as the name in a well-formed DNS query. */
#include "discovery/decide/dns_answer.h"
#include "discovery/decide/template.h"
#include "lib/model/spec/spec.h"
#include "tests/fuzz/fuzz.h"

#define HEADER_BYTES 12

static struct members find(enum members_of kind, const char *name, void *data)
{
    static Brood__PortEntry port = {.key = "http", .value = 80}, *ports[] = {&port};
    static Brood__Name some[] = {
        {.name = "web-0", .address = "192.0.2.1", .ports = ports, .n_ports = 1},
        {.name = "web-1", .address = "2001:db8::1", .ports = ports, .n_ports = 1},
        {.name = "a..b", .address = "example.com", .ports = ports, .n_ports = 1},
        {.name = "alias", .address = "web.group.brood", .ports = ports, .n_ports = 1},
        {.name = "host", .address = "Example.com", .ports = ports, .n_ports = 1},
        {.name = "odd", .address = "\x01"}};
    static Brood__Name api = {.name = "api"}, web = {.name = "web"}, *services[] = {&api, &web};
    static Brood__Name *ready[40];
    (void)data;
    if (kind == MEMBERS_OF_CLUSTER) return (struct members){MEMBERS_FOUND, services, .count = 2};
    g_assert(name_is_valid(name)); /* it becomes part of a URL */
    for (size_t i = 0; i < G_N_ELEMENTS(ready); i++)
        ready[i] = &some[i % G_N_ELEMENTS(some)];
    return (struct members){MEMBERS_FOUND, ready,
                            .count = kind == MEMBERS_OF_NAME ? 1 : G_N_ELEMENTS(ready)};
}

static struct host find_host(const char *name, void *data)
{
    static const char *const addresses[] = {"192.0.2.2", "2001:db8::2", NULL};
    (void)data;
    if (strcmp(name, "\x01") == 0) return (struct host){HOST_KNOWN, &addresses[2]}; /* none */
    g_assert(strcmp(name, "example.com") == 0); /* a query's own name is never resolved */
    return (struct host){HOST_KNOWN, addresses};
}

static const struct dns_sources sources = {{find, NULL}, {find_host, NULL}};

static void try_template(const char *bytes, size_t size)
{
    struct text_template *parsed = template_new(bytes, size, NULL);
    if (parsed == NULL) return;
    g_autoptr(GString) text = g_string_new(NULL);
    g_autoptr(GString) notes = g_string_new(NULL);
    enum template_outcome outcome = template_render(parsed, &sources.members, text, notes);
    g_assert(outcome == TEMPLATE_RENDERED || outcome == TEMPLATE_TOO_MANY);
    g_assert(strchr(text->str, '\x01') == NULL || memchr(bytes, '\x01', size) != NULL);
    template_free(parsed);
}

static void try_name(const char *bytes, size_t size, char type)
{
    g_autofree char *name = g_strndup(size > 0 ? bytes : "", MIN(size, 240));
    g_auto(GStrv) labels = g_strsplit(name, ".", -1);
    g_autoptr(GString) packet = g_string_new_len("id\0\0\0\1\0\0\0\0\0\0", HEADER_BYTES);
    for (char **label = labels; *label != NULL; label++) {
        size_t length = MIN(strlen(*label), 63);
        if (length > 0) g_string_append_c(packet, (char)length);
        g_string_append_len(packet, *label, (gssize)length);
    }
    const char end[] = {5, 'b', 'r', 'o', 'o', 'd', 0, 0, type, 0, 1};
    g_string_append_len(packet, end, sizeof end);
    const struct dns_query query = {
        .bytes = (uint8_t *)packet->str, .size = packet->len, .turn = (uint32_t)size};
    g_autoptr(GBytes) answer = NULL;
    g_assert(dns_answer(&query, &sources, &answer) == DNS_ANSWERED);
    g_assert(g_bytes_get_size(answer) >= packet->len && g_bytes_get_size(answer) <= 512);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char a_aaaa_srv[] = {1, 28, 33};
    try_template((const char *)data, size);
    try_name((const char *)data, size, a_aaaa_srv[size % 3]);
    return 0;
}

void fuzz_seed(GPtrArray *corpus)
{
    static const char *const seeds[] = {
        "web",
        "_http._tcp.web.group",
        "_udp.a.b.name",
        "{{{{\n {{#group web}}\n{{host}}:{{ports.http|80}} {{meta.a|}}\n{{else}}-{{/group}}\n",
        "[{{#services}}{{service}}{{#members}}{{name}}{{separator}},{{/members}}{{/services}}]",
        "{{#services}}{{#members}}{{name}}{{else}}-{{/members}}{{separator}};{{/services}}",
        "{{#name db}}{{name}}{{address}}{{node}}{{/name}}"};
    for (size_t i = 0; i < G_N_ELEMENTS(seeds); i++)
        g_ptr_array_add(corpus, g_bytes_new_static(seeds[i], strlen(seeds[i])));
}
