/* command_scan.h — finds the programs that a command line runs, behind wrappers such as env and
 * sudo, and in inline shell scripts. It is a heuristic that catches mistakes, not a security check:
 * it reads no files and expands no variables. Pure. */
#ifndef BROOD_MODEL_SPEC_COMMAND_SCAN_H
#define BROOD_MODEL_SPEC_COMMAND_SCAN_H

#include <glib.h>

#define IS_AMONG(word, ...) g_strv_contains((const char *const[]){__VA_ARGS__, NULL}, word)

struct command_visitor {
    /* Called for each word that may be a program, with its base name and the words after it, which
     * are valid during the call. Returns true if it knows the program, whose arguments are then
     * not searched for further programs. */
    bool (*program)(const char *name, char *const *arguments, size_t count, void *data);
    /* Called for each NAME=VALUE that precedes a program or is exported. */
    void (*assignment)(const char *text, void *data);
    void *data;
};

/* Visits the command's programs in order. The time is linear in the size of the command. */
void command_scan(char *const *words, size_t count, const struct command_visitor *visitor);

/* Whether the word is an option whose value may be the next word. */
bool command_option_is_open(const char *word);

#endif
