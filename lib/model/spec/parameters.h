/* parameters.h — the values that each key of an on-demand service can set. Pure; any thread.
 *
 * A key stores only the given values, so a release can change the defaults. Each check returns
 * false with a fault that names the parameter. */
#ifndef BROOD_MODEL_SPEC_PARAMETERS_H
#define BROOD_MODEL_SPEC_PARAMETERS_H

#include "lib/model/json/json_path.h"
#include "lib/model/schema/spec.pb-c.h"

/* Values by name. They are borrowed from the field `parameters` of a message. */
struct parameters {
    Brood__StringEntry *const *entries;
    size_t count;
};
#define PARAMETERS_OF(message) ((struct parameters){(message)->parameters, (message)->n_parameters})
#define PARAMETERS_NONE ((struct parameters){NULL, 0})

/* Replaces the field `parameters`, which the message owns, with a copy of another's. */
#define PARAMETERS_SET(message, values)                                                            \
    parameters_set(&(message)->parameters, &(message)->n_parameters, (values))
void parameters_set(Brood__StringEntry ***entries, size_t *count, struct parameters values);

/* Returns the spec's `on_demand`, or its defaults. Borrowed. */
const Brood__OnDemand *spec_on_demand(const Brood__ChildSpec *spec);
/* Returns the name of the parameter's environment variable, for g_free. */
char *parameter_variable(const Brood__KeyParameter *declared);
/* Returns the given value, or else the default, or else NULL. Borrowed. */
const char *parameter_value(const Brood__KeyParameter *declared, struct parameters given);
/* Returns the name of a required parameter that is not given, or NULL. Borrowed. */
const char *parameters_find_missing(const Brood__ChildSpec *spec, struct parameters given);

/* Checks the declarations. `at` is the path of `on_demand`. */
bool parameters_check_declared(const Brood__OnDemand *on_demand, const struct json_path *at,
                               struct fault *fault);
/* Checks that a key may be created with these values. Fails with FAULT_INVALID. */
bool parameters_check_new(const Brood__ChildSpec *spec, struct parameters given,
                          struct fault *fault);
/* The same for the new values of a key that exists, which need not be complete. */
bool parameters_check_given(const Brood__ChildSpec *spec, struct parameters given,
                            struct fault *fault);

/* Whether a `given` value differs from that of a key with the `stored` ones. */
bool parameters_differ(const Brood__ChildSpec *spec, struct parameters stored,
                       struct parameters given);
/* Replaces the values in the field `parameters`, which the message owns, with copies of the given
 * ones. Keeps the others, if the spec declares them. The result is sorted by name. */
#define PARAMETERS_MERGE(message, spec, given)                                                     \
    parameters_merge(&(message)->parameters, &(message)->n_parameters, (spec), (given))
void parameters_merge(Brood__StringEntry ***entries, size_t *count, const Brood__ChildSpec *spec,
                      struct parameters given);

/* Returns the parameter that the artifact's `blob` refers to, or NULL. Borrowed. */
const Brood__KeyParameter *parameter_of_artifact(const Brood__ChildSpec *spec,
                                                 const Brood__Artifact *artifact);
/* Whether an artifact's `blob` refers to the parameter of this name. */
bool parameter_names_blob(const Brood__ChildSpec *spec, const char *name);
/* Returns the checksum of the artifact's blob for a key with these values, borrowed. Returns NULL
 * if the artifact has another source, or if its parameter does not hold a checksum. */
const char *parameters_blob(const Brood__ChildSpec *spec, const Brood__Artifact *artifact,
                            struct parameters given);
/* Writes those checksums into the artifacts of `spec`, which must not be in an arena. A reference
 * without a checksum remains, and cannot be fetched. */
void parameters_bind_artifacts(Brood__ChildSpec *spec, struct parameters given);

#endif
