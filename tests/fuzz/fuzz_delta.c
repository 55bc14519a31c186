/* fuzz_delta.c — any bytes as a delta stay within their bounds, and any two strings have a delta
 * that leads from one to the other. */
#include "lib/base/delta.h"
#include "tests/fuzz/fuzz.h"
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0) return 0;
    size_t half = size / 2, rest = size - half;
    g_autoptr(GByteArray) hostile = delta_apply(data, half, data + half, rest, size);
    g_assert(hostile == NULL || hostile->len <= size);
    g_autoptr(GByteArray) delta = delta_make(data, half, data + half, rest);
    g_autoptr(GByteArray) made = delta_apply(data, half, delta->data, delta->len, rest);
    g_assert(made != NULL && made->len == rest && memcmp(made->data, data + half, rest) == 0);
    return 0;
}

void fuzz_seed(GPtrArray *corpus)
{
    static const char *const seeds[] = {
        "/srv/shop/1.4.1/web --port 80/srv/shop/1.4.2/web --port 80", "abcdefgh\1x\4\2\1y\3\1"};
    for (size_t i = 0; i < G_N_ELEMENTS(seeds); i++)
        g_ptr_array_add(corpus, g_bytes_new_static(seeds[i], strlen(seeds[i])));
}
