/* plan_text.h — a plan with old and new values, for a terminal or a pull request. Pure.
 * `report` is that of manifest_set_post, or an object with only a "plan". Results are for g_free.
 */
#ifndef BROOD_CLI_MANIFEST_PLAN_TEXT_H
#define BROOD_CLI_MANIFEST_PLAN_TEXT_H

#include <cjson/cJSON.h>

enum plan_style { PLAN_PLAIN, PLAN_COLOURED, PLAN_MARKDOWN };

/* Neighbours with the same changes are shown together. */
char *plan_text(const cJSON *report, enum plan_style style);

/* The replicas of a service's step: "3", or "2 -> 3" if their number changes. "" for a child. */
char *plan_replicas_text(const cJSON *step);
/* Says how the spec of a step uses root, such as "runs as root". NULL if it does not. */
char *plan_root_text(const cJSON *step);
/* How many steps have this action. */
unsigned plan_count(const cJSON *report, const char *action);
/* A line on the services and children that keep running although the manifests leave them out, or
 * "". */
char *plan_left_over(const cJSON *report);

/* A line "warning: NAME: …" for each of the `warnings` of a step or of a placement; and the same
 * for all steps of a report. For g_free. */
char *plan_step_warnings(const cJSON *step);
char *plan_warnings(const cJSON *report);

#endif
