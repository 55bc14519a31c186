#include "cli/notify/notifier.h"
#include "cli/notify/notification.h"
#include "lib/base/compare.h"
#include "lib/base/each.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include <inttypes.h>
#include <string.h>

#define OVERFLOW_ID "notifier/overflow"
#define OWN_PREFIX "notifier/"
#define OWN_PROBLEMS_MAX 4

/* The stored state has one line for each problem. Lines are not split between the values of `meta`,
 * so each value may have room for almost one more. */
#define LINE_BYTES_MAX 256
#define STATE_BYTES_MAX                                                                            \
    (LIMIT_LABELS * (LIMIT_TEXT_BYTES - LINE_BYTES_MAX) - OWN_PROBLEMS_MAX * LINE_BYTES_MAX)
#define SINCE_MAX_MS UINT64_C(253402300799999) /* the end of the year 9999 */
#define NOT_ABSENT UINT64_MAX

/* A problem only moves forward, so a message that is due is sent whatever happens afterwards. The
 * values are the letters in the stored state. */
enum phase {
    PHASE_WATCHED = 'w',   /* during the hold-down; not stored */
    PHASE_BEGINNING = 'b', /* its message is due */
    PHASE_REPORTED = 'r',
    PHASE_ENDING = 'e', /* the message about its end is due */
};

struct entry {
    Brood__ClusterProblem *problem;
    enum phase phase;
    uint64_t since_ms;                    /* wall clock */
    uint64_t first_seen_ms, absent_at_ms; /* monotonic */
    size_t stored_size; /* of its line, counted in `stored_size` of the notifier */
};

struct notifier {
    uint64_t report_after_ms, resolve_after_ms;
    GTree *entries;     /* problem id -> struct entry */
    size_t stored_size; /* if all entries were stored */
    GPtrArray *sending; /* the entries of the message that is being delivered */
    uint64_t retry_at_ms, back_off_ms;
    uint64_t refilled_at_ms; /* when a whole burst is allowed again */
};

static void entry_free(void *data)
{
    struct entry *entry = data;
    message_free(entry->problem);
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
    notifier->stored_size -= entry->stored_size;
    g_tree_remove(notifier->entries, entry->problem->id);
}

/* ---------------------------------------------------------------- the stored state */

/* A line has the phase, the time, and the id, code, subject type and subject of a problem. */
#define LINE_FIELDS 6

/* NULL if the problem cannot be stored. */
static char *format_line(const Brood__ClusterProblem *problem, enum phase phase, uint64_t since_ms)
{
    g_autoptr(GString) line = g_string_new(NULL);
    g_string_append_printf(line, "%c\t%" PRIu64, phase, since_ms);
    const char *const values[] = {problem->id, problem->code, problem->subject_type,
                                  problem->subject};
    for (size_t i = 0; i < G_N_ELEMENTS(values); i++) {
        const char *value = values[i];
        if (strpbrk(value, "\t\r\n") != NULL) return NULL;
        g_string_append_printf(line, "\t%s", value);
    }
    g_string_append_c(line, '\n');
    return line->len <= LINE_BYTES_MAX ? g_strdup(line->str) : NULL;
}

/* Adds an entry, or updates the description of one. NULL: the stored state has no room for it. */
static struct entry *put_entry(struct notifier *notifier, const Brood__ClusterProblem *problem,
                               uint64_t now_ms, uint64_t since_ms)
{
    const char *id = problem->id;
    struct entry *entry = g_tree_lookup(notifier->entries, id);
    g_autofree char *line =
        format_line(problem, PHASE_WATCHED, entry != NULL ? entry->since_ms : since_ms);
    if (line == NULL) return entry;
    size_t size = g_str_has_prefix(id, OWN_PREFIX) ? 0 : strlen(line);
    size_t total = notifier->stored_size + size - (entry != NULL ? entry->stored_size : 0);
    if (total > STATE_BYTES_MAX) return entry;
    if (entry == NULL) {
        entry = g_new(struct entry, 1);
        *entry = (struct entry){.phase = PHASE_WATCHED,
                                .since_ms = since_ms,
                                .first_seen_ms = now_ms,
                                .absent_at_ms = NOT_ABSENT};
        g_tree_insert(notifier->entries, g_strdup(id), entry);
    }
    message_free(entry->problem);
    entry->problem = message_copy(&problem->base);
    entry->stored_size = size;
    notifier->stored_size = total;
    return entry;
}

static void flush_lines(cJSON *stored, GString *lines)
{
    if (lines->len == 0) return;
    g_autofree char *key = g_strdup_printf("problems-%02d", cJSON_GetArraySize(stored));
    cJSON_AddStringToObject(stored, key, lines->str);
    g_string_truncate(lines, 0);
}

cJSON *notifier_export(const struct notifier *notifier)
{
    cJSON *stored = cJSON_CreateObject();
    g_autoptr(GString) lines = g_string_new(NULL);
    EACH_TREE_VALUE (const struct entry, entry, notifier->entries) {
        if (entry->phase == PHASE_WATCHED) continue;
        g_autofree char *line = format_line(entry->problem, entry->phase, entry->since_ms);
        if (lines->len + strlen(line) > LIMIT_TEXT_BYTES) flush_lines(stored, lines);
        g_string_append(lines, line);
    }
    flush_lines(stored, lines);
    return stored;
}

static bool restore_line(struct notifier *notifier, const char *line)
{
    g_auto(GStrv) fields = g_strsplit(line, "\t", 0);
    guint64 since_ms;
    if (g_strv_length(fields) < LINE_FIELDS || strlen(fields[0]) != 1 ||
        !g_ascii_string_to_unsigned(fields[1], 10, 0, SINCE_MAX_MS, &since_ms, NULL))
        return false;
    enum phase phase = (enum phase)fields[0][0];
    if (phase != PHASE_BEGINNING && phase != PHASE_REPORTED && phase != PHASE_ENDING) return false;
    struct entry *entry = g_tree_lookup(notifier->entries, fields[2]);
    if (entry != NULL && entry->phase != PHASE_WATCHED) return true; /* that is more recent */
    if (entry != NULL) remove_entry(notifier, entry);
    Brood__ClusterProblem problem = BROOD__CLUSTER_PROBLEM__INIT;
    problem.id = fields[2];
    problem.code = fields[3];
    problem.subject_type = fields[4];
    problem.subject = fields[5];
    entry = put_entry(notifier, &problem, 0, since_ms);
    if (entry != NULL) entry->phase = phase;
    return entry != NULL;
}

bool notifier_restore(struct notifier *notifier, Brood__StringEntry *const *stored, size_t count)
{
    bool understood = true;
    for (size_t i = 0; i < count; i++) {
        g_auto(GStrv) lines = g_strsplit(stored[i]->value, "\n", 0);
        for (char **line = lines; *line != NULL; line++) {
            if (**line == '\0') continue;
            if (!restore_line(notifier, *line)) understood = false;
        }
    }
    return understood;
}

/* ---------------------------------------------------------------- observations */

void notifier_add_own_problem(Brood__ClusterProblems *problems, const char *id, const char *code,
                              const char *detail, const char *advice)
{
    g_assert(g_str_has_prefix(id, OWN_PREFIX));
    Brood__ClusterProblem *problem = message_new(&brood__cluster_problem__descriptor);
    problem->id = g_strdup(id);
    problem->code = g_strdup(code);
    problem->subject_type = g_strdup("cluster");
    problem->subject = g_strdup("");
    problem->detail = g_strdup(detail);
    problem->advice = g_strdup(advice);
    MESSAGE_APPEND(problems, items, problem);
}

/* Adds the problems' entries to the set `present`. Returns how many have none. */
static unsigned record_present(struct notifier *notifier, const Brood__ClusterProblems *problems,
                               GHashTable *present, uint64_t now_ms, uint64_t wall_ms)
{
    unsigned left_out = 0;
    EACH_REPEATED (const Brood__ClusterProblem, problem, problems, items) {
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

static void record_absent(struct notifier *notifier, struct entry *entry, uint64_t now_ms)
{
    if (entry->absent_at_ms == NOT_ABSENT) entry->absent_at_ms = now_ms;
    if (now_ms - entry->absent_at_ms < notifier->resolve_after_ms) return;
    if (entry->phase == PHASE_REPORTED) entry->phase = PHASE_ENDING;
    else if (entry->phase == PHASE_WATCHED) remove_entry(notifier, entry);
}

/* Returns, for each code that has problems that are not listed, how many those are. The caller owns
 * the table, which borrows the codes. */
static GHashTable *count_unlisted(const Brood__ClusterProblems *problems)
{
    GHashTable *unlisted = g_hash_table_new(g_str_hash, g_str_equal);
    EACH_REPEATED (const Brood__CountEntry, total, problems, counts) {
        unsigned listed = 0;
        EACH_REPEATED (const Brood__ClusterProblem, problem, problems, items)
            if (strcmp(problem->code, total->key) == 0) listed++;
        if (total->value > listed)
            g_hash_table_insert(unlisted, total->key, GUINT_TO_POINTER(total->value - listed));
    }
    return unlisted;
}

void notifier_observe(struct notifier *notifier, const Brood__ClusterProblems *problems,
                      bool is_complete, uint64_t now_ms, uint64_t wall_ms)
{
    g_assert(notifier->sending->len == 0);
    g_autoptr(GHashTable) present = g_hash_table_new(NULL, NULL);
    unsigned left_out = record_present(notifier, problems, present, now_ms, wall_ms);
    g_autoptr(GHashTable) unlisted = count_unlisted(problems);
    EACH_HASH_VALUE (void, count, unlisted)
        left_out += GPOINTER_TO_UINT(count);
    if (left_out > 0) {
        message_autofree Brood__ClusterProblems *own =
            message_new(&brood__cluster_problems__descriptor);
        g_autofree char *detail = g_strdup_printf(
            "there are too many problems to report individually (%u not reported)", left_out);
        notifier_add_own_problem(own, OVERFLOW_ID, "too_many_problems", detail, "brood status");
        record_present(notifier, own, present, now_ms, wall_ms);
    }
    g_autoptr(GPtrArray) absent = g_ptr_array_new();
    EACH_TREE_VALUE (struct entry, entry, notifier->entries) {
        bool is_unknown = !is_complete || g_hash_table_contains(unlisted, entry->problem->code);
        if (is_unknown || g_hash_table_contains(present, entry)) entry->absent_at_ms = NOT_ABSENT;
        else g_ptr_array_add(absent, entry);
    }
    EACH_POINTER (struct entry, entry, absent)
        record_absent(notifier, entry, now_ms); /* may remove it from the tree */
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
