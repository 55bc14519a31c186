/* fuzz_link.c — any bytes as the frames between a server and an agent. A frame that is accepted
 * encodes to the same bytes, and is incomplete without its last byte. The check of its body accepts
 * everything that the JSON parser does. */
#include "lib/base/message.h"
#include "lib/httpd/link_frame.h"
#include "lib/httpd/route_message.h"
#include "lib/model/json/json.h"
#include "tests/fuzz/fuzz.h"
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const char *bytes = (const char *)data;
    cJSON *tree = json_parse(bytes, size, &(struct fault){0});
    g_assert(json_check(bytes, size, NULL) || tree == NULL);
    cJSON_Delete(tree);

    struct link_frame frame;
    for (ssize_t used; (used = link_frame_decode(bytes, size, &frame)) > 0;
         bytes += used, size -= (size_t)used) {
        message_free(route_message_decode(&frame));
        g_autoptr(GString) again = g_string_new(NULL);
        link_frame_append(again, &frame);
        g_assert(again->len == (size_t)used && again->len <= size &&
                 memcmp(again->str, bytes, again->len) == 0);
        g_assert(link_frame_decode(bytes, again->len - 1, &frame) == 0);
    }
    return 0;
}

#define DIGEST "0123456789abcdef0123456789abcdef"

static GBytes *offer_seed(void)
{
    static const char offer[] = "{\"kind\":\"offer\",\"name\":\"web-0\",\"workload\":\"web\","
                                "\"fence\":65537,\"port\":8080,\"proof\":\"" DIGEST DIGEST "\"}";
    struct link_frame frame = {.kind = FRAME_ROUTE, .body = {offer, strlen(offer)}};
    GString *seed = g_string_new(NULL);
    link_frame_append(seed, &frame);
    return g_string_free_to_bytes(seed);
}

void fuzz_seed(GPtrArray *corpus)
{
    static const char body[] = "{\"a\":[-1.5e3,true,null,{}],\"b\":\"\\u00e9\\n\"}";
    g_ptr_array_add(corpus, offer_seed());
    g_ptr_array_add(corpus, g_bytes_new_static(body, strlen(body)));
    for (enum frame_kind kind = 0; kind < FRAME_KINDS; kind++) {
        GString *seed = g_string_new(NULL);
        struct link_frame frame = {kind, 7, 812, 5000, "web", DIGEST, {body, strlen(body)}};
        link_frame_append(seed, &frame);
        link_frame_append(seed, &(struct link_frame){.kind = kind, .id = 8});
        g_ptr_array_add(corpus, g_string_free_to_bytes(seed));
    }
}
