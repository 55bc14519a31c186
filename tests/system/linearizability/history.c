#include "tests/system/linearizability/history.h"

#include <string.h>

static const char *const kind_names[] = {
    [OPERATION_PUT] = "put",     [OPERATION_CREATE] = "create", [OPERATION_DELETE] = "delete",
    [OPERATION_START] = "start", [OPERATION_STOP] = "stop",     [OPERATION_RESTART] = "restart",
    [OPERATION_GET] = "get",     [OPERATION_CHECK] = "check",
};

static const char *const outcome_names[] = {
    [OUTCOME_UNKNOWN] = "unknown",
    [OUTCOME_CREATED] = "created",
    [OUTCOME_UPDATED] = "updated",
    [OUTCOME_ACCEPTED] = "accepted",
    [OUTCOME_DONE] = "done",
    [OUTCOME_FOUND] = "found",
    [OUTCOME_CURRENT] = "current",
    [OUTCOME_SUPERSEDED] = "superseded",
    [OUTCOME_MISSING] = "missing",
    [OUTCOME_EXISTS] = "exists",
    [OUTCOME_PRECONDITION] = "precondition",
    [OUTCOME_REMOVING] = "removing",
};

#define BIT(outcome) (1u << (outcome))

/* The outcomes that each operation may have. */
static const unsigned outcomes_of[] = {
    [OPERATION_PUT] = BIT(OUTCOME_CREATED) | BIT(OUTCOME_UPDATED) | BIT(OUTCOME_PRECONDITION),
    [OPERATION_CREATE] = BIT(OUTCOME_CREATED) | BIT(OUTCOME_EXISTS),
    [OPERATION_DELETE] = BIT(OUTCOME_ACCEPTED) | BIT(OUTCOME_MISSING) | BIT(OUTCOME_PRECONDITION),
    [OPERATION_START] = BIT(OUTCOME_DONE) | BIT(OUTCOME_MISSING) | BIT(OUTCOME_PRECONDITION) |
                        BIT(OUTCOME_REMOVING),
    [OPERATION_STOP] = BIT(OUTCOME_DONE) | BIT(OUTCOME_MISSING) | BIT(OUTCOME_PRECONDITION) |
                       BIT(OUTCOME_REMOVING),
    [OPERATION_RESTART] = BIT(OUTCOME_DONE) | BIT(OUTCOME_MISSING) | BIT(OUTCOME_PRECONDITION) |
                          BIT(OUTCOME_REMOVING),
    [OPERATION_GET] = BIT(OUTCOME_FOUND) | BIT(OUTCOME_MISSING),
    [OPERATION_CHECK] = BIT(OUTCOME_CURRENT) | BIT(OUTCOME_SUPERSEDED) | BIT(OUTCOME_MISSING),
};

static GQuark history_error(void)
{
    return g_quark_from_static_string("history-error");
}

static bool fail(GError **error, const char *format, const char *what)
{
    g_autofree char *text = g_strdup_printf(format, what);
    g_set_error_literal(error, history_error(), 0, text);
    return false;
}

static bool find(const char *const *names, size_t count, const char *word, unsigned *found)
{
    for (unsigned i = 0; i < count; i++) {
        if (strcmp(names[i], word) == 0) {
            *found = i;
            return true;
        }
    }
    return false;
}

static bool parse_number(const char *text, uint64_t *number, GError **error)
{
    if (g_ascii_string_to_unsigned(text, 10, 0, NEVER - 1, number, NULL)) return true;
    return fail(error, "'%s' is no number", text);
}

/* A number for each text, from 1. */
static uint64_t value_of(struct history *history, const char *text)
{
    uint64_t value = GPOINTER_TO_SIZE(g_hash_table_lookup(history->values, text));
    if (value == 0) {
        value = g_hash_table_size(history->values) + 1;
        g_hash_table_insert(history->values, g_strdup(text), GSIZE_TO_POINTER(value));
    }
    return value;
}

static bool parse_argument(struct history *history, struct operation *operation, char *word,
                           GError **error)
{
    if (strcmp(word, "absent") == 0) {
        operation->match = MATCH_ABSENT;
        return true;
    }
    if (strcmp(word, "match=any") == 0) {
        operation->match = MATCH_ANY;
        return true;
    }
    if (g_str_has_prefix(word, "value=")) {
        operation->value = value_of(history, word + 6);
        return true;
    }
    if (g_str_has_prefix(word, "match=")) {
        operation->match = MATCH_INDEX;
        return parse_number(word + 6, &operation->match_index, error);
    }
    if (g_str_has_prefix(word, "fence=")) return parse_number(word + 6, &operation->fence, error);
    return fail(error, "'%s' is no argument of an operation", word);
}

static bool parse_seen(struct history *history, struct seen *seen, char *word, GError **error)
{
    if (g_str_has_prefix(word, "value=")) {
        seen->has_value = true;
        seen->value = value_of(history, word + 6);
        return true;
    }
    if (strcmp(word, "desired=running") == 0 || strcmp(word, "desired=stopped") == 0) {
        seen->has_running = true;
        seen->running = word[8] == 'r';
        return true;
    }
    if (g_str_has_prefix(word, "generation=")) {
        seen->has_generation = true;
        return parse_number(word + 11, &seen->generation, error);
    }
    if (g_str_has_prefix(word, "modify=")) {
        seen->has_modify = true;
        return parse_number(word + 7, &seen->modify, error);
    }
    if (g_str_has_prefix(word, "fence=")) {
        seen->has_fence = true;
        return parse_number(word + 6, &seen->fence, error);
    }
    return fail(error, "'%s' is nothing that an answer shows", word);
}

static bool parse_times(struct operation *operation, const char *invoked, const char *returned,
                        GError **error)
{
    operation->returned_us = NEVER;
    if (!parse_number(invoked, &operation->invoked_us, error)) return false;
    if (strcmp(returned, "-") == 0) return true;
    if (!parse_number(returned, &operation->returned_us, error)) return false;
    return operation->returned_us >= operation->invoked_us ||
           fail(error, "it returned at %s, before it was invoked", returned);
}

/* Words 0 to 3 are the name, the client and the times. */
static bool parse_words(struct history *history, struct operation *operation, char **words,
                        GError **error)
{
    unsigned kind = 0, outcome = 0;
    size_t i = 5;

    if (!parse_times(operation, words[2], words[3], error)) return false;
    if (!find(kind_names, G_N_ELEMENTS(kind_names), words[4], &kind))
        return fail(error, "there is no operation '%s'", words[4]);
    operation->kind = kind;
    for (; words[i] != NULL && strcmp(words[i], "=>") != 0; i++)
        if (!parse_argument(history, operation, words[i], error)) return false;
    if (words[i] == NULL || words[++i] == NULL ||
        !find(outcome_names, G_N_ELEMENTS(outcome_names), words[i], &outcome)) {
        return fail(error, "'%s' is no outcome", words[i] == NULL ? "" : words[i]);
    }
    operation->outcome = outcome;
    if ((outcome == OUTCOME_UNKNOWN) != (operation->returned_us == NEVER)) {
        return fail(error, "'%s': the outcome is unknown, and only then, when it never returned",
                    words[i]);
    }
    if (outcome != OUTCOME_UNKNOWN && !(outcomes_of[kind] & BIT(outcome)))
        return fail(error, "'%s' is not answered so", words[4]);
    for (i++; words[i] != NULL; i++)
        if (!parse_seen(history, &operation->seen, words[i], error)) return false;
    return true;
}

static void operation_free(void *data)
{
    struct operation *operation = data;
    g_free(operation->client);
    g_free(operation->text);
    g_free(operation);
}

static void name_free(void *data)
{
    struct name_history *name = data;
    g_free(name->name);
    g_ptr_array_unref(name->operations);
    g_free(name);
}

static struct name_history *name_of(struct history *history, const char *text)
{
    struct name_history *name = g_hash_table_lookup(history->by_name, text);
    if (name == NULL) {
        name = g_new0(struct name_history, 1);
        name->name = g_strdup(text);
        name->operations = g_ptr_array_new_with_free_func(operation_free);
        g_ptr_array_add(history->names, name);
        g_hash_table_insert(history->by_name, name->name, name);
    }
    return name;
}

static bool parse_line(struct history *history, const char *line, GError **error)
{
    g_auto(GStrv) words = g_strsplit(line, " ", -1);
    size_t count = g_strv_length(words);
    struct operation *operation = NULL;

    if (count == 2 && strcmp(words[0], "unplaced") == 0) {
        name_of(history, words[1])->unplaced = true;
        return true;
    }
    if (count < 7) return fail(error, "'%s' is no operation", line);
    operation = g_new0(struct operation, 1);
    if (!parse_words(history, operation, words, error)) {
        operation_free(operation);
        return false;
    }
    operation->client = g_strdup(words[1]);
    operation->text = g_strjoinv(" ", words + 4);
    g_ptr_array_add(name_of(history, words[0])->operations, operation);
    return true;
}

struct history *history_parse(const char *text, GError **error)
{
    struct history *history = g_new0(struct history, 1);
    g_auto(GStrv) lines = g_strsplit(text, "\n", -1);

    history->names = g_ptr_array_new_with_free_func(name_free);
    history->by_name = g_hash_table_new(g_str_hash, g_str_equal);
    history->values = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    for (size_t i = 0; lines[i] != NULL; i++) {
        if (lines[i][0] == '\0' || lines[i][0] == '#') continue;
        if (!parse_line(history, lines[i], error)) {
            g_prefix_error(error, "line %zu: ", i + 1);
            history_free(history);
            return NULL;
        }
    }
    return history;
}

struct history *history_load(const char *path, GError **error)
{
    g_autofree char *text = NULL;
    return g_file_get_contents(path, &text, NULL, error) ? history_parse(text, error) : NULL;
}

void history_free(struct history *history)
{
    if (history == NULL) return;
    g_hash_table_unref(history->by_name);
    g_hash_table_unref(history->values);
    g_ptr_array_unref(history->names);
    g_free(history);
}
