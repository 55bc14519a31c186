/* size_text.h — an amount of memory as people read it. Pure, and independent of the locale. */
#ifndef BROOD_BASE_SIZE_TEXT_H
#define BROOD_BASE_SIZE_TEXT_H

#include <inttypes.h>
#include <stdio.h>

struct size_text {
    char text[32];
};

/* "512 MiB", "2 GiB" or "23.45 GiB", rounded down. Use it as size_text(bytes).text, which lives
 * until the end of the full expression. */
static inline struct size_text size_text(uint64_t bytes)
{
    struct size_text size;
    uint64_t mib = bytes >> 20, gib = mib >> 10, hundredths = mib % 1024 * 100 / 1024;
    if (gib == 0) snprintf(size.text, sizeof size.text, "%" PRIu64 " MiB", mib);
    else if (mib % 1024 == 0) snprintf(size.text, sizeof size.text, "%" PRIu64 " GiB", gib);
    else snprintf(size.text, sizeof size.text, "%" PRIu64 ".%02" PRIu64 " GiB", gib, hundredths);
    return size;
}

#endif
