/* podman_run.h — compares the options of `podman run` with the spec that runs it. Pure. */
#ifndef BROOD_MODEL_SPEC_PODMAN_RUN_H
#define BROOD_MODEL_SPEC_PODMAN_RUN_H

#include "lib/model/schema/spec.pb-c.h"
#include <glib.h>

/* Appends a warning, for g_free, for each part of the spec that would not reach the container, and
 * for what the container would leave behind. `arguments` are the words after `run`. */
void podman_run_warn(const Brood__ChildSpec *spec, char *const *arguments, size_t count,
                     GPtrArray *warnings);

#endif
