/* spec_helpers.h — what the files that validate a spec share. A check returns false with a fault
 * that names the place `at`, or its member `key`. Pure. */
#ifndef BROOD_MODEL_SPEC_SPEC_HELPERS_H
#define BROOD_MODEL_SPEC_SPEC_HELPERS_H

#include "lib/model/json/json_path.h"
#include "lib/model/schema/spec.pb-c.h"

/* A longer time is most likely a mistake in the unit. */
#define DAY_MS (INT64_C(24) * 3600 * 1000)
#define TIME_MAX_MS (30 * DAY_MS)
#define PATH_SIZE 4095
#define USER_SIZE 256

bool has_control_character(const char *text);
bool check_range(int64_t value, int64_t min, int64_t max, const char *key,
                 const struct json_path *at, struct fault *fault);
bool check_time(int64_t value, int64_t min, const char *key, const struct json_path *at,
                struct fault *fault);
bool check_share(double value, double min, double max, const char *key, const struct json_path *at,
                 struct fault *fault);
bool check_count(size_t count, size_t max, const char *what, const char *key,
                 const struct json_path *at, struct fault *fault);
bool check_size(const char *text, size_t max, const char *key, const struct json_path *at,
                struct fault *fault);
bool check_signal(const char *name, const struct json_path *at, struct fault *fault);
bool check_arguments(char *const *command, size_t count, const struct json_path *at,
                     struct fault *fault);

/* spec_runner.c */
bool check_daemon(const Brood__ChildSpec *spec, const struct json_path *at, struct fault *fault);
/* spec_schedule.c */
bool check_schedule(const Brood__ChildSpec *spec, const struct json_path *at, struct fault *fault);

#endif
