/* manifest_set.h — the manifests of one `brood apply` or `brood diff`: their common options, and
 * the way from files to the servers' responses. Errors are explained on stderr, with their file. */
#ifndef BROOD_CLI_MANIFEST_MANIFEST_SET_H
#define BROOD_CLI_MANIFEST_MANIFEST_SET_H

#include "cli/api.h"
#include "cli/options/options.h"

extern const struct cli_option manifest_set_options[];
/* Was -f given? */
bool manifest_set_is_given(void);

struct manifest_set {
    cJSON *manifests;  /* as POST /v1/apply takes them */
    GHashTable *files; /* see manifests_read */
    /* It may be only a part of an owner's files: no directory was given, and no --prune. */
    bool may_be_partial;
};
void manifest_set_clear(struct manifest_set *set);
#define manifest_set_autoclear __attribute__((cleanup(manifest_set_clear)))

/* Reads the files, fills in variables, adds what the options say, and validates the result as a
 * server would. Needs no cluster. Returns the exit code; the caller clears `set` in any case.
 * `offline`: it will not be posted, so the sources of secrets are not read. */
int manifest_set_read(struct manifest_set *set, bool offline);

/* Must a dry run succeed before the first manifest is applied? */
bool manifest_set_needs_trial(const struct manifest_set *set);

enum manifest_post {
    POST_PLAN,
    POST_TRIAL, /* a dry run that waits, as an apply does, for a supervisor being removed */
    POST_APPLY,
};
/* Posts the manifests in turn, up to the first that is refused. Returns the exit code.
 * `plan_ids`  NULL, or the "plan_id" of an earlier report: refused if that plan no longer holds
 * `*report`   for cJSON_Delete, the responses so far as one: "changed", "plan_id", "plan" and
 *             "left_over" of all, "deployment" of the first, and the rest of each in "manifests" */
int manifest_set_post(const struct manifest_set *set, struct api *api, enum manifest_post how,
                      const char *plan_ids, cJSON **report);

#endif
