/* spec_diff.h — how two specs differ, and what the change means for a running child. Pure; any
 * thread. */
#ifndef BROOD_MODEL_SPEC_SPEC_DIFF_H
#define BROOD_MODEL_SPEC_SPEC_DIFF_H

#include "lib/model/schema/spec.pb-c.h"
#include <cjson/cJSON.h>

/* The names of the top-level fields in which two canonical specs differ, in the schema's order: a
 * NULL-terminated vector for g_strfreev. */
char **spec_changes(const Brood__ChildSpec *a, const Brood__ChildSpec *b);
/* The same names one by one, as static strings; NULL: no more. `*position` is 0 at first. */
const char *spec_next_change(const Brood__ChildSpec *a, const Brood__ChildSpec *b,
                             unsigned *position);

/* Whether a running process must be replaced when its canonical spec changes from `a` to `b`: a
 * field that spec.proto marks as RESTART or the watchdog's time differs, or it now needs a notify
 * socket, or a program that its sandbox lacks. */
bool spec_needs_restart(const Brood__ChildSpec *a, const Brood__ChildSpec *b);

/* Whether the change affects how the child is started, checked, placed or stopped. If not, its
 * history of failures still applies. */
bool spec_changes_life(const Brood__ChildSpec *a, const Brood__ChildSpec *b);

/* Whether the specs differ in `health`. */
bool spec_changes_health(const Brood__ChildSpec *a, const Brood__ChildSpec *b);

/* Whether a process that keeps running is reloaded when its spec changes from `a` to `b`. */
bool spec_needs_reload(const Brood__ChildSpec *a, const Brood__ChildSpec *b);

/* [{"field": "/env/MODE", "from": "test", "to": "prod"}, …] for cJSON_Delete. Objects are compared
 * member by member, also in arrays of the same length, and other arrays as a whole; what is absent
 * is null. Text with several lines has a change of its own, with "lines" from line_diff. It
 * compares the specs' JSON, so it holds nothing that a GET would not show. */
cJSON *spec_diff(const Brood__ChildSpec *from, const Brood__ChildSpec *to);
/* The same for any two JSON objects. */
cJSON *json_diff(const cJSON *from, const cJSON *to);

#endif
