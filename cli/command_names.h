/* command_names.h — which command the words of a command line name. Commands form a tree, such as
 * "node" > "node data" > "node data rm". Other spellings are accepted, but no help shows them.
 * Prints nothing. All rows are static. */
#ifndef BROOD_CLI_COMMAND_NAMES_H
#define BROOD_CLI_COMMAND_NAMES_H

#include "cli/command.h"

/* The rows of command_list.h in their order, followed by NULL. */
extern const struct command *const commands[];
/* The noun above all commands. Its name is "". */
extern const struct command root_command;

/* Whether the row only groups other commands. */
bool command_is_noun(const struct command *command);
/* Whether `word` is any spelling of a kind of object, such as "secret" or "nodes". */
bool command_word_is_kind(const char *word);
/* The last word of the command's name if the help of `parent` lists it; otherwise NULL. */
const char *command_word_under(const struct command *command, const struct command *parent);

/* Follows the NULL-terminated `words` down the tree as far as they lead, and removes those that it
 * has used. Options may stand after a noun; they remain. Never NULL, but may return a noun. */
const struct command *command_find(char **words);
/* The first of `words` that is neither an option nor its value; points to NULL if there is none. */
char **command_next_word(char **words);
/* The command that a noun stands for if no verb follows it, usually "NOUN ls"; or NULL. `words` are
 * those that command_find has left. */
const struct command *command_default(const struct command *noun, char **words);
/* What to do instead of `word`, which is not a verb of `noun`, for g_free; or NULL. */
char *command_advise(const struct command *noun, const char *word);
/* What to do instead of an option of another tool among `words`; or NULL. */
const char *command_advise_option(const struct command *command, char *const *words);

/* All options that the command accepts: global ones, its own, and hidden spellings. For g_free. */
struct cli_option *command_accepted_options(const struct command *command);

#endif
