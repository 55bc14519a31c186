/* command.h — what every subcommand shares: its options, its messages, its exit code. */
#ifndef BROOD_CLI_COMMAND_H
#define BROOD_CLI_COMMAND_H

#include "cli/exit_code.h"
#include <cjson/cJSON.h>
#include <glib.h>
#include <stdbool.h>
#include <stdint.h>

/* argv[0] is the subcommand's own name. */
typedef int command_function(int argc, char **argv);

/* One command of the program; `commands` ends with one without a name. */
struct command {
    const char *name; /* "ps"; "server check" is one of two words */
    command_function *run;
    const char *summary; /* NULL: hidden */
};
extern const struct command commands[];
/* argv[0…] begins with its name, and `*words` is how many that has; NULL: there is none. */
const struct command *command_find(char *const *argv, int *words);

command_function server_command, server_check_command, server_recover_command;
command_function agent_command, agent_worker_command, dev_command;
command_function run_command, apply_command, list_command, show_command, logs_command;
command_function diff_command, history_command, rollback_command, deployments_command;
command_function deployments_watch_command, deployments_pause_command, deployments_resume_command,
    deployments_abort_command;
command_function start_command, stop_command, restart_command, move_command, remove_command;
command_function signal_command, reload_command, whereis_command, call_command, send_command;
command_function dns_command, template_command;
command_function register_command, unregister_command, rebalance_command;
command_function status_command, export_command, import_command;
command_function push_command, blobs_command, blobs_remove_command;
command_function secret_command, secret_set_command, secret_remove_command, secret_key_command;
command_function nodes_command, nodes_set_command, nodes_remove_command, drain_command,
    undrain_command;
command_function events_command, cluster_command, supervisors_command, groups_command, api_command;
command_function snapshot_command, snapshot_save_command, snapshot_inspect_command,
    snapshot_restore_command;
command_function tls_command, tls_ca_command, tls_cert_command;
command_function token_list_command, token_create_command, token_join_command, token_revoke_command,
    token_self_command, token_bootstrap_command, token_generate_command;
command_function node_revoke_command, server_recover_token_command;
command_function manual_command, complete_command;

enum output_format { OUTPUT_TABLE, OUTPUT_WIDE, OUTPUT_JSON, OUTPUT_NAME };

/* What every client command takes besides its own options. */
struct global_options {
    char *server; /* URL[,URL] */
    enum output_format output;
    char *cacert, *cert, *key, *token, *token_file; /* NULL: not given */
    bool markdown; /* -o markdown: OUTPUT_TABLE in another notation */
};
/* Set by the options before the subcommand's name; those after it override them. */
extern struct global_options global_options;

/* A subcommand's command line. */
struct command_line {
    const char *usage;           /* "NAME [OPTION…]", after "brood COMMAND" */
    const char *summary;         /* what it does, and an example */
    const GOptionEntry *options; /* its own; G_OPTION_ARG_FILENAME for texts, which are then taken
                                    as they are; may be NULL */
    bool plain;                  /* without --server and -o */
    bool has_markdown;           /* takes -o markdown */
    int arguments_min, arguments_max; /* that are not options; -1: no limit */
    bool has_rest;                    /* takes what follows "--" */
    bool has_goal;                    /* its flag --wait may be --wait=running or =completed */
    /* Set by command_line_parse: */
    bool until_running, until_completed; /* neither: --wait has no value */
    char **arguments;                    /* NULL-terminated; borrowed from argv */
    int count;
    char **rest; /* what follows the first "--", NULL-terminated; NULL when there is none */
};

/* Takes the options out of argv. Returns true to go on; else `*exit_code` says how to end: --help
 * was printed, or a sentence about what is wrong. */
bool command_line_parse(struct command_line *line, int argc, char **argv, int *exit_code);

/* What --help does; by default it prints the help. To learn a command's options, the man pages and
 * the completion replace it and run the command with --help. */
typedef void command_help_function(const char *name, const struct command_line *line);
extern command_help_function *command_help;

/* The options of every command that is not `plain`. */
extern const GOptionEntry global_entries[];
/* The place of the first word of argv[1...] that is neither a global option nor its value. */
int global_options_end(int argc, char *const *argv);
/* The global options alone, up to the first word that is not one; returns its place in argv, or -1
 * with `*exit_code` set. */
int global_options_parse(int argc, char **argv, const char *help, int *exit_code);

/* "brood: …" on stderr; returns `exit_code`. */
int command_fail(enum exit_code exit_code, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Keeps a copy of the problem document behind the next command_fail. */
void command_note_problem(const cJSON *problem);
/* The end of every command. With -o json, one that has failed without any output prints its first
 * error as a JSON object, so that a pipe to jq is never empty. Returns `exit_code`. */
int command_finish(int exit_code);

/* Is the output for people, that is, a table? */
bool output_is_for_people(void);

/* Two lists of options as one, for g_free. */
GOptionEntry *options_join(const GOptionEntry *first, const GOptionEntry *second);

/* Reads the text of an option that is a whole number; on failure says so. NULL leaves `*number`. */
bool option_number(const char *option, const char *text, uint64_t *number);
/* Reads the text of an option that is a duration; on failure says what is wrong and returns false.
 * NULL leaves `*ms`. */
bool option_duration(const char *option, const char *text, int64_t *ms);
bool option_size(const char *option, const char *text, uint64_t *bytes);

/* Reads standard input to its end, or until it has more than `size_max` bytes. The caller checks
 * the length and ferror(stdin). */
GString *read_standard_input(size_t size_max);

/* Is stdout a terminal that shows colours? Its width, or 0. */
bool terminal_has_colours(void);
unsigned terminal_width(void);

#endif
