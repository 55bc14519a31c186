/* releases.h — which deployments `brood rollback --owner` and `--supervisor` mean. Pure.
 *
 * A directory with several supervisors creates one deployment for each. They form one release if
 * they have the same git_sha; nothing else is guessed.
 *
 * `deployments` is an array as the API lists them, newest first. A result is a vector of ids for
 * g_strfreev that is not empty; or NULL, and `fault` says why. */
#ifndef BROOD_CLI_RELEASES_H
#define BROOD_CLI_RELEASES_H

#include "lib/model/fault.h"
#include <cjson/cJSON.h>

/* The deployments of the latest release. Scaling, restarts, changes of secrets and deployments that
 * only ran jobs are not releases. */
char **releases_to_undo(const cJSON *deployments, struct fault *fault);

/* The deployments to restore so that every supervisor returns to the release that `id` is part of.
 */
char **releases_to_restore(const cJSON *deployments, const char *id, struct fault *fault);

#endif
