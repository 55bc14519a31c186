/* unit.h — a systemd service unit with its drop-ins, read as systemd reads it: a line that it
 * ignores is ignored here too, with a note. libsystemd does not export its parser. */
#ifndef BROOD_IMPORT_UNIT_H
#define BROOD_IMPORT_UNIT_H

#include "cli/import/reader.h"

struct unit_line {
    const char *section, *key, *value;
    const char *place; /* "override.conf:3" */
    bool used;         /* the line has been read; unread lines are reported as losses */
    struct unit_line *next;
};

struct unit {
    struct import *import;
    struct draft *child;
    const char *name, *prefix, *instance; /* "a@b.service", "a", "b"; without an @, NULL */
    const char *type, *path; /* "service", or that of a trigger, such as "timer"; its file */
    const char *root;        /* of the tree that it is installed in; usually "" */
    struct unit_line *first, *last;
};

/* ------------------------------------------------------------- unit_file.c */

/* Returns `path`, or the path of the template a@.service if `path` names an a@b.service that does
 * not exist. */
const char *unit_file_or_template(struct import *import, const char *path);
/* The path of a unit in the first of `directories` that has it, or else its template; or NULL. */
const char *unit_find(struct import *import, const cJSON *directories, const char *name);
/* The path of a unit in the directory where systemd would find it or its template; or NULL. */
const char *unit_find_installed(struct import *import, const char *name);

/* The directories in which systemd looks for units related to one in `directory`, highest priority
 * first. That is the whole search path below the same root, or only `directory` if it is not in the
 * search path. */
cJSON *unit_directories(struct import *import, const char *directory);

struct unit *unit_new(struct import *import, const char *name);
/* For the timer, path or socket unit at `path`. Its losses are those of `child`. */
struct unit *unit_new_trigger(struct draft *child, const char *path);
void unit_parse(struct unit *unit, const char *path, const char *text);
void unit_parse_drop_ins(struct unit *unit);
void unit_add(struct unit *unit, struct unit_line line);

/* Replaces %i and similar. NULL: one is unknown, and `line` has been noted as ignored. */
const char *unit_expand(struct unit *unit, const struct unit_line *line, const char *text);

/* ---------------------------------------------------------- unit_enabled.c */

/* The names of the units that are started at boot, or by a timer, socket or path that is. NULL if
 * the units in `directory` are not installed, so that this is unknown. */
cJSON *unit_find_enabled(struct import *import, const char *directory);

/* ----------------------------------------------------------- unit_values.c */

/* `keys` are for text_among, and count as one setting. */
const struct unit_line *unit_next(struct unit *unit, const struct unit_line *after,
                                  const char *keys);
/* Returns the first line of a list after its last reset by an empty value. Continue with
 * unit_next. */
const struct unit_line *unit_list(struct unit *unit, const char *keys);
void unit_ignore(struct unit *unit, const struct unit_line *line);

/* A setting's last valid value. */
struct unit_value {
    const char *text; /* NULL: it is not set */
    double number;
    const char *why; /* "Key=value", or that it is the default */
};
/* Returns NAN for an invalid value, and UNIT_RESET for a value that restores the default. */
typedef double unit_parser(const char *text);
#define UNIT_RESET (-INFINITY)
#define UNIT_SHARE (-1) /* a percentage of the machine */
unit_parser unit_boolean, unit_integer, unit_mode, unit_ms, unit_microseconds, unit_bytes,
    unit_memory, unit_tasks, unit_cpu_millis, unit_exit_code;

struct unit_value unit_number(struct unit *unit, const char *keys, unit_parser *parse,
                              double otherwise);
struct unit_value unit_choice(struct unit *unit, const char *key, const char *choices);
/* These replace specifiers. */
struct unit_value unit_text(struct unit *unit, const char *key);
cJSON *unit_words(struct unit *unit, const char *keys);
bool unit_flag(struct unit *unit, const char *key);

/* --------------------------------------------------------- unit_commands.c */

#define UNIT_COMMAND_KEYS                                                                          \
    "ExecStart ExecCondition ExecStartPre ExecStartPost ExecStop ExecStopPost ExecReload"
/* Of ExecStart= or a similar key: a list of {"prefixes": "-+", "command": […], "argv0": with @}. */
cJSON *unit_commands(struct unit *unit, const char *key);
/* Sets command, hooks and reload. Times are in milliseconds. */
void unit_convert_commands(struct unit *unit, const cJSON *env, double start_ms, double stop_ms);

/* --------------------------------------------------------- unit_triggers.c */

#define UNIT_NO_SOCKET                                                                             \
    "socket activation is not supported; configure the program to open its own socket"
/* The name of the unit that the timer, path or socket unit at `path` starts; "" if it is masked. */
const char *unit_started_by(struct import *import, const char *path);
/* Gives the child the schedule of the timers that start it, and reports its other triggers. Call
 * it after the restart policy has been set. */
void unit_convert_triggers(struct unit *service);

/* --------------------------------------------------------------- systemd.c */

#define UNIT_TIMEOUT_MS 90000
#define UNIT_LONGEST_MS 86400000 /* brood's maximum timeout for a start or a hook */
/* Fills the unit's child. */
void unit_convert(struct unit *unit);

#endif
