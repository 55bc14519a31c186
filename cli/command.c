#include "cli/command.h"
#include "cli/output/human.h"
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>
#include <wchar.h>

struct global_options global_options = {.output = OUTPUT_TABLE};

static char *given_server;
static char *given_output;
static gboolean given_help;
static cJSON *first_problem; /* complete once it has "exit_code" */

const GOptionEntry global_entries[] = {
    {"server", 's', 0, G_OPTION_ARG_FILENAME, &given_server,
     "Servers to try in turn (default: $BROOD_ADDR, or http://127.0.0.1:4700)", "URL[,URL]"},
    {"token", 0, 0, G_OPTION_ARG_FILENAME, &global_options.token,
     "Token; other users can see it here, but not in $BROOD_TOKEN", "TOKEN"},
    {"token-file", 0, 0, G_OPTION_ARG_FILENAME, &global_options.token_file,
     "File with the token (default: $BROOD_TOKEN_FILE, or ~/.config/brood/token)", "FILE"},
    {"cacert", 0, 0, G_OPTION_ARG_FILENAME, &global_options.cacert,
     "CA certificate of the cluster (default: $BROOD_CACERT)", "FILE"},
    {"cert", 0, 0, G_OPTION_ARG_FILENAME, &global_options.cert,
     "Client certificate (default: $BROOD_CERT)", "FILE"},
    {"key", 0, 0, G_OPTION_ARG_FILENAME, &global_options.key,
     "Private key for --cert (default: $BROOD_KEY)", "FILE"},
    {"output", 'o', 0, G_OPTION_ARG_FILENAME, &given_output,
     "Output format: table (default), wide, json or name", "FORMAT"},
    {NULL, 0, 0, 0, NULL, NULL, NULL},
};

static const GOptionEntry help_entry[] = {
    {"help", 'h', 0, G_OPTION_ARG_NONE, &given_help, "Show this help", NULL},
    {NULL, 0, 0, 0, NULL, NULL, NULL},
};

int command_fail(enum exit_code exit_code, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    g_autofree char *text = g_strdup_vprintf(format, arguments);
    va_end(arguments);
    fflush(stdout);
    fprintf(stderr, "brood: %s\n", text);
    if (first_problem == NULL) first_problem = cJSON_CreateObject();
    if (!cJSON_HasObjectItem(first_problem, "exit_code")) {
        g_autofree char *valid = g_utf8_make_valid(text, -1);
        if (!cJSON_HasObjectItem(first_problem, "detail"))
            cJSON_AddStringToObject(first_problem, "detail", valid);
        cJSON_AddNumberToObject(first_problem, "exit_code", exit_code);
    }
    return exit_code;
}

void command_note_problem(const cJSON *problem)
{
    if (first_problem == NULL && cJSON_IsObject(problem))
        first_problem = cJSON_Duplicate(problem, true);
}

int command_finish(int exit_code)
{
    bool silent = fwide(stdout, 0) == 0; /* a stream has no orientation until it is written to */
    if (exit_code != EXIT_DONE && global_options.output == OUTPUT_JSON && silent &&
        first_problem != NULL) {
        cJSON_ReplaceItemInObject(first_problem, "exit_code", cJSON_CreateNumber(exit_code));
        g_autofree char *text = cJSON_PrintUnformatted(first_problem);
        puts(text);
    }
    g_clear_pointer(&first_problem, cJSON_Delete);
    return exit_code;
}

bool output_is_for_people(void)
{
    return global_options.output == OUTPUT_TABLE || global_options.output == OUTPUT_WIDE;
}

static bool output_parse(const char *text, enum output_format *output)
{
    static const char *const names[] = {[OUTPUT_TABLE] = "table",
                                        [OUTPUT_WIDE] = "wide",
                                        [OUTPUT_JSON] = "json",
                                        [OUTPUT_NAME] = "name"};
    for (size_t i = 0; i < G_N_ELEMENTS(names); i++) {
        if (strcmp(text, names[i]) == 0) {
            *output = (enum output_format)i;
            return true;
        }
    }
    return false;
}

/* Takes over what the options in the global entries were set to. */
static bool take_global_options(int *exit_code)
{
    if (given_server != NULL) {
        g_free(global_options.server);
        global_options.server = g_steal_pointer(&given_server);
    }
    g_autofree char *output = g_steal_pointer(&given_output);
    if (output == NULL) return true;
    global_options.markdown = strcmp(output, "markdown") == 0;
    if (!output_parse(global_options.markdown ? "table" : output, &global_options.output)) {
        *exit_code = command_fail(
            EXIT_USAGE,
            "'%s' is not an output format: table, wide, json or name; brood export prints YAML",
            output);
        return false;
    }
    return true;
}

/* `own` may be NULL. */
static GOptionContext *context_new(const char *usage, const GOptionEntry *own, bool plain)
{
    GOptionContext *context = g_option_context_new(usage);
    g_option_context_set_help_enabled(context, FALSE); /* GLib's would call exit */
    g_option_context_add_main_entries(context, help_entry, NULL);
    if (!plain) g_option_context_add_main_entries(context, global_entries, NULL);
    if (own != NULL) g_option_context_add_main_entries(context, own, NULL);
    return context;
}

int global_options_end(int argc, char *const *argv)
{
    int words = 1;
    while (words < argc && argv[words][0] == '-' && argv[words][1] != '\0') {
        static const char *const with_value[] = {"-s",           "--server", "-o",    "--output",
                                                 "--cacert",     "--cert",   "--key", "--token",
                                                 "--token-file", NULL};
        bool takes_next = g_strv_contains(with_value, argv[words]);
        words += takes_next && words + 1 < argc ? 2 : 1;
    }
    return words;
}

int global_options_parse(int argc, char **argv, const char *help, int *exit_code)
{
    /* Up to the subcommand alone: what follows has options of its own. */
    int words = global_options_end(argc, argv);
    g_autoptr(GOptionContext) context = context_new("COMMAND [ARGUMENT...]", NULL, false);
    g_autoptr(GError) error = NULL;
    g_autofree char **own = g_new0(char *, (gsize)words + 1);
    memcpy(own, argv, sizeof *own * (gsize)words);
    char **parsed = own;
    int count = words;
    if (!g_option_context_parse(context, &count, &parsed, &error)) {
        *exit_code = command_fail(EXIT_USAGE, "%s; see brood --help", error->message);
        return -1;
    }
    if (given_help) {
        fputs(help, stdout);
        *exit_code = EXIT_DONE;
        return -1;
    }
    return take_global_options(exit_code) ? words : -1;
}

static void print_help(const char *name, const struct command_line *line)
{
    g_autoptr(GOptionContext) context = context_new(line->usage, line->options, line->plain);
    g_autofree char *options = g_option_context_get_help(context, TRUE, NULL);
    /* GLib's first lines name the program alone. */
    const char *rest = strstr(options, "\n\n");
    printf("Usage: brood %s %s\n\n%s%s", name, line->usage, line->summary,
           rest == NULL ? "\n" : rest);
}

command_help_function *command_help = print_help;

/* Makes --wait of --wait=GOAL. GLib's optional values will not do: they take the next word too. */
static bool take_goal(struct command_line *line, int argc, char **argv)
{
    for (int i = 1; line->has_goal && i < argc; i++) {
        if (!g_str_has_prefix(argv[i], "--wait=")) continue;
        line->until_completed = strcmp(argv[i], "--wait=completed") == 0;
        if (!line->until_completed && strcmp(argv[i], "--wait=running") != 0) return false;
        line->until_running = !line->until_completed;
        argv[i] = (char *)"--wait";
    }
    return true;
}

bool command_line_parse(struct command_line *line, int argc, char **argv, int *exit_code)
{
    const char *name = argv[0];
    line->rest = NULL;
    for (int i = 1; i < argc && line->rest == NULL; i++) {
        if (strcmp(argv[i], "--") != 0) continue;
        line->rest = argv + i + 1;
        argv[i] = NULL;
        argc = i;
    }
    if (!take_goal(line, argc, argv)) {
        *exit_code = command_fail(EXIT_USAGE, "--wait= takes 'running' or 'completed'");
        return false;
    }
    g_autoptr(GOptionContext) context = context_new(line->usage, line->options, line->plain);
    g_autoptr(GError) error = NULL;
    if (!g_option_context_parse(context, &argc, &argv, &error)) {
        *exit_code = command_fail(EXIT_USAGE, "%s; see brood %s --help", error->message, name);
        return false;
    }
    if (given_help) {
        given_help = FALSE; /* another command may be asked next */
        command_help(name, line);
        *exit_code = EXIT_DONE;
        return false;
    }
    if (!take_global_options(exit_code)) return false;
    if (global_options.markdown && !line->has_markdown) {
        *exit_code = command_fail(EXIT_USAGE, "brood %s has no -o markdown", name);
        return false;
    }
    line->arguments = argv + 1;
    line->count = argc - 1;
    bool too_many = line->arguments_max >= 0 && line->count > line->arguments_max;
    if (line->count < line->arguments_min || too_many || (line->rest != NULL && !line->has_rest)) {
        g_autofree char *unexpected = too_many
                                          ? g_strdup_printf("'%s' is not expected here; ",
                                                            line->arguments[line->arguments_max])
                                          : g_strdup("");
        *exit_code =
            command_fail(EXIT_USAGE, "%susage: brood %s %s", unexpected, name, line->usage);
        return false;
    }
    return true;
}

GOptionEntry *options_join(const GOptionEntry *first, const GOptionEntry *second)
{
    GArray *options = g_array_new(TRUE, TRUE, sizeof(GOptionEntry));
    for (; first->long_name != NULL; first++)
        g_array_append_vals(options, first, 1);
    for (; second->long_name != NULL; second++)
        g_array_append_vals(options, second, 1);
    return (void *)g_array_free(options, FALSE);
}

bool option_number(const char *option, const char *text, uint64_t *number)
{
    if (text == NULL || g_ascii_string_to_unsigned(text, 10, 0, G_MAXINT64, number, NULL))
        return true;
    command_fail(EXIT_USAGE, "--%s: '%s' is not a number", option, text);
    return false;
}

bool option_duration(const char *option, const char *text, int64_t *ms)
{
    if (text == NULL || human_parse_duration(text, ms)) return true;
    command_fail(EXIT_USAGE, "--%s: '%s' is not a duration; write 500ms, 30s, 5m or 1h30m", option,
                 text);
    return false;
}

bool option_size(const char *option, const char *text, uint64_t *bytes)
{
    if (text == NULL || human_parse_size(text, bytes)) return true;
    command_fail(EXIT_USAGE, "--%s: '%s' is not a size; write 4096, 64KiB or 10MiB", option, text);
    return false;
}

GString *read_standard_input(size_t size_max)
{
    GString *input = g_string_new(NULL);
    char part[65536];
    for (size_t size; input->len <= size_max && (size = fread(part, 1, sizeof part, stdin)) > 0;)
        g_string_append_len(input, part, (gssize)size);
    return input;
}

bool terminal_has_colours(void)
{
    const char *term = getenv("TERM");
    return isatty(STDOUT_FILENO) && getenv("NO_COLOR") == NULL &&
           (term == NULL || strcmp(term, "dumb") != 0);
}

unsigned terminal_width(void)
{
    struct winsize size;
    if (!isatty(STDOUT_FILENO) || ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) != 0) return 0;
    return size.ws_col;
}
