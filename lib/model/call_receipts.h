/* call_receipts.h — the records by which a call with an idempotency key takes effect only once
 * (docs/design/workers.md#receipts). Pure; any thread.
 *
 * A child's recent receipts are lines of text, oldest first:
 *
 *     id:32  time:8  kind:1  reply  newline
 *
 * Older ones move to its archive, a string of records that have only the first three fields,
 * sorted by id. An archive changes rarely, so the versions of a stored state share it. Ids and
 * times are hexadecimal, and a time is in seconds since 1970. */
#ifndef BROOD_MODEL_CALL_RECEIPTS_H
#define BROOD_MODEL_CALL_RECEIPTS_H

#include "lib/model/json/json_text.h"
#include <stdint.h>

/* An id has digests of the idempotency key (RECEIPT_KEY_SIZE) and of the body. */
#define RECEIPT_KEY_SIZE 24
#define RECEIPT_ID_SIZE 32
#define RECEIPT_RECORD_SIZE (RECEIPT_ID_SIZE + 9)   /* in an archive */
#define RECEIPT_LINE_SIZE (RECEIPT_RECORD_SIZE + 1) /* without the reply */

/* `caller` names who sent the call, because each caller has its own keys. */
void receipt_id_make(char id[RECEIPT_ID_SIZE + 1], const char *caller, const char *key,
                     struct json_text body);
/* Whether the string begins with a well-formed id. */
bool receipt_id_is_valid(const char *id);

enum receipt_kind {
    RECEIPT_NONE = 0,
    RECEIPT_OTHER_BODY, /* only the result of a search: the key was used for a different call */
    /* The others are stored, as hexadecimal digits. */
    RECEIPT_BEGUN = 'b',    /* a part of the call is stored, and it has no reply */
    RECEIPT_REPLY = 'a',    /* `reply` is the body of its reply, and may be empty */
    RECEIPT_ERROR = 'e',    /* `reply` is the error of its reply */
    RECEIPT_NO_REPLY = 'd', /* it has succeeded, but its reply is not kept */
    RECEIPT_NO_ERROR = 'f', /* it has been refused, but the error is not kept */
};
struct call_receipt {
    enum receipt_kind kind;
    struct json_text reply; /* borrowed */
};

/* ---- recent receipts */

/* Consecutive lines. The text is borrowed. */
struct receipt_lines {
    const char *text;
    size_t size, count;
};
/* Counts the lines of a string, which may be NULL. */
struct receipt_lines receipt_lines_of(const char *text);
/* Whether lines from outside are well-formed. The other functions require that. */
bool receipt_lines_are_valid(struct receipt_lines lines);
void receipt_lines_append(GString *lines, const char *id, uint32_t time_s,
                          struct call_receipt receipt);
/* Removes the `count` oldest lines, and returns them. */
struct receipt_lines receipt_lines_take(struct receipt_lines *lines, size_t count);
/* The time of the last line, or 0 if there is none. */
uint32_t receipt_lines_time_s(struct receipt_lines lines);
/* The total size of the replies. */
size_t receipt_lines_reply_bytes(struct receipt_lines lines);
/* Appends the lines to `output`, without as many of the oldest replies as exceed `reply_bytes`. */
void receipt_lines_copy(struct receipt_lines lines, size_t reply_bytes, GString *output);
/* The newest receipt of a call. */
struct call_receipt receipt_lines_find(struct receipt_lines lines, const char *id);

/* ---- archives. Each is a GRefString, or NULL if it is empty. */

/* Whether a string from outside consists of sorted records. */
bool receipt_archive_is_valid(const char *records);
/* Returns a new reference to the union of `archive`, the valid `records` (which may be NULL) and
 * `lines`. It omits those from before `since_s`. */
char *receipt_archive_merge(const char *archive, const char *records, struct receipt_lines lines,
                            uint32_t since_s);
size_t receipt_archive_size(const char *archive); /* in bytes */
/* The number of records from `since_s` or later. Cost: O(size). */
size_t receipt_archive_count(const char *archive, uint32_t since_s);
/* The receipt of a call, which has no reply. */
struct call_receipt receipt_archive_find(const char *archive, const char *id);

#endif
