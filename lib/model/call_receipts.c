#include "lib/model/call_receipts.h"
#include "lib/model/json/json.h"
#include "lib/model/limits.h"
#include <stdlib.h>
#include <string.h>

#define HEX_DIGITS "0123456789abcdef"
#define TIME_SIZE 8
#define AT_KIND (RECEIPT_ID_SIZE + TIME_SIZE)
#define AT_REPLY RECEIPT_RECORD_SIZE

void receipt_id_make(char id[RECEIPT_ID_SIZE + 1], const char *caller, const char *key,
                     struct json_text body)
{
    g_autofree char *own_key = g_strconcat(caller, "\n", key, NULL);
    g_autofree char *of_key = g_compute_checksum_for_string(G_CHECKSUM_SHA256, own_key, -1);
    g_autofree char *of_body =
        g_compute_checksum_for_string(G_CHECKSUM_SHA256, body.text, (gssize)body.size);
    g_snprintf(id, RECEIPT_ID_SIZE + 1, "%.*s%s", RECEIPT_KEY_SIZE, of_key, of_body);
}

bool receipt_id_is_valid(const char *id)
{
    return strspn(id, HEX_DIGITS) >= RECEIPT_ID_SIZE;
}

/* Of a line or a record. */
static uint32_t time_of(const char *record)
{
    uint32_t time_s = 0;
    for (size_t i = RECEIPT_ID_SIZE; i < AT_KIND; i++)
        time_s = time_s << 4 | (uint32_t)g_ascii_xdigit_value(record[i]);
    return time_s;
}

/* The kind that a line or a record has without its reply. */
static char bare_kind(const char *record)
{
    if (record[AT_KIND] == RECEIPT_BEGUN) return RECEIPT_BEGUN;
    bool is_error = record[AT_KIND] == RECEIPT_ERROR || record[AT_KIND] == RECEIPT_NO_ERROR;
    return is_error ? RECEIPT_NO_ERROR : RECEIPT_NO_REPLY;
}

static int compare_keys(const void *first, const void *second)
{
    return memcmp(first, second, RECEIPT_KEY_SIZE);
}

/* ------------------------------------------------------------------ recent receipts */

struct receipt_lines receipt_lines_of(const char *text)
{
    struct receipt_lines lines = {.text = text != NULL ? text : ""};
    lines.size = strlen(lines.text);
    for (const char *end = strchr(lines.text, '\n'); end != NULL; end = strchr(end + 1, '\n'))
        lines.count++;
    return lines;
}

/* Removes the oldest line, and returns it without its newline. */
static struct json_text pop(struct receipt_lines *lines)
{
    const char *end = memchr(lines->text, '\n', lines->size);
    g_assert(end != NULL);
    struct json_text line = {lines->text, (size_t)(end - lines->text)};
    lines->text += line.size + 1;
    lines->size -= line.size + 1;
    lines->count--;
    return line;
}

static struct call_receipt receipt_of(struct json_text line)
{
    return (struct call_receipt){(enum receipt_kind)line.text[AT_KIND],
                                 {line.text + AT_REPLY, line.size - AT_REPLY}};
}

static bool is_valid_line(struct json_text line)
{
    if (line.size < AT_REPLY || strspn(line.text, HEX_DIGITS) < RECEIPT_RECORD_SIZE) return false;
    struct call_receipt receipt = receipt_of(line);
    if ((char)receipt.kind == bare_kind(line.text)) return receipt.reply.size == 0;
    if (receipt.kind != RECEIPT_REPLY && receipt.kind != RECEIPT_ERROR) return false;
    if (receipt.reply.size > LIMIT_MESSAGE_BYTES) return false;
    return receipt.reply.size == 0 || json_check(receipt.reply.text, receipt.reply.size, NULL);
}

bool receipt_lines_are_valid(struct receipt_lines lines)
{
    while (lines.count > 0)
        if (!is_valid_line(pop(&lines))) return false;
    return lines.size == 0;
}

void receipt_lines_append(GString *lines, const char *id, uint32_t time_s,
                          struct call_receipt receipt)
{
    g_string_append_len(lines, id, RECEIPT_ID_SIZE);
    g_string_append_printf(lines, "%0*x%c", TIME_SIZE, time_s, (char)receipt.kind);
    if (receipt.reply.size > 0)
        g_string_append_len(lines, receipt.reply.text, (gssize)receipt.reply.size);
    g_string_append_c(lines, '\n');
}

struct receipt_lines receipt_lines_take(struct receipt_lines *lines, size_t count)
{
    struct receipt_lines taken = {.text = lines->text, .count = count};
    for (size_t i = 0; i < count; i++)
        taken.size += pop(lines).size + 1;
    return taken;
}

uint32_t receipt_lines_time_s(struct receipt_lines lines)
{
    if (lines.count == 0) return 0;
    const char *newline = memrchr(lines.text, '\n', lines.size - 1);
    return time_of(newline != NULL ? newline + 1 : lines.text);
}

size_t receipt_lines_reply_bytes(struct receipt_lines lines)
{
    return lines.size - lines.count * RECEIPT_LINE_SIZE;
}

void receipt_lines_copy(struct receipt_lines lines, size_t reply_bytes, GString *output)
{
    while (receipt_lines_reply_bytes(lines) > reply_bytes) {
        struct json_text line = pop(&lines);
        g_string_append_len(output, line.text, AT_KIND);
        g_string_append_c(output, bare_kind(line.text));
        g_string_append_c(output, '\n');
    }
    g_string_append_len(output, lines.text, (gssize)lines.size);
}

struct call_receipt receipt_lines_find(struct receipt_lines lines, const char *id)
{
    struct call_receipt found = {.kind = RECEIPT_NONE};
    while (lines.count > 0) {
        struct json_text line = pop(&lines);
        if (compare_keys(line.text, id) != 0) continue;
        found = receipt_of(line);
        if (memcmp(line.text, id, RECEIPT_ID_SIZE) != 0) found.kind = RECEIPT_OTHER_BODY;
    }
    return found;
}

/* ------------------------------------------------------------------ archives */

bool receipt_archive_is_valid(const char *records)
{
    size_t size = strspn(records, HEX_DIGITS);
    if (records[size] != '\0' || size % RECEIPT_RECORD_SIZE != 0) return false;
    for (size_t at = RECEIPT_RECORD_SIZE; at < size; at += RECEIPT_RECORD_SIZE)
        if (compare_keys(records + at - RECEIPT_RECORD_SIZE, records + at) >= 0) return false;
    return true;
}

size_t receipt_archive_size(const char *archive)
{
    return archive != NULL ? g_ref_string_length((char *)archive) : 0;
}

/* Hexadecimal times of equal length compare like strings. */
static bool is_older(const char *record, const char *time)
{
    return memcmp(record + RECEIPT_ID_SIZE, time, TIME_SIZE) < 0;
}

static int compare_records(const void *first, const void *second)
{
    return memcmp(first, second, RECEIPT_RECORD_SIZE);
}

/* Adds a record that does not sort before the last one. Of two with one key, the newer stays. */
static void append_record(GString *records, const char *record)
{
    if (records->len > 0) {
        char *last = records->str + records->len - RECEIPT_RECORD_SIZE;
        if (compare_keys(last, record) == 0) {
            bool is_newer = record[AT_KIND] != RECEIPT_BEGUN && last[AT_KIND] == RECEIPT_BEGUN;
            if (is_newer || is_older(last, record + RECEIPT_ID_SIZE))
                memcpy(last, record, RECEIPT_RECORD_SIZE);
            return;
        }
    }
    g_string_append_len(records, record, RECEIPT_RECORD_SIZE);
}

static GString *sorted_records(const char *records, struct receipt_lines lines)
{
    GString *sorted = g_string_new(records);
    while (lines.count > 0) {
        const char *line = pop(&lines).text;
        g_string_append_c(g_string_append_len(sorted, line, AT_KIND), bare_kind(line));
    }
    qsort(sorted->str, sorted->len / RECEIPT_RECORD_SIZE, RECEIPT_RECORD_SIZE, compare_records);
    return sorted;
}

char *receipt_archive_merge(const char *archive, const char *records, struct receipt_lines lines,
                            uint32_t since_s)
{
    g_autoptr(GString) added = sorted_records(records, lines);
    g_autoptr(GString) merged = g_string_sized_new(receipt_archive_size(archive) + added->len);
    char since[TIME_SIZE + 1];
    g_snprintf(since, sizeof since, "%0*x", TIME_SIZE, since_s);
    const char *kept = archive != NULL ? archive : "", *new = added->str;
    while (*kept != '\0' || *new != '\0') {
        bool takes_kept = *new == '\0' || (*kept != '\0' && compare_records(kept, new) < 0);
        const char **next = takes_kept ? &kept : &new;
        if (!is_older(*next, since)) append_record(merged, *next);
        *next += RECEIPT_RECORD_SIZE;
    }
    return merged->len > 0 ? g_ref_string_new_len(merged->str, (gssize)merged->len) : NULL;
}

size_t receipt_archive_count(const char *archive, uint32_t since_s)
{
    char since[TIME_SIZE + 1];
    g_snprintf(since, sizeof since, "%0*x", TIME_SIZE, since_s);
    size_t count = 0, size = receipt_archive_size(archive);
    for (size_t at = 0; at < size; at += RECEIPT_RECORD_SIZE)
        if (!is_older(archive + at, since)) count++;
    return count;
}

struct call_receipt receipt_archive_find(const char *archive, const char *id)
{
    if (archive == NULL) return (struct call_receipt){.kind = RECEIPT_NONE};
    const char *record = bsearch(id, archive, receipt_archive_size(archive) / RECEIPT_RECORD_SIZE,
                                 RECEIPT_RECORD_SIZE, compare_keys);
    if (record == NULL) return (struct call_receipt){.kind = RECEIPT_NONE};
    bool is_same_call = memcmp(record, id, RECEIPT_ID_SIZE) == 0;
    return (struct call_receipt){.kind = is_same_call ? (enum receipt_kind)bare_kind(record)
                                                      : RECEIPT_OTHER_BODY};
}
