/* field_text.h — the fields of decoded responses as text. Pure. */
#ifndef BROOD_CLI_OUTPUT_FIELD_TEXT_H
#define BROOD_CLI_OUTPUT_FIELD_TEXT_H

#include "lib/base/utc.h"
#include "lib/model/schema/spec.pb-c.h"

/* Returns `text`, or `fallback` if that is NULL or empty. */
const char *text_or(const char *text, const char *fallback);

/* The value of an enum field as a static string, such as "running". It is "" if the field has no
 * value, and "?" if the value is from a later version. */
#define ENUM_TEXT(message, field) enum_text(&(message)->base, &(message)->field)
const char *enum_text(const ProtobufCMessage *message, const void *member);

/* What identifies any message of the API: its name, a blob's checksum or a rollout's id. The result
 * is borrowed, and is "" if there is none. */
const char *name_of(const void *message);

/* A time in milliseconds since 1970, as the API writes it; "" for 0. */
struct time_text {
    char text[UTC_SIZE];
};
struct time_text time_text(uint64_t at_ms);

/* The caller frees the results of the following functions with g_free. */

/* The time from `at_ms` to `now_ms`, such as "5m10s"; "" if `at_ms` is 0. */
char *age_text(uint64_t at_ms, int64_t now_ms);
/* The words, with quotes where a shell would need them. */
char *words_text(char *const *words, size_t count);
/* "rack=2 zone=a", and "admin=31002 http=31001". */
char *pairs_text(Brood__StringEntry *const *pairs, size_t count);
char *ports_text(Brood__PortEntry *const *ports, size_t count);
/* The same for the numbers, strings and enums of a message, which may be NULL. */
char *settings_text(const void *message);

#endif
