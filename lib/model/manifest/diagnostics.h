/* diagnostics.h — collects all errors of a manifest or spec, each with its line. Pure; any thread.
 *
 * A value that has been reported is marked as cJSON_Invalid in its tree, so that the later stages
 * of reading do not report it again. A tree with mistakes is therefore only good for finding more.
 */
#ifndef BROOD_MODEL_MANIFEST_DIAGNOSTICS_H
#define BROOD_MODEL_MANIFEST_DIAGNOSTICS_H

#include "lib/model/fault.h"
#include "lib/model/json/json_tree.h"
#include "lib/model/limits.h"

/* Further mistakes are not recorded. */
#define DIAGNOSTICS_MAX 50

struct diagnostic {
    struct fault fault;
    int line;                        /* see json_line; 0 if it is unknown */
    char child[LIMIT_NAME_SIZE + 1]; /* the name of the entry that contains it, or "" */
};

/* Returns an empty array of struct mistake for g_array_unref. It is kept in the order of lines. */
GArray *diagnostics_new(void);

/* Records `fault`, whose field points into `tree`. A missing field gets the line of the object that
 * lacks it. `tree` may be NULL. */
void diagnostics_add(GArray *diagnostics, const cJSON *tree, const struct fault *fault);

/* Validates `tree`, and describes its first error in `fault`. */
typedef bool diagnostics_check(const cJSON *tree, void *data, struct fault *fault);

/* Finds all errors with a function that finds one: records the error, removes its value from
 * `tree`, and calls `check` again, until it succeeds or a bound on the work is reached. Errors that
 * a removal may have caused are not recorded. Returns whether `diagnostics` is empty. `check` may
 * have succeeded on the reduced tree even if it is not, and the caller then discards what it built.
 */
bool diagnostics_find(GArray *diagnostics, cJSON *tree, diagnostics_check *check, void *data);
/* The same with a bound of seconds instead of milliseconds, for a program that serves nobody else.
 */
bool diagnostics_find_thoroughly(GArray *diagnostics, cJSON *tree, diagnostics_check *check,
                                 void *data);

/* Returns an item of a problem document's "errors", for cJSON_Delete. */
cJSON *diagnostic_to_json(const struct diagnostic *diagnostic);

#endif
