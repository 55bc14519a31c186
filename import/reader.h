/* reader.h — what the readers of the formats share. Everything returned here lives until
 * import_end. Lists and maps are cJSON arrays and objects; NULL reads as an empty one. */
#ifndef BROOD_IMPORT_READER_H
#define BROOD_IMPORT_READER_H

#include "import/import.h"
#include "model/json/json_tree.h"
#include "model/limits.h"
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

/* Sets `import->error`, unless it is set. Readers go on with harmless values, but end their loops.
 */
void import_fail(struct import *import, const char *format, ...) G_GNUC_PRINTF(2, 3);
/* Counts work. Variables, instances and includes multiply an input; too much fails the import. */
void import_charge(struct import *import, size_t bytes);
/* Fails the import, and is false, if a list or map is too long: maps are searched linearly. */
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
/* Is it one of `words`, which blanks separate? A word that ends in * is a prefix. NULL is none. */
bool text_among(const char *text, const char *words);
/* NAN unless all of it is a whole number. */
double text_integer(const char *text, unsigned base);
/* Units and their worth. The last row has no names, and the worth of a bare number. */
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

/* `path` as seen from `directory`: absolute, without "." and "..". */
const char *path_from(struct import *import, const char *directory, const char *path);
const char *path_directory(struct import *import, const char *path);
const char *path_name(const char *path);
bool file_exists(struct import *import, const char *directory, const char *path);
cJSON *file_find(struct import *import, const char *directory, const char *pattern);
/* A text file, in UTF-8 with \n. If it is not one, the import fails and the text is empty. */
const char *file_text(struct import *import, const char *path);
/* The same, but NULL if the file does not exist. */
const char *file_optional(struct import *import, const char *directory, const char *path);
/* From /etc/passwd in the tree at `root`; `user` is a name or a number. NULL: it is not there. */
const char *user_home(struct import *import, const char *root, const char *user);
/* The importer's environment with the values of --env: what the other supervisor would inherit. */
cJSON *import_environment(struct import *import);

/* ----------------------------------------------------------------- draft.c */

struct import_loss {
    enum loss_kind kind;
    const struct draft *child;
    const char *key, *text;
    bool leaves_out; /* it is why the child is not in the manifest */
};

/* The nearest name that brood allows. */
const char *import_name(struct import *import, const char *name);
struct draft *draft_new(struct import *import, const char *name);
/* Sets a field, such as "limits.pids", to a copy of the value. NULL, NAN, INFINITY and an empty
 * list or map set nothing. */
void draft_set(struct draft *child, const char *field, const cJSON *value, const char *why);
void draft_set_text(struct draft *child, const char *field, const char *text, const char *why);
void draft_set_number(struct draft *child, const char *field, double number, const char *why);
void draft_set_true(struct draft *child, const char *field, const char *why);
void draft_set_stop_signal(struct draft *child, double signal, const char *why);
/* Takes back what has been reported for `key`, because a later conversion has made it untrue. */
void draft_withdraw_loss(struct draft *child, const char *key);
/* The same delay before every restart, whatever the exit and however long the run. */
void draft_set_delay(struct draft *child, double delay_ms, const char *why);
/* Give up after `retries` restarts in a row, each after a run shorter than `early_ms`. NAN for that
 * keeps brood's default. */
void draft_set_retries(struct draft *child, double retries, double early_ms, const char *why);
/* `name` as in "nofile"; INFINITY is no limit. */
void draft_set_rlimit(struct draft *child, const char *name, double soft, double hard,
                      const char *why);
/* From a list of all codes that are a success at the source. */
void draft_set_exit_codes(struct draft *child, const cJSON *codes, const char *key);

/* `key` is the source's word for what is lost. The text says what differs, then what to do. It
 * never holds the value of a variable. */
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
/* Whether to write a default of the source that brood does not share; if not, notes `difference`.
 */
bool draft_keeps_default(struct draft *child, const char *key, const char *difference);

/* What it means that settings are not imported. A table ends with LOSS_RULE_UNKNOWN, so that
 * whatever a reader does not understand fails --strict. */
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

/* All group by ' and ". They differ in what a backslash does, and in where they end. */
enum quoting {
    QUOTING_SHLEX,        /* Python's shlex.split */
    QUOTING_HONCHO,       /* the same, up to a # */
    QUOTING_COMPOSE,      /* up to one of & ; | < > */
    QUOTING_UNIT,         /* C escapes; an unknown one is an error */
    QUOTING_UNIT_COMMAND, /* C escapes; an unknown one stays */
};
/* The next word, and `*text` moves behind it. NULL: there is none; after an error, such as an open
 * quote, `*text` is NULL too. */
const char *words_next(struct import *import, const char **text, enum quoting quoting);
/* All words up to the end or an error; `*text` as above. */
cJSON *words_split(struct import *import, const char **text, enum quoting quoting);
const char *words_quote_for_shell(struct import *import, const char *word);
cJSON *words_of_script(struct import *import, const char *shell, const char *script);

#endif
