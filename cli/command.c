#include "cli/command.h"
#include "cli/options/config_file.h"
#include "cli/standard_streams.h"
#include "lib/base/error.h"
#include "lib/model/human.h"
#include "lib/model/json/json.h"
#include "lib/model/json/yaml.h"
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

/* ---------------------------------------------------------------- options */

struct global_options global_options = {.output = OUTPUT_TABLE};

static bool parse_output(const struct cli_option *option, const char *text, GError **error)
{
    static const char *const names[] = {[OUTPUT_TABLE] = "table",
                                        [OUTPUT_WIDE] = "wide",
                                        [OUTPUT_JSON] = "json",
                                        [OUTPUT_NAME] = "name"};
    struct global_options *options = option->value.target;
    options->markdown = strcmp(text, "markdown") == 0;
    options->yaml = strcmp(text, "yaml") == 0;
    const char *name = text;
    if (options->markdown) name = "table";
    if (options->yaml) name = "json";
    for (size_t i = 0; i < G_N_ELEMENTS(names); i++) {
        if (strcmp(name, names[i]) != 0) continue;
        options->output = (enum output_format)i;
        return true;
    }
    return error_set(error, ERROR_INVALID,
                     "invalid output format '%s': must be table, wide, json, yaml or name; to "
                     "write to a file, redirect the output",
                     text);
}

const struct cli_option global_option_table[] = {
    {"context", 0, OPTION_TEXT(&global_options.context, "NAME"),
     "Cluster from 'brood login' to use (default: $BROOD_CONTEXT, or the current context)"},
    {"server", 's', OPTION_TEXT(&global_options.server, "URL[,URL]"),
     "Servers to try in turn (default: $BROOD_ADDR, the context, or http://127.0.0.1:4700)"},
    {"token", 0, OPTION_TEXT(&global_options.token, "TOKEN"),
     "API token; prefer $BROOD_TOKEN, because other users can see the command line"},
    {"token-file", 0, OPTION_TEXT(&global_options.token_file, "FILE"),
     "File with the token (default: $BROOD_TOKEN_FILE)"},
    {"cacert", 0, OPTION_TEXT(&global_options.cacert, "FILE"),
     "CA certificate of the cluster (default: $BROOD_CACERT)"},
    {"cert", 0, OPTION_TEXT(&global_options.cert, "FILE"),
     "Client certificate (default: $BROOD_CERT)"},
    {"key", 0, OPTION_TEXT(&global_options.key, "FILE"),
     "Private key for --cert (default: $BROOD_CERT_KEY)"},
    {"output", 'o', OPTION(parse_output, &global_options, "FORMAT"),
     "Output format: table (default), wide, json, yaml or name"},
    {0},
};

const char *command_setting(const char *option, const char *variable)
{
    const char *address = getenv("BROOD_ADDR");
    if (address == NULL || *address == '\0') address = getenv("BROOD_ADDR_FILE");
    bool hidden = global_options.context != NULL && address != NULL && *address != '\0';
    const char *value = option != NULL || hidden ? option : getenv(variable);
    return value != NULL && *value != '\0' ? value : NULL;
}

int global_options_end(int argc, char *const *argv)
{
    int end = 1;
    while (end < argc && argv[end][0] == '-' && argv[end][1] != '\0')
        end += options_need_value(global_option_table, argv[end]) && end + 1 < argc ? 2 : 1;
    return end;
}

enum options_result global_options_parse(int end, char *const *argv, GError **error)
{
    g_autofree char **copy = g_memdup2(argv, ((size_t)end + 1) * sizeof *argv);
    copy[end] = NULL;
    return options_parse(global_option_table, &end, copy, error);
}

const struct cli_option *command_global_options(const struct command *command)
{
    return command->api == API_NONE ? NULL : global_option_table;
}

struct cli_option *command_options(const struct command *command)
{
    g_autofree struct cli_option *two = options_join(command->options[0], command->options[1]);
    g_autofree struct cli_option *own = options_join(two, command->options[2]);
    return options_join(own, command->has_config_file ? config_file_options : NULL);
}

/* ---------------------------------------------------------------- errors */

static cJSON *first_problem; /* complete once it has "exit_code" */

/* Messages quote arguments, and one may be a token's secret that was given in the wrong place. */
static char *hide_tokens(const char *text)
{
    g_auto(GStrv) parts = g_regex_split_simple("brood_[0-9a-f]{64}", text, G_REGEX_RAW, 0);
    return g_strjoinv("brood_***", parts);
}

int command_fail(enum exit_code exit_code, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    g_autofree char *message = g_strdup_vprintf(format, arguments);
    va_end(arguments);
    g_autofree char *text = hide_tokens(message);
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

int command_fail_usage(const struct invocation *call)
{
    return command_fail(EXIT_USAGE, "usage: brood %s %s", call->command->name,
                        call->command->usage);
}

void command_record_problem(const cJSON *problem)
{
    if (first_problem == NULL && cJSON_IsObject(problem))
        first_problem = cJSON_Duplicate(problem, true);
}

int command_finish(int exit_code)
{
    bool silent = !standard_output_is_used();
    if (exit_code != EXIT_DONE && global_options.output == OUTPUT_JSON && silent &&
        first_problem != NULL) {
        cJSON_ReplaceItemInObject(first_problem, "exit_code", cJSON_CreateNumber(exit_code));
        g_autofree char *json = cJSON_PrintUnformatted(first_problem),
                        *text = output_document(json);
        puts(text);
    }
    g_clear_pointer(&first_problem, cJSON_Delete);
    return exit_code;
}

/* ---------------------------------------------------------------- input and output */

char *command_read_time(const char *option, const char *text)
{
    int64_t ms;
    char time[25];
    if (human_parse_time(text, &ms)) return g_strdup(text);
    if (!human_parse_duration(text, &ms)) {
        command_fail(
            EXIT_USAGE,
            "%s: '%s' is not a duration such as 10m or a time such as 2026-01-31T12:00:00Z", option,
            text);
        return NULL;
    }
    int64_t at_ms = api_server_time_ms() - ms;
    json_format_time((uint64_t)MAX(at_ms, 0), time);
    return g_strdup(time);
}

char *output_document(const char *json)
{
    g_autoptr(cJSON) tree = global_options.yaml ? cJSON_Parse(json) : NULL;
    if (tree == NULL) return g_strdup(json);
    char *yaml = yaml_write(tree);
    yaml[strlen(yaml) - 1] = '\0'; /* only one newline: others may belong to a block scalar */
    return yaml;
}

bool output_is_for_people(void)
{
    return global_options.output == OUTPUT_TABLE || global_options.output == OUTPUT_WIDE;
}

GString *read_standard_input(size_t size_max)
{
    GString *input = g_string_new(NULL);
    char part[65536];
    while (input->len <= size_max) {
        size_t size = fread(part, 1, sizeof part, stdin);
        if (size == 0) break;
        g_string_append_len(input, part, (gssize)size);
    }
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
