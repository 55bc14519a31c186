/* spec_helpers.h — what the files that validate a spec share. A check returns false with a fault
 * that names the place `at`, or its member `key`. Pure. */
#ifndef BROOD_MODEL_SPEC_SPEC_HELPERS_H
#define BROOD_MODEL_SPEC_SPEC_HELPERS_H

#include "lib/model/json/json_path.h"
#include "lib/model/schema/spec.pb-c.h"

bool has_control_character(const char *text);
bool check_signal(const char *name, const struct json_path *at, struct fault *fault);
bool check_arguments(char *const *command, size_t count, const struct json_path *at,
                     struct fault *fault);

/* spec_runner.c */
bool check_daemon(const Brood__ChildSpec *spec, const struct json_path *at, struct fault *fault);
/* spec_schedule.c */
bool check_schedule(const Brood__ChildSpec *spec, const struct json_path *at, struct fault *fault);

#endif
