/* yaml.h — YAML ↔ JSON. Pure.
 * Plain scalars are read as YAML 1.2's core schema does: null, true, false, numbers; "yes", "on"
 * and 012 stay what they look like. Quoted ones are strings. Anchors and aliases are followed
 * within limits, and so are merge keys. Tags other than the core ones are refused. */
#ifndef BROOD_MODEL_JSON_YAML_H
#define BROOD_MODEL_JSON_YAML_H

#include <cjson/cJSON.h>
#include <glib.h>
#include <stddef.h>

/* The documents of a stream, as a JSON array (empty documents are left out). NULL with an error
 * that names the line. Unless `first_line` is 0, calls json_set_source for every value, with lines
 * that count from it. A member has the line of its key. */
cJSON *yaml_parse_source(const char *text, size_t size, int first_line, GError **error);

/* Like yaml_parse_source, for the files of other programs, which may give unquoted scalars a
 * meaning of their own: `plain` returns a new value for each. It may be NULL. */
typedef cJSON *yaml_plain_function(const char *text, void *data);
cJSON *yaml_parse_foreign(const char *text, yaml_plain_function *plain, void *data, GError **error);

/* One document, beginning with "---", that yaml_parse reads back unchanged. Newly allocated. */
char *yaml_write(const cJSON *value);

/* The same with comments at the ends of lines. `comments` maps members of objects within `value` to
 * texts, which must consist of printable characters. */
char *yaml_write_commented(const cJSON *value, GHashTable *comments);

/* Whether a character can neither end a line of YAML nor control a terminal. */
bool yaml_is_printable(gunichar c);

#endif
