/* command.h — the definition (row) of a subcommand, and what all subcommands share: the global
 * options, error messages and the exit code. Main thread only.
 *
 * main.c finds the row, parses and converts the options, checks the number of arguments, opens the
 * API and calls `run`. The help, the man pages and shell completion read the same row. */
#ifndef BROOD_CLI_COMMAND_H
#define BROOD_CLI_COMMAND_H

#include "cli/api.h"
#include "cli/exit_code.h"
#include "cli/options/options.h"

/* One run of a command. Everything is borrowed until `run` returns. */
struct invocation {
    const struct command *command;
    char **arguments; /* the words that are not options; NULL-terminated */
    int count;
    char **rest;     /* what follows the first "--", NULL-terminated; NULL if there is no "--" */
    struct api *api; /* with API_OPEN; else NULL */
};

enum command_api {
    API_OPEN,      /* has the global options, and is given an open API */
    API_ON_DEMAND, /* has the global options, and opens the API itself if it needs it */
    API_NONE,      /* has no global options */
};

#define UNLIMITED G_MAXINT

struct command {
    const char *name;        /* "ps", "node data rm" */
    const char *summary;     /* its line in the help of its noun; NULL: hidden */
    const char *usage;       /* what follows the name: "NODE [OPTION...]" */
    const char *description; /* lines that begin with a space are examples */
    struct {
        int min, max;
    } arguments;
    const struct cli_option *options[3]; /* up to three tables */
    enum command_api api;
    bool has_rest;        /* accepts "--" and words after it */
    bool has_markdown;    /* accepts -o markdown */
    bool has_config_file; /* accepts --config; see config_file.h */
    bool is_unparsed;     /* all words are arguments, even those that look like options */
    int (*run)(const struct invocation *call); /* returns the exit code */
    const void *data;                          /* for a `run` that several commands share */

    /* A row without `run` has one of these, or else it is a noun. */
    const struct command *same_as; /* the command that runs instead */
    const char *heading;           /* in `brood --help`; the row has no other field */
};

#define COMMAND(row) extern const struct command row;
#define ENTRY(...)
#include "cli/command_list.h"

/* The command's own options as one table, for g_free. */
struct cli_option *command_options(const struct command *command);
/* The table of the global options; NULL for a command that has none. */
const struct cli_option *command_global_options(const struct command *command);

enum output_format { OUTPUT_TABLE, OUTPUT_WIDE, OUTPUT_JSON, OUTPUT_NAME };

/* Set by the options before the subcommand's name; those after it override them. */
struct global_options {
    char *server; /* URL[,URL] */
    enum output_format output;
    char *context, *cacert, *cert, *key, *token, *token_file; /* NULL: not given */
    bool markdown; /* -o markdown: OUTPUT_TABLE in another notation */
    bool yaml;     /* -o yaml: OUTPUT_JSON in another notation */
};
extern struct global_options global_options;
extern const struct cli_option global_option_table[];

/* Returns `option`, or else the value of the environment variable; NULL if that is empty or unset.
 * BROOD_ADDR and the credentials beside it describe one cluster, so --context hides them all. */
const char *command_setting(const char *option, const char *variable);

/* The index of the first word of argv[1…] that is neither a global option nor its value. */
int global_options_end(int argc, char *const *argv);
/* Parses argv[1…end), as options_parse does, but leaves `argv` unchanged. */
enum options_result global_options_parse(int end, char *const *argv, GError **error);

/* Prints "brood: …" on stderr; returns `exit_code`. */
int command_fail(enum exit_code exit_code, const char *format, ...) G_GNUC_PRINTF(2, 3);
/* The same, but is false, so that a check can end with `return command_reject(…)`. */
#define command_reject(...) (command_fail(__VA_ARGS__), false)
/* Prints the command's usage line in that way; returns EXIT_USAGE. */
int command_fail_usage(const struct invocation *call);

/* Keeps a copy of the problem document behind the next command_fail. */
void command_record_problem(const cJSON *problem);
/* Called after every command. With -o json, a command that has failed without any output prints its
 * first error as a JSON object, so that a pipe to jq is never empty. Returns `exit_code`. */
int command_finish(int exit_code);

/* Converts the value of `option`, a duration or a time, to a time for the API, for g_free. A
 * duration counts back on the clock of the server that responded last. NULL: an error was printed.
 */
char *command_read_time(const char *option, const char *text);
#define SINCE_HELP                                                                                 \
    "Show nothing older than a duration such as 10m, or a time such as 2026-01-31T12:00:00Z"

/* The JSON text, converted to YAML with -o yaml, for printing with a newline. For g_free. */
char *output_document(const char *json);
/* Is the output for people, that is, a table? */
bool output_is_for_people(void);

/* Reads standard input to its end, or until it has more than `size_max` bytes. The caller checks
 * the length and ferror(stdin). */
GString *read_standard_input(size_t size_max);

/* Is stdout a terminal that shows colours? Its width, or 0. */
bool terminal_has_colours(void);
unsigned terminal_width(void);

#endif
