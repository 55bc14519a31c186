#include "cli/options/options.h"
#include "lib/base/each.h"
#include "lib/base/error.h"
#include "lib/model/human.h"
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
    return *flag || strcmp(text, "false") == 0 ||
           error_set(error, ERROR_INVALID, "--%s must be true or false, not '%s'", option->name,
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
    return g_ascii_string_to_signed(text, 10, G_MININT64, G_MAXINT64, option->value.target, NULL) ||
           option_invalid(option, text, "a number", error);
}

bool option_parse_uint64(const struct cli_option *option, const char *text, GError **error)
{
    return g_ascii_string_to_unsigned(text, 10, 0, G_MAXINT64, option->value.target, NULL) ||
           option_invalid(option, text, "a number", error);
}

bool option_parse_duration(const struct cli_option *option, const char *text, GError **error)
{
    return human_parse_duration(text, option->value.target) ||
           option_invalid(option, text, "a duration such as 500ms, 30s, 5m or 1h30m", error);
}

bool option_parse_size(const struct cli_option *option, const char *text, GError **error)
{
    return human_parse_size(text, option->value.target) ||
           option_invalid(option, text, "a size such as 4096, 64KiB or 10MiB", error);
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

/* One occurrence of an option on the command line. */
struct use {
    const struct cli_option *option;
    char *text;
};

/* GLib splits the words. Values are converted afterwards, so that --help always works. */
struct scan {
    const struct cli_option *table;
    GArray *uses;
    gboolean help;
};

static void use_clear(void *use)
{
    g_free(((struct use *)use)->text);
}

static gboolean on_option(const char *word, const char *text, void *data, GError **error)
{
    (void)error;
    struct scan *scan = data;
    struct use use = {options_find(scan->table, word), g_strdup(text)};
    g_array_append_val(scan->uses, use);
    return TRUE;
}

static int flags_of(const struct cli_option *option)
{
    /* FILENAME passes the bytes on as they are, whatever the locale. */
    int flags = G_OPTION_FLAG_FILENAME | (option->help == NULL ? G_OPTION_FLAG_HIDDEN : 0);
    if (option->value.syntax == OPTION_OPTIONAL) return flags | G_OPTION_FLAG_OPTIONAL_ARG;
    return option->value.argument == NULL ? flags | G_OPTION_FLAG_NO_ARG : flags;
}

static GOptionContext *context_new(struct scan *scan)
{
    GOptionContext *context = g_option_context_new(NULL);
    GOptionGroup *group = g_option_group_new(NULL, NULL, NULL, scan, NULL);
    GOptionEntry entry[] = {
        {"help", 'h', 0, G_OPTION_ARG_NONE, &scan->help, "Show this help", NULL},
        G_OPTION_ENTRY_NULL,
    };
    g_option_group_add_entries(group, entry);
    for (const struct cli_option *option = scan->table; option->name != NULL; option++) {
        entry[0] = (GOptionEntry){.long_name = option->name,
                                  .short_name = option->letter,
                                  .flags = flags_of(option),
                                  .arg = G_OPTION_ARG_CALLBACK,
                                  .arg_data = on_option,
                                  .description = option->help,
                                  .arg_description = option->value.argument};
        g_option_group_add_entries(group, entry);
    }
    g_option_context_set_main_group(context, group);
    g_option_context_set_help_enabled(context, FALSE); /* GLib's would call exit */
    return context;
}

/* GLib has no such syntax: it accepts --name=VALUE for a flag, but drops the value. */
static void scan_attached_values(struct scan *scan, int argc, char *const *argv)
{
    for (int i = 1; i < argc; i++) {
        const char *equals = strchr(argv[i], '=');
        if (equals == NULL) continue;
        g_autofree char *word = g_strndup(argv[i], (size_t)(equals - argv[i]));
        const struct cli_option *option = options_find(scan->table, word);
        if (option != NULL && option->value.syntax == OPTION_ATTACHED)
            on_option(word, equals + 1, scan, NULL);
    }
}

enum options_result options_parse(const struct cli_option *table, int *argc, char **argv,
                                  GError **error)
{
    g_autoptr(GArray) uses = g_array_new(FALSE, FALSE, sizeof(struct use));
    g_array_set_clear_func(uses, use_clear);
    struct scan scan = {.table = table, .uses = uses};
    g_autoptr(GOptionContext) context = context_new(&scan);
    scan_attached_values(&scan, *argc, argv);
    if (!g_option_context_parse(context, argc, &argv, error)) return OPTIONS_MALFORMED;
    if (scan.help) return OPTIONS_HELP;
    for (const struct cli_option *option = table; option->name != NULL; option++) {
        EACH_ELEMENT (const struct use, use, uses) {
            if (use->option == option && !option->value.parse(option, use->text, error))
                return OPTIONS_INVALID;
        }
    }
    return OPTIONS_PARSED;
}

char *options_help(const struct cli_option *table)
{
    struct scan scan = {.table = table};
    g_autoptr(GOptionContext) context = context_new(&scan);
    g_autofree char *help = g_option_context_get_help(context, TRUE, NULL);
    return g_strdup(strstr(help, "\n\n") + 2); /* without GLib's own usage line */
}
