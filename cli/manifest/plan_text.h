/* plan_text.h — a plan with old and new values, for a terminal or a pull request. Pure.
 * The caller frees the results with g_free. */
#ifndef BROOD_CLI_MANIFEST_PLAN_TEXT_H
#define BROOD_CLI_MANIFEST_PLAN_TEXT_H

#include "lib/model/schema/api.pb-c.h"
#include <cjson/cJSON.h>

enum plan_style { PLAN_PLAIN, PLAN_COLOURED, PLAN_MARKDOWN };

/* Neighbours with the same changes are shown together. `settings_diffs` is NULL, or an object
 * with a result of json_diff under the name of each application. */
char *plan_text(const Brood__ApplyResponse *report, const cJSON *settings_diffs,
                enum plan_style style);
/* Only the steps, in the plain style and without a summary. */
char *plan_steps_text(Brood__PlanStep *const *steps, size_t count);

/* The replicas of a service's step: "3", or "2 -> 3" if their number changes. "" for a child. */
char *plan_replicas_text(const Brood__PlanStep *step);
/* The keys that the step affects, and what becomes of its data; or NULL. For g_free. */
char *plan_data_text(const Brood__PlanStep *step);
/* Says how the spec of a step uses root, such as "runs as root". NULL if it does not. */
char *plan_root_text(const Brood__PlanStep *step);
/* How many steps have this action. */
unsigned plan_count(const Brood__ApplyResponse *report, const char *action);
/* A line on the services and children that keep running although the manifests leave them out, or
 * "". */
char *plan_left_over(const Brood__ApplyResponse *report);

/* A line "warning: NAME: …" for each of the `warnings` of a step or of a placement; and the same
 * for all steps of a plan. For g_free. */
char *plan_step_warnings(const char *name, char *const *warnings, size_t count);
char *plan_warnings(Brood__PlanStep *const *steps, size_t count);

#endif
