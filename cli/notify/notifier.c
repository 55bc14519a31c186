#include "cli/notify/notifier.h"
#include "cli/notify/notification.h"
#include "lib/base/compare.h"
#include "lib/base/each.h"
#include "lib/model/limits.h"
#include <inttypes.h>
#include <string.h>

#define OVERFLOW_ID "notifier/overflow"
#define OWN_PREFIX "notifier/"
#define OWN_PROBLEMS_MAX 4

/* The saved state has one line for each problem. Lines are not split between the values of `meta`,
 * so each value may have room for almost one more. */
#define LINE_BYTES_MAX 256
#define STATE_BYTES_MAX                                                                            \
    (LIMIT_LABELS * (LIMIT_TEXT_BYTES - LINE_BYTES_MAX) - OWN_PROBLEMS_MAX * LINE_BYTES_MAX)
#define SINCE_MAX_MS UINT64_C(253402300799999) /* the end of the year 9999 */
#define NOT_ABSENT UINT64_MAX

/* A problem only moves forward, so a message that is due is sent whatever happens afterwards. The
 * values are the letters in the saved state. */
enum phase {
    PHASE_WATCHED = 'w',   /* during the hold-down; not saved */
    PHASE_BEGINNING = 'b', /* its message is due */
    PHASE_REPORTED = 'r',
    PHASE_ENDING = 'e', /* the message about its end is due */
};

struct entry {
    cJSON *problem;
    enum phase phase;
    uint64_t since_ms;                    /* wall clock */
    uint64_t first_seen_ms, absent_at_ms; /* monotonic */
    size_t saved_size;                    /* of its line, counted in `saved_size` of the notifier */
};

struct notifier {
    uint64_t report_after_ms, resolve_after_ms;
    GTree *entries;     /* problem id -> struct entry */
    size_t saved_size;  /* if all entries were saved */
    GPtrArray *sending; /* the entries of the message that is being delivered */
    uint64_t retry_at_ms, back_off_ms;
    uint64_t refilled_at_ms; /* when a whole burst is allowed again */
};

static void entry_free(void *data)
{
    struct entry *entry = data;
    cJSON_Delete(entry->problem);
    g_free(entry);
}

struct notifier *notifier_new(uint64_t report_after_ms, uint64_t resolve_after_ms)
{
    struct notifier *notifier = g_new0(struct notifier, 1);
    notifier->report_after_ms = report_after_ms;
    notifier->resolve_after_ms = resolve_after_ms;
    notifier->entries = g_tree_new_full(compare_keys, NULL, g_free, entry_free);
    notifier->sending = g_ptr_array_new();
    return notifier;
}

void notifier_free(struct notifier *notifier)
{
    g_tree_destroy(notifier->entries);
    g_ptr_array_unref(notifier->sending);
    g_free(notifier);
}

static void remove_entry(struct notifier *notifier, struct entry *entry)
{
    notifier->saved_size -= entry->saved_size;
    g_tree_remove(notifier->entries, json_string(entry->problem, "id"));
}

/* ---------------------------------------------------------------- the saved state */

/* The fields of a line, after the phase and the time. */
static const char *const saved_keys[] = {"id", "code", "subject_type", "subject"};

/* NULL if the problem cannot be saved. */
static char *format_line(const cJSON *problem, enum phase phase, uint64_t since_ms)
{
    g_autoptr(GString) line = g_string_new(NULL);
    g_string_append_printf(line, "%c\t%" PRIu64, phase, since_ms);
    for (size_t i = 0; i < G_N_ELEMENTS(saved_keys); i++) {
        const char *value = json_string_or_empty(problem, saved_keys[i]);
        if (strpbrk(value, "\t\r\n") != NULL) return NULL;
        g_string_append_printf(line, "\t%s", value);
    }
    g_string_append_c(line, '\n');
    return line->len <= LINE_BYTES_MAX ? g_strdup(line->str) : NULL;
}

/* Adds an entry, or updates the description of one. NULL: the saved state has no room for it. */
static struct entry *put_entry(struct notifier *notifier, const cJSON *problem, uint64_t now_ms,
                               uint64_t since_ms)
{
    const char *id = json_string(problem, "id");
    if (id == NULL) return NULL;
    struct entry *entry = g_tree_lookup(notifier->entries, id);
    g_autofree char *line =
        format_line(problem, PHASE_WATCHED, entry != NULL ? entry->since_ms : since_ms);
    if (line == NULL) return entry;
    size_t size = g_str_has_prefix(id, OWN_PREFIX) ? 0 : strlen(line);
    size_t total = notifier->saved_size + size - (entry != NULL ? entry->saved_size : 0);
    if (total > STATE_BYTES_MAX) return entry;
    if (entry == NULL) {
        entry = g_new(struct entry, 1);
        *entry = (struct entry){.phase = PHASE_WATCHED,
                                .since_ms = since_ms,
                                .first_seen_ms = now_ms,
                                .absent_at_ms = NOT_ABSENT};
        g_tree_insert(notifier->entries, g_strdup(id), entry);
    }
    cJSON_Delete(entry->problem);
    entry->problem = cJSON_Duplicate(problem, true);
    entry->saved_size = size;
    notifier->saved_size = total;
    return entry;
}

static void flush_lines(cJSON *saved, GString *lines)
{
    if (lines->len == 0) return;
    g_autofree char *key = g_strdup_printf("problems-%02d", cJSON_GetArraySize(saved));
    cJSON_AddStringToObject(saved, key, lines->str);
    g_string_truncate(lines, 0);
}

cJSON *notifier_save(const struct notifier *notifier)
{
    cJSON *saved = cJSON_CreateObject();
    g_autoptr(GString) lines = g_string_new(NULL);
    EACH_TREE_VALUE (const struct entry, entry, notifier->entries) {
        if (entry->phase == PHASE_WATCHED) continue;
        g_autofree char *line = format_line(entry->problem, entry->phase, entry->since_ms);
        if (lines->len + strlen(line) > LIMIT_TEXT_BYTES) flush_lines(saved, lines);
        g_string_append(lines, line);
    }
    flush_lines(saved, lines);
    return saved;
}

static bool restore_line(struct notifier *notifier, const char *line)
{
    g_auto(GStrv) fields = g_strsplit(line, "\t", 0);
    guint64 since_ms;
    if (g_strv_length(fields) < 2 + G_N_ELEMENTS(saved_keys) || strlen(fields[0]) != 1 ||
        !g_ascii_string_to_unsigned(fields[1], 10, 0, SINCE_MAX_MS, &since_ms, NULL))
        return false;
    enum phase phase = (enum phase)fields[0][0];
    if (phase != PHASE_BEGINNING && phase != PHASE_REPORTED && phase != PHASE_ENDING) return false;
    struct entry *entry = g_tree_lookup(notifier->entries, fields[2]);
    if (entry != NULL && entry->phase != PHASE_WATCHED) return true; /* that is more recent */
    if (entry != NULL) remove_entry(notifier, entry);
    g_autoptr(cJSON) problem = cJSON_CreateObject();
    for (size_t i = 0; i < G_N_ELEMENTS(saved_keys); i++)
        cJSON_AddStringToObject(problem, saved_keys[i], fields[2 + i]);
    entry = put_entry(notifier, problem, 0, since_ms);
    if (entry != NULL) entry->phase = phase;
    return entry != NULL;
}

bool notifier_restore(struct notifier *notifier, const cJSON *saved)
{
    bool understood = true;
    JSON_EACH (value, saved) {
        if (!cJSON_IsString(value)) return false;
        g_auto(GStrv) lines = g_strsplit(value->valuestring, "\n", 0);
        for (char **line = lines; *line != NULL; line++)
            if (**line != '\0' && !restore_line(notifier, *line)) understood = false;
    }
    return understood;
}

/* ---------------------------------------------------------------- observations */

void notifier_add_own_problem(cJSON *problems, const char *id, const char *code, const char *detail,
                              const char *advice)
{
    g_assert(g_str_has_prefix(id, OWN_PREFIX));
    cJSON *problem = cJSON_CreateObject();
    cJSON_AddStringToObject(problem, "id", id);
    cJSON_AddStringToObject(problem, "code", code);
    cJSON_AddStringToObject(problem, "subject_type", "cluster");
    cJSON_AddStringToObject(problem, "subject", "");
    cJSON_AddStringToObject(problem, "detail", detail);
    cJSON_AddStringToObject(problem, "advice", advice);
    cJSON_AddItemToArray(problems, problem);
}

/* Adds the problems' entries to the set `present`. Returns how many have none. */
static unsigned note_present(struct notifier *notifier, const cJSON *problems, GHashTable *present,
                             uint64_t now_ms, uint64_t wall_ms)
{
    unsigned left_out = 0;
    JSON_EACH (problem, problems) {
        struct entry *entry = put_entry(notifier, problem, now_ms, wall_ms);
        if (entry == NULL) {
            left_out++;
            continue;
        }
        g_hash_table_add(present, entry);
        if (entry->phase == PHASE_WATCHED &&
            now_ms - entry->first_seen_ms >= notifier->report_after_ms)
            entry->phase = PHASE_BEGINNING;
    }
    return left_out;
}

static void note_absent(struct notifier *notifier, struct entry *entry, uint64_t now_ms)
{
    if (entry->absent_at_ms == NOT_ABSENT) entry->absent_at_ms = now_ms;
    if (now_ms - entry->absent_at_ms < notifier->resolve_after_ms) return;
    if (entry->phase == PHASE_REPORTED) entry->phase = PHASE_ENDING;
    else if (entry->phase == PHASE_WATCHED) remove_entry(notifier, entry);
}

/* By code, how many problems exist but are not listed. The caller owns the result. */
static cJSON *count_unlisted(const cJSON *problems, const cJSON *counts)
{
    cJSON *unlisted = cJSON_Duplicate(counts, true);
    JSON_EACH (problem, problems) {
        cJSON *count = json_member(unlisted, json_string_or_empty(problem, "code"));
        if (count != NULL) cJSON_SetNumberHelper(count, count->valuedouble - 1);
    }
    return unlisted;
}

void notifier_observe(struct notifier *notifier, const cJSON *problems, const cJSON *counts,
                      uint64_t now_ms, uint64_t wall_ms)
{
    g_assert(notifier->sending->len == 0);
    g_autoptr(GHashTable) present = g_hash_table_new(NULL, NULL);
    unsigned left_out = note_present(notifier, problems, present, now_ms, wall_ms);
    g_autoptr(cJSON) unlisted = count_unlisted(problems, counts);
    JSON_EACH (count, unlisted)
        left_out += (unsigned)MAX(count->valueint, 0);
    if (left_out > 0) {
        g_autoptr(cJSON) own = cJSON_CreateArray();
        g_autofree char *detail = g_strdup_printf(
            "there are too many problems to report individually (%u not reported)", left_out);
        notifier_add_own_problem(own, OVERFLOW_ID, "too_many_problems", detail, "brood status");
        note_present(notifier, own, present, now_ms, wall_ms);
    }
    g_autoptr(GPtrArray) absent = g_ptr_array_new();
    EACH_TREE_VALUE (struct entry, entry, notifier->entries) {
        bool is_unknown = counts == NULL ||
                          json_number(unlisted, json_string_or_empty(entry->problem, "code")) > 0;
        if (is_unknown || g_hash_table_contains(present, entry)) entry->absent_at_ms = NOT_ABSENT;
        else g_ptr_array_add(absent, entry);
    }
    EACH_POINTER (struct entry, entry, absent)
        note_absent(notifier, entry, now_ms); /* may remove it from the tree */
}

/* ---------------------------------------------------------------- messages */

static bool is_due(const struct entry *entry)
{
    return entry != NULL && (entry->phase == PHASE_BEGINNING || entry->phase == PHASE_ENDING);
}

/* How many messages the rate limit allows now. */
static uint64_t allowance(const struct notifier *notifier, uint64_t now_ms)
{
    uint64_t debt_ms = MAX(notifier->refilled_at_ms, now_ms) - now_ms;
    uint64_t used = (debt_ms + NOTIFIER_REFILL_MS - 1) / NOTIFIER_REFILL_MS;
    return NOTIFIER_BURST - MIN(used, NOTIFIER_BURST);
}

/* One change, if the rate limit allows a message for each that is due; otherwise all of them. */
static void choose_changes(struct notifier *notifier, uint64_t now_ms)
{
    struct entry *outage = g_tree_lookup(notifier->entries, NOTIFIER_OUTAGE_ID);
    if (is_due(outage)) {
        g_ptr_array_add(notifier->sending, outage);
        return;
    }
    uint64_t allowed = allowance(notifier, now_ms);
    if (allowed == 0) return;
    EACH_TREE_VALUE (struct entry, entry, notifier->entries)
        if (is_due(entry)) g_ptr_array_add(notifier->sending, entry);
    if (notifier->sending->len > 1 && notifier->sending->len <= allowed)
        g_ptr_array_set_size(notifier->sending, 1);
}

cJSON *notifier_next(struct notifier *notifier, uint64_t now_ms)
{
    GPtrArray *sending = notifier->sending;
    g_assert(sending->len == 0);
    if (now_ms >= notifier->retry_at_ms) choose_changes(notifier, now_ms);
    if (sending->len == 0) return NULL;
    g_autofree struct notification_change *changes =
        g_new(struct notification_change, sending->len);
    for (guint i = 0; i < sending->len; i++) {
        const struct entry *entry = sending->pdata[i];
        changes[i] = (struct notification_change){.problem = entry->problem,
                                                  .since_ms = entry->since_ms,
                                                  .resolved = entry->phase == PHASE_ENDING};
    }
    return notification_new(changes, sending->len);
}

void notifier_delivered(struct notifier *notifier, bool succeeded, uint64_t now_ms)
{
    g_assert(notifier->sending->len > 0);
    if (succeeded) {
        notifier->back_off_ms = 0;
        if (allowance(notifier, now_ms) > 0)
            notifier->refilled_at_ms = MAX(notifier->refilled_at_ms, now_ms) + NOTIFIER_REFILL_MS;
        EACH_POINTER (struct entry, entry, notifier->sending) {
            if (entry->phase == PHASE_BEGINNING) entry->phase = PHASE_REPORTED;
            else remove_entry(notifier, entry);
        }
    } else {
        notifier->back_off_ms =
            CLAMP(2 * notifier->back_off_ms, NOTIFIER_RETRY_FIRST_MS, NOTIFIER_RETRY_MAX_MS);
        notifier->retry_at_ms = now_ms + notifier->back_off_ms;
    }
    g_ptr_array_set_size(notifier->sending, 0);
}
