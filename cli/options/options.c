#include "cli/options/options.h"
#include "lib/base/each.h"
#include "lib/base/error.h"
#include "lib/model/human.h"
#include "lib/model/nearest.h"
#include <string.h>

/* ---------------------------------------------------------------- types */

bool option_invalid(const struct cli_option *option, const char *text, const char *expected,
                    GError **error)
{
    return error_set(error, ERROR_INVALID, "--%s: '%s' is not %s", option->name, text, expected);
}

bool option_parse_flag(const struct cli_option *option, const char *text, GError **error)
{
    bool *flag = option->value.target;
    *flag = text == NULL || strcmp(text, "true") == 0;
    if (*flag || strcmp(text, "false") == 0) return true;
    return error_set(error, ERROR_INVALID, "--%s must be true or false, not '%s'", option->name,
                     text);
}

bool option_parse_text(const struct cli_option *option, const char *text, GError **error)
{
    (void)error;
    char **target = option->value.target;
    g_free(*target);
    *target = g_strdup(text);
    return true;
}

bool option_parse_path(const struct cli_option *option, const char *text, GError **error)
{
    if (*text == '\0') return option_invalid(option, text, "a path", error);
    return option_parse_text(option, text, error);
}

bool option_parse_texts(const struct cli_option *option, const char *text, GError **error)
{
    (void)error;
    char ***texts = option->value.target;
    size_t count = *texts == NULL ? 0 : g_strv_length(*texts);
    *texts = g_renew(char *, *texts, count + 2);
    (*texts)[count] = g_strdup(text);
    (*texts)[count + 1] = NULL;
    return true;
}

bool option_parse_int(const struct cli_option *option, const char *text, GError **error)
{
    gint64 number = 0;
    if (!g_ascii_string_to_signed(text, 10, G_MININT, G_MAXINT, &number, NULL))
        return option_invalid(option, text, "a number", error);
    *(int *)option->value.target = (int)number;
    return true;
}

bool option_parse_int64(const struct cli_option *option, const char *text, GError **error)
{
    if (!g_ascii_string_to_signed(text, 10, G_MININT64, G_MAXINT64, option->value.target, NULL))
        return option_invalid(option, text, "a number", error);
    return true;
}

bool option_parse_uint64(const struct cli_option *option, const char *text, GError **error)
{
    if (!g_ascii_string_to_unsigned(text, 10, 0, G_MAXINT64, option->value.target, NULL))
        return option_invalid(option, text, "a number", error);
    return true;
}

bool option_parse_duration(const struct cli_option *option, const char *text, GError **error)
{
    if (!human_parse_duration(text, option->value.target))
        return option_invalid(option, text, "a duration such as 500ms, 30s, 5m or 1h30m", error);
    return true;
}

bool option_parse_size(const struct cli_option *option, const char *text, GError **error)
{
    if (!human_parse_size(text, option->value.target))
        return option_invalid(option, text, "a size such as 4096, 64KiB or 10MiB", error);
    return true;
}

/* ---------------------------------------------------------------- tables */

struct cli_option *options_join(const struct cli_option *first, const struct cli_option *second)
{
    GArray *rows = g_array_new(TRUE, TRUE, sizeof(struct cli_option));
    for (; first != NULL && first->name != NULL; first++)
        g_array_append_vals(rows, first, 1);
    for (; second != NULL && second->name != NULL; second++)
        g_array_append_vals(rows, second, 1);
    return (void *)g_array_free(rows, FALSE);
}

const struct cli_option *options_find(const struct cli_option *table, const char *word)
{
    for (const struct cli_option *option = table; option != NULL && option->name != NULL;
         option++) {
        const char letter[] = {'-', option->letter, '\0'};
        if (g_str_has_prefix(word, "--") && strcmp(word + 2, option->name) == 0) return option;
        if (option->letter != 0 && strcmp(word, letter) == 0) return option;
    }
    return NULL;
}

bool options_need_value(const struct cli_option *table, const char *word)
{
    const struct cli_option *option = options_find(table, word);
    return option != NULL && option->value.argument != NULL;
}

/* ---------------------------------------------------------------- parsing */

static const struct cli_option help_options[] = {{"help", 'h', {0}, "Show this help"}, {0}};

/* One occurrence of an option on the command line. */
struct use {
    const struct cli_option *option;
    const char *text;
};

/* The words are split first and the values converted afterwards, so that --help always works.
 * GOption cannot read -n20 and takes --force=false for --force. getopt_long accepts abbreviations,
 * which every new option could break. */
struct scan {
    const struct cli_option *table;
    char **next; /* the words that have not been read */
    GArray *uses;
    bool help;
};

static bool fail_unknown(const struct cli_option *option, const char *word, GError **error)
{
    struct nearest nearest = {.word = word + strspn(word, "-")};
    for (; option->name != NULL; option++)
        if (option->help != NULL) nearest_consider(&nearest, option->name);
    if (nearest.known == NULL) return error_set(error, ERROR_INVALID, "unknown option %s", word);
    return error_set(error, ERROR_INVALID, "unknown option %s (did you mean --%s?)", word,
                     nearest.known);
}

/* `text` is the value that was attached to the option `word`, or NULL. */
static bool scan_option(struct scan *scan, const char *word, const char *text, GError **error)
{
    if (options_find(help_options, word) != NULL) {
        scan->help = true;
        return true;
    }
    const struct cli_option *option = options_find(scan->table, word);
    if (option == NULL) return fail_unknown(scan->table, word, error);
    bool is_regular = option->value.syntax == OPTION_REGULAR;
    bool required = is_regular && option->value.argument != NULL;
    if (text == NULL && *scan->next != NULL &&
        (required || (option->value.syntax == OPTION_OPTIONAL && **scan->next != '-')))
        text = *scan->next++;
    if (required && text == NULL)
        return error_set(error, ERROR_INVALID, "%s requires a value", word);
    if (is_regular && !required && text != NULL && option->value.parse != option_parse_flag)
        return error_set(error, ERROR_INVALID, "%s does not take a value", word);
    struct use use = {option, text};
    g_array_append_val(scan->uses, use);
    return true;
}

/* Reads --name, --name=VALUE, or letters, of which the last may have a value: -fn20. */
static bool scan_word(struct scan *scan, const char *word, GError **error)
{
    if (word[1] == '-') {
        size_t size = strcspn(word, "=");
        g_autofree char *name = g_strndup(word, size);
        return scan_option(scan, name, word[size] == '=' ? word + size + 1 : NULL, error);
    }
    /* Nomad's -force must not be read as -f orce. */
    g_autofree char *as_long = g_strdup_printf("-%.*s", (int)strcspn(word, "="), word);
    if (options_find(scan->table, as_long) != NULL)
        return fail_unknown(scan->table, as_long + 1, error);
    for (const char *at = word + 1; *at != '\0'; at++) {
        const char name[] = {'-', *at, '\0'};
        if (at[1] != '\0' && options_need_value(scan->table, name))
            return scan_option(scan, name, at[1] == '=' ? at + 2 : at + 1, error);
        if (!scan_option(scan, name, NULL, error)) return false;
    }
    return true;
}

enum options_result options_parse(const struct cli_option *table, int *argc, char **argv,
                                  GError **error)
{
    g_autoptr(GArray) uses = g_array_new(FALSE, FALSE, sizeof(struct use));
    struct scan scan = {.table = table, .next = argv + 1, .uses = uses};
    *argc = 1;
    while (*scan.next != NULL) {
        char *word = *scan.next++;
        if (word[0] != '-' || word[1] == '\0') argv[(*argc)++] = word;
        else if (!scan_word(&scan, word, error)) return OPTIONS_MALFORMED;
    }
    argv[*argc] = NULL;
    if (scan.help) return OPTIONS_HELP;
    for (const struct cli_option *option = table; option->name != NULL; option++) {
        EACH_ELEMENT (const struct use, use, uses) {
            if (use->option != option) continue;
            if (!option->value.parse(option, use->text, error)) return OPTIONS_INVALID;
        }
    }
    return OPTIONS_PARSED;
}

char *options_help(const struct cli_option *table)
{
    g_autofree struct cli_option *all = options_join(help_options, table);
    GString *text = g_string_new("Options:\n");
    for (const struct cli_option *option = all; option->name != NULL; option++) {
        if (option->help == NULL) continue;
        const char letter[] = {'-', option->letter, ',', '\0'};
        g_autofree char *name = g_strjoin("=", option->name, option->value.argument, NULL);
        g_string_append_printf(text, "  %3s --%-24s  %s\n", option->letter != 0 ? letter : "", name,
                               option->help);
    }
    return g_string_free(text, FALSE);
}
