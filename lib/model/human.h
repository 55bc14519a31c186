/* human.h — durations, sizes and times as people write and read them. Pure. */
#ifndef BROOD_MODEL_HUMAN_H
#define BROOD_MODEL_HUMAN_H

#include <stdint.h>

/* "500ms", "5s", "1.5m", "1h30m", "2d"; a bare number counts seconds; "0" is fine. False:
 * malformed, or over 10 years. */
bool human_parse_duration(const char *text, int64_t *ms);
/* "1024", "64KiB", "10MiB", "1GiB"; KB, MB and GB are powers of 1000, a bare K, M or G powers of
 * 1024. */
bool human_parse_size(const char *text, uint64_t *bytes);

/* The two largest units: "3d4h", "5m10s", "42s", "0s". Newly allocated. */
char *human_format_duration(int64_t ms);
/* "2026-01-31T12:00:00.000Z" → milliseconds since 1970. False: not of this form. */
bool human_parse_time(const char *text, int64_t *at_ms);

#endif
