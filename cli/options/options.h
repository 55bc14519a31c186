/* options.h — command-line options as tables of typed rows. Prints nothing.
 *
 *     static const struct cli_option drain_options[] = {
 *         {"timeout", 't', OPTION_DURATION(&options.timeout_ms), "Maximum time to wait"},
 *         {0},
 *     };
 *
 * Parsing, --help, the man pages and shell completion all read the same rows. An option that is not
 * given leaves its target unchanged, so the target's initial value is the default. */
#ifndef BROOD_CLI_OPTIONS_OPTIONS_H
#define BROOD_CLI_OPTIONS_OPTIONS_H

#include <glib.h>
#include <stdint.h>

struct cli_option;

/* Converts `text` and stores it in the option's target. Called once for each use of the option;
 * `text` is NULL for a use without a value. An error names the option. */
typedef bool option_parser(const struct cli_option *option, const char *text, GError **error);

enum option_syntax {
    OPTION_REGULAR,  /* requires a value if it has an `argument`, and else has none */
    OPTION_OPTIONAL, /* --name, --name=VALUE or --name VALUE */
    OPTION_ATTACHED, /* --name or --name=VALUE; never consumes the next word */
};

struct cli_option {
    const char *name; /* without "--"; NULL ends a table */
    char letter;      /* 0: none */
    struct {          /* written with one of the macros below */
        option_parser *parse;
        void *target;
        const char *argument; /* how the help calls the value: "FILE" */
        const char *field;    /* see field_options.h */
        enum option_syntax syntax;
    } value;
    const char *help; /* NULL: hidden */
};

/* A target of the wrong type does not compile. */
#define OPTION_TARGET(type, pointer) _Generic((pointer), type *: (pointer))
/* An option with a parser of its own. */
#define OPTION(parser, pointer, word) {.parse = (parser), .target = (pointer), .argument = (word)}

#define OPTION_FLAG(pointer) OPTION(option_parse_flag, OPTION_TARGET(bool, pointer), NULL)
/* A flag that may also be given as true or false, as a configuration file has to. */
#define OPTION_SWITCH(pointer)                                                                     \
    {.parse = option_parse_flag, .target = OPTION_TARGET(bool, pointer), .syntax = OPTION_OPTIONAL}
/* The last use counts. The target is NULL or a string for g_free. */
#define OPTION_TEXT(pointer, word) OPTION(option_parse_text, OPTION_TARGET(char *, pointer), word)
/* The same, but not empty: that is an unset shell variable, and not the current directory. */
#define OPTION_PATH(pointer, word) OPTION(option_parse_path, OPTION_TARGET(char *, pointer), word)
/* Repeatable. The target is NULL or a vector for g_strfreev. */
#define OPTION_TEXTS(pointer, word)                                                                \
    OPTION(option_parse_texts, OPTION_TARGET(char **, pointer), word)
/* Decimal. A uint64_t is at most INT64_MAX, so a larger default can mean "not given". */
#define OPTION_NUMBER(pointer, word)                                                               \
    OPTION(_Generic((pointer),                                                                     \
               int *: option_parse_int,                                                            \
               int64_t *: option_parse_int64,                                                      \
               uint64_t *: option_parse_uint64),                                                   \
           pointer, word)
/* In milliseconds, and never negative: a default of -1 can mean "not given". */
#define OPTION_DURATION(pointer)                                                                   \
    OPTION(option_parse_duration, OPTION_TARGET(int64_t, pointer), "DURATION")
/* In bytes, and never negative. */
#define OPTION_SIZE(pointer)                                                                       \
    OPTION(option_parse_size, _Generic((pointer), int64_t *: (pointer), uint64_t *: (pointer)),    \
           "SIZE")

option_parser option_parse_flag, option_parse_text, option_parse_path, option_parse_texts,
    option_parse_int, option_parse_int64, option_parse_uint64, option_parse_duration,
    option_parse_size;

/* For parsers: sets the error "--NAME: 'TEXT' is not EXPECTED", and returns false. */
bool option_invalid(const struct cli_option *option, const char *text, const char *expected,
                    GError **error);

/* The rows of two tables as one table, for g_free. Either may be NULL. */
struct cli_option *options_join(const struct cli_option *first, const struct cli_option *second);

/* The row that a word such as "--timeout" or "-t" names, or NULL. `table` may be NULL. */
const struct cli_option *options_find(const struct cli_option *table, const char *word);
/* Whether that word is an option whose value is the next word. */
bool options_need_value(const struct cli_option *table, const char *word);

enum options_result {
    OPTIONS_PARSED,
    OPTIONS_HELP,      /* --help or -h was given; no target has changed */
    OPTIONS_MALFORMED, /* an unknown option, or a missing value; no target has changed */
    OPTIONS_INVALID,   /* a parser has refused a value */
};
/* Removes the options from argv[1…], and calls their parsers in the order of the table. The
 * remaining words move to the front. `argv` is NULL-terminated, before and after. */
enum options_result options_parse(const struct cli_option *table, int *argc, char **argv,
                                  GError **error);

/* The "Options:" section of a help text, including --help. For g_free. */
char *options_help(const struct cli_option *table);

#endif
