/* fuzz_batch.c — any bytes as a batch of forwarded requests. What is accepted is within the limits,
 * and encodes to the same bytes. */
#include "http/core/batch_format.h"
#include "tests/fuzz/fuzz.h"
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0) return 0;
    g_autoptr(GArray) items = batch_decode((const char *)data, size);
    if (items == NULL) return 0;
    g_assert(items->len <= BATCH_ITEMS_MAX);
    g_autoptr(GString) again = g_string_new(NULL);
    for (guint i = 0; i < items->len; i++)
        batch_encode_item(again, &g_array_index(items, struct batch_item, i));
    g_assert(again->len == size && memcmp(again->str, data, size) == 0);
    return 0;
}

static GBytes *seed_of(unsigned item_count, unsigned header_count)
{
    struct batch_item item = {.start = "PUT", .target = "/v1/names/a", .body = "{}"};
    for (unsigned i = 0; i < header_count; i++)
        batch_item_add_header(&item, "If-Match", "*");
    GString *seed = g_string_new(NULL);
    for (unsigned i = 0; i < item_count; i++)
        batch_encode_item(seed, &item);
    return g_string_free_to_bytes(seed);
}

void fuzz_seed(GPtrArray *corpus)
{
    g_ptr_array_add(corpus, seed_of(2, BATCH_HEADERS_MAX));
    g_ptr_array_add(corpus, seed_of(BATCH_ITEMS_MAX + 1, 0));
}
