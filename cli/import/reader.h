/* reader.h — what the readers of the formats share. Everything returned here lives until
 * import_end. Lists and maps are cJSON arrays and objects; NULL reads as an empty one. */
#ifndef BROOD_IMPORT_READER_H
#define BROOD_IMPORT_READER_H

#include "cli/import/import.h"
#include "lib/model/json/json_tree.h"
#include "lib/model/limits.h"
#include <math.h>
#include <string.h>

#define BLANKS " \t\n\r"
#define DIGITS "0123456789"
#define NAME_LETTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz_" DIGITS
#define RLIMIT_NAMES                                                                               \
    "as core cpu data fsize locks memlock msgqueue nice nofile nproc rss rtprio rttime "           \
    "sigpending stack"

/* Each adds the children of `import->path`, whose content is `text` (NULL for a directory). */
typedef void reader_function(struct import *import, const char *text);
reader_function systemd_read, supervisord_read, procfile_read, service_directory_read, pm2_read,
    compose_read, crontab_read;
/* The format of a crontab in one of cron's directories; NULL for any other path. */
const char *crontab_format_of(const char *path);

/* ---------------------------------------------------------------- reader.c */

/* Sets `import->error` unless it is already set. Readers continue with harmless values, but leave
 * their loops. */
void import_fail(struct import *import, const char *format, ...) G_GNUC_PRINTF(2, 3);
/* Accounts for memory use. Variables, instances and includes can multiply an input, so the import
 * fails beyond a limit. */
void import_charge(struct import *import, size_t bytes);
/* Fails the import and returns false if a list or map is too long, because maps are searched
 * linearly. */
bool import_allows(struct import *import, size_t items);
void *import_allocate(struct import *import, size_t size); /* zeroed */

char *text_keep(struct import *import, char *text); /* takes ownership; NULL stays NULL */
char *text_format(struct import *import, const char *format, ...) G_GNUC_PRINTF(2, 3);
char *text_strip(struct import *import, const char *text);
cJSON *text_split(struct import *import, const char *text, const char *separators); /* none empty */
cJSON *text_lines(struct import *import, const char *text);
/* The groups of a regular expression's first match ("" for an unused one; 10 at most), or NULL. */
const char **text_match(struct import *import, const char *text, const char *pattern);
bool text_matches(const char *text, const char *pattern);
/* Whether `text` is one of the space-separated `words`. A word that ends in * matches as a prefix.
 * NULL matches nothing. */
bool text_among(const char *text, const char *words);
/* Returns NAN unless the whole text is an integer. */
double text_integer(const char *text, unsigned base);
/* Unit names and their multipliers. The last row has no names and applies to a bare number. */
struct scale {
    const char *names;
    double value;
};
/* Adds up parts such as "1.5m 30s"; NAN if it is anything else. */
double text_sum(const char *text, const struct scale *units);
/* The number of TERM, SIGTERM or 15; else NAN. */
double text_signal(const char *text);

void tree_charge(struct import *import, const cJSON *tree);
cJSON *tree_keep(struct import *import, cJSON *tree);
cJSON *tree_copy(struct import *import, const cJSON *tree);
cJSON *tree_first(const cJSON *tree);
cJSON *list_new(struct import *import);
void list_append(cJSON *list, const char *text);
void list_extend(cJSON *list, const cJSON *more);
const char *list_text(const cJSON *list, int index); /* NULL beyond its end */
bool list_has(const cJSON *list, const char *text);
const char *list_join(struct import *import, const cJSON *list, const char *separator);
cJSON *map_new(struct import *import);
void map_set(cJSON *map, const char *key, const char *text);
void map_extend(cJSON *map, const cJSON *more);

/* Resolves `path` against `directory`. The result is absolute, without "." and "..". */
const char *path_from(struct import *import, const char *directory, const char *path);
const char *path_directory(struct import *import, const char *path);
const char *path_name(const char *path);
bool file_exists(struct import *import, const char *directory, const char *path);
cJSON *file_find(struct import *import, const char *directory, const char *pattern);
/* Reads a text file as UTF-8 with \n line endings. On failure, fails the import and returns "". */
const char *file_text(struct import *import, const char *path);
/* The same, but NULL if the file does not exist. */
const char *file_optional(struct import *import, const char *directory, const char *path);
/* Looks up a home directory in /etc/passwd below `root`. `user` is a name or a uid. Returns NULL if
 * the user is not found. */
const char *user_home(struct import *import, const char *root, const char *user);
/* The importer's environment with the values of --env: what the other supervisor would inherit. */
cJSON *import_environment(struct import *import);

/* ----------------------------------------------------------------- draft.c */

struct import_loss {
    enum loss_kind kind;
    const struct draft *child;
    const char *key, *text;
    bool leaves_out; /* this loss is the reason why the child is not in the manifest */
};

/* Converts a name to the closest valid child name. */
const char *import_name(struct import *import, const char *name);
struct draft *draft_new(struct import *import, const char *name);
/* Sets a field, such as "limits.pids", to a copy of the value. NULL, NAN, INFINITY and an empty
 * list or map set nothing. */
void draft_set(struct draft *child, const char *field, const cJSON *value, const char *why);
void draft_set_text(struct draft *child, const char *field, const char *text, const char *why);
void draft_set_number(struct draft *child, const char *field, double number, const char *why);
void draft_set_true(struct draft *child, const char *field, const char *why);
void draft_set_stop_signal(struct draft *child, double signal, const char *why);
/* Removes the losses reported for `key`, when a later conversion has made them untrue. */
void draft_withdraw_loss(struct draft *child, const char *key);
/* Sets a constant restart delay, regardless of the exit status and the run time. */
void draft_set_delay(struct draft *child, double delay_ms, const char *why);
/* Give up after `retries` restarts in a row, each after a run shorter than `early_ms`. If
 * `early_ms` is NAN, brood's default applies. */
void draft_set_retries(struct draft *child, double retries, double early_ms, const char *why);
/* `name` as in "nofile"; INFINITY is no limit. */
void draft_set_rlimit(struct draft *child, const char *name, double soft, double hard,
                      const char *why);
/* `codes` lists all exit codes that the source treats as success. */
void draft_set_exit_codes(struct draft *child, const cJSON *codes, const char *key);

/* Reports a loss. `key` is the source's name for the setting. The text says what differs and then
 * what to do. It must never contain the value of a variable. */
void draft_lose(struct draft *child, enum loss_kind kind, const char *key, const char *format, ...)
    G_GNUC_PRINTF(4, 5);
/* Reports a part of the input that belongs to no child, under the name of the file being read. */
void import_lose(struct import *import, const char *key, const char *text);
/* Leaves out a service that is not needed, with a note. */
void draft_omit(struct draft *child, const char *key, const char *text);
/* For a service that its supervisor would not start either. */
void draft_leave_out(struct draft *child, const char *key);
/* For a step that its supervisor runs at each boot. */
void draft_note_once(struct draft *child, const char *key);
/* For a service that is a job only because its supervisor does not restart it. */
void draft_note_taken_for_job(struct draft *child, const char *key);
void draft_note_inherited(struct draft *child);
/* For a source that implies no user. Does nothing if `user` has been set. */
void draft_note_default_user(struct draft *child);
/* Writes out `user: root` unless the child has a user, because brood's default is unprivileged. */
void draft_default_to_root(struct draft *child, const char *why);
/* Returns whether to keep a default of the source that differs from brood's (--defaults). If not,
 * adds `difference` as a note. */
bool draft_keeps_default(struct draft *child, const char *key, const char *difference);

/* How to report settings that are not imported. A table ends with LOSS_RULE_UNKNOWN, so that any
 * setting that a reader does not understand fails --strict. */
struct loss_rule {
    const char *keys; /* for text_among */
    enum loss_kind kind;
    const char *text;
};
#define LOSS_UNKNOWN "unknown or unsupported setting; check whether the program needs it"
#define LOSS_RULE_UNKNOWN {"*", LOSS_LOST, LOSS_UNKNOWN}
void draft_lose_by_rule(struct draft *child, const struct loss_rule *rules, const char *key);
/* Whether a row other than the last one has the key. */
bool loss_rules_know(const struct loss_rule *rules, const char *key);

/* ----------------------------------------------------------------- words.c */

/* All styles group words by ' and ". They differ in their handling of backslashes, and in where the
 * input ends. */
enum quoting {
    QUOTING_SHLEX,        /* Python's shlex.split */
    QUOTING_HONCHO,       /* the same, up to a # */
    QUOTING_COMPOSE,      /* up to one of & ; | < > */
    QUOTING_UNIT,         /* C escapes; an unknown one is an error */
    QUOTING_UNIT_COMMAND, /* C escapes; an unknown one stays */
};
/* Returns the next word and advances `*text` past it, or returns NULL if there is none. After an
 * error, such as an unterminated quote, `*text` is NULL too. */
const char *words_next(struct import *import, const char **text, enum quoting quoting);
/* All words up to the end or an error; `*text` as above. */
cJSON *words_split(struct import *import, const char **text, enum quoting quoting);
const char *words_quote_for_shell(struct import *import, const char *word);
cJSON *words_of_script(struct import *import, const char *shell, const char *script);

#endif
