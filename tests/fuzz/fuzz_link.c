/* fuzz_link.c — any bytes as the frames between a server and an agent. A frame that is accepted
 * encodes to the same bytes, and is incomplete without its last byte. The check of its body accepts
 * everything that the JSON parser does. */
#include "lib/httpd/link_frame.h"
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
        g_autoptr(GString) again = g_string_new(NULL);
        link_frame_append(again, &frame);
        g_assert(again->len == (size_t)used && again->len <= size &&
                 memcmp(again->str, bytes, again->len) == 0);
        g_assert(link_frame_decode(bytes, again->len - 1, &frame) == 0);
    }
    return 0;
}

void fuzz_seed(GPtrArray *corpus)
{
    static const char body[] = "{\"a\":[-1.5e3,true,null,{}],\"b\":\"\\u00e9\\n\"}";
    g_ptr_array_add(corpus, g_bytes_new_static(body, strlen(body)));
    for (enum frame_kind kind = 0; kind < FRAME_KINDS; kind++) {
        GString *seed = g_string_new(NULL);
        link_frame_append(seed, &(struct link_frame){kind,
                                                     7,
                                                     812,
                                                     5000,
                                                     "web",
                                                     "0123456789abcdef0123456789abcdef",
                                                     {body, strlen(body)}});
        link_frame_append(seed, &(struct link_frame){.kind = kind, .id = 8});
        g_ptr_array_add(corpus, g_string_free_to_bytes(seed));
    }
}
