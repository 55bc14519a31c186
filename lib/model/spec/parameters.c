#include "lib/model/spec/parameters.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "lib/model/spec/artifact.h"
#include "lib/model/spec/pattern.h"
#include "lib/model/spec/spec_helpers.h"
#include <string.h>

#define NAME_BYTES_MAX 32

void parameters_set(Brood__StringEntry ***entries, size_t *count, struct parameters values)
{
    for (size_t i = 0; i < *count; i++)
        message_free((*entries)[i]);
    g_free(*entries);
    *entries = g_new(Brood__StringEntry *, values.count);
    *count = values.count;
    for (size_t i = 0; i < values.count; i++)
        (*entries)[i] = message_copy(&values.entries[i]->base);
}

const Brood__OnDemand *spec_on_demand(const Brood__ChildSpec *spec)
{
    static const Brood__OnDemand defaults = BROOD__ON_DEMAND__INIT;
    return spec->on_demand != NULL ? spec->on_demand : &defaults;
}

char *parameter_variable(const Brood__KeyParameter *declared)
{
    g_autofree char *name = g_strconcat("BROOD_PARAM_", declared->name, NULL);
    return g_ascii_strup(name, -1);
}

static const Brood__StringEntry *find_entry(struct parameters values, const char *name)
{
    for (size_t i = 0; i < values.count; i++)
        if (g_strcmp0(values.entries[i]->key, name) == 0) return values.entries[i];
    return NULL;
}

const char *parameter_value(const Brood__KeyParameter *declared, struct parameters given)
{
    const Brood__StringEntry *entry = find_entry(given, declared->name);
    return entry != NULL ? entry->value : declared->default_;
}

const char *parameters_find_missing(const Brood__ChildSpec *spec, struct parameters given)
{
    EACH_REPEATED (const Brood__KeyParameter, declared, spec_on_demand(spec), parameters)
        if (parameter_value(declared, given) == NULL) return declared->name;
    return NULL;
}

/* ---------------------------------------------------------------- declarations */

static const Brood__KeyParameter *find_declared(const Brood__OnDemand *on_demand, const char *name)
{
    EACH_REPEATED (const Brood__KeyParameter, declared, on_demand, parameters)
        if (g_strcmp0(declared->name, name) == 0) return declared;
    return NULL;
}

static bool is_valid_name(const char *name)
{
    if (name == NULL) return false;
    size_t size = strspn(name, G_CSET_a_2_z G_CSET_DIGITS "_");
    return size > 0 && size <= NAME_BYTES_MAX && name[size] == '\0';
}

bool parameters_check_declared(const Brood__OnDemand *on_demand, const struct json_path *at,
                               struct fault *fault)
{
    struct json_path list = json_path_key(at, "parameters");
    for (size_t i = 0; i < on_demand->n_parameters; i++) {
        const Brood__KeyParameter *declared = on_demand->parameters[i];
        struct json_path item = json_path_index(&list, i);
        if (!is_valid_name(declared->name))
            return json_path_refuse_key(
                &item, "name", fault,
                "a parameter requires a name of 1 to %d characters from a-z, 0-9 and '_'",
                NAME_BYTES_MAX);
        if (find_declared(on_demand, declared->name) != declared)
            return json_path_refuse_key(&item, "name", fault,
                                        "the parameter '%s' is declared twice", declared->name);
        const char *error = pattern_check(declared->pattern);
        if (error != NULL)
            return json_path_refuse_key(&item, "pattern", fault,
                                        "'pattern' is not a supported regular expression: %s",
                                        error);
    }
    return true;
}

/* ---------------------------------------------------------------- artifacts */

const Brood__KeyParameter *parameter_of_artifact(const Brood__ChildSpec *spec,
                                                 const Brood__Artifact *artifact)
{
    if (artifact->blob == NULL || artifact->blob[0] != '$') return NULL;
    EACH_REPEATED (const Brood__KeyParameter, declared, spec_on_demand(spec), parameters) {
        g_autofree char *variable = parameter_variable(declared);
        g_autofree char *reference = g_strconcat("${", variable, "}", NULL);
        if (strcmp(reference, artifact->blob) == 0) return declared;
    }
    return NULL;
}

bool parameter_names_blob(const Brood__ChildSpec *spec, const char *name)
{
    EACH_REPEATED (const Brood__Artifact, artifact, spec, artifacts) {
        const Brood__KeyParameter *declared = parameter_of_artifact(spec, artifact);
        if (declared != NULL && g_strcmp0(declared->name, name) == 0) return true;
    }
    return false;
}

const char *parameters_blob(const Brood__ChildSpec *spec, const Brood__Artifact *artifact,
                            struct parameters given)
{
    const Brood__KeyParameter *declared = parameter_of_artifact(spec, artifact);
    if (declared == NULL) return artifact->blob;
    const char *value = parameter_value(declared, given);
    return value != NULL && sha256_is_valid(value) ? value : NULL;
}

void parameters_bind_artifacts(Brood__ChildSpec *spec, struct parameters given)
{
    EACH_REPEATED (Brood__Artifact, artifact, spec, artifacts) {
        const char *sum = parameters_blob(spec, artifact, given);
        if (sum == NULL || sum == artifact->blob) continue;
        string_set(&artifact->blob, sum);
    }
}

/* ---------------------------------------------------------------- values */

static bool refuse(const char *name, const char *problem, struct fault *fault)
{
    struct json_path at = json_path_start("/parameters");
    return json_path_refuse_key(&at, name, fault, "the parameter '%.64s' %s", name, problem);
}

static bool check_value(const Brood__KeyParameter *declared, const char *value, struct fault *fault)
{
    if (strlen(value) > LIMIT_PARAMETER_BYTES)
        return refuse(declared->name, "exceeds " G_STRINGIFY(LIMIT_PARAMETER_BYTES) " bytes",
                      fault);
    if (!g_utf8_validate(value, -1, NULL) || has_control_character(value))
        return refuse(declared->name, "must be UTF-8 without control characters", fault);
    /* A pattern that is meant for names of branches or versions easily allows this by mistake. */
    g_autofree char *as_path = g_strconcat("/", value, "/", NULL);
    if (strstr(as_path, "/../") != NULL)
        return refuse(declared->name, "must not contain the path segment '..'", fault);
    if (pattern_matches(declared->pattern, value)) return true;
    g_autofree char *problem =
        g_strdup_printf("does not match its pattern '%s'", declared->pattern);
    return refuse(declared->name, problem, fault);
}

bool parameters_check_given(const Brood__ChildSpec *spec, struct parameters given,
                            struct fault *fault)
{
    for (size_t i = 0; i < given.count; i++) {
        const Brood__StringEntry *entry = given.entries[i];
        const Brood__KeyParameter *declared = find_declared(spec_on_demand(spec), entry->key);
        if (declared == NULL)
            return refuse(entry->key, "is not declared in the service's on_demand.parameters",
                          fault);
        if (parameter_value(declared, given) != entry->value)
            return refuse(entry->key, "is given twice", fault);
        if (parameter_names_blob(spec, entry->key) && !sha256_is_valid(entry->value))
            return refuse(entry->key,
                          "names an artifact, so it must be a SHA-256 checksum of 64 lower-case "
                          "hexadecimal digits",
                          fault);
        if (!check_value(declared, entry->value, fault)) return false;
    }
    return true;
}

bool parameters_check_new(const Brood__ChildSpec *spec, struct parameters given,
                          struct fault *fault)
{
    if (!parameters_check_given(spec, given, fault)) return false;
    const char *missing = parameters_find_missing(spec, given);
    if (missing != NULL) return refuse(missing, "is required for a new key", fault);
    return true;
}

/* ---------------------------------------------------------------- changes */

bool parameters_differ(const Brood__ChildSpec *spec, struct parameters stored,
                       struct parameters given)
{
    for (size_t i = 0; i < given.count; i++) {
        const Brood__StringEntry *entry = given.entries[i];
        const Brood__KeyParameter *declared = find_declared(spec_on_demand(spec), entry->key);
        if (declared == NULL || g_strcmp0(parameter_value(declared, stored), entry->value) != 0)
            return true;
    }
    return false;
}

void parameters_merge(Brood__StringEntry ***entries, size_t *count, const Brood__ChildSpec *spec,
                      struct parameters given)
{
    struct parameters stored = {*entries, *count};
    const Brood__OnDemand *on_demand = spec_on_demand(spec);
    g_autoptr(GPtrArray) merged = g_ptr_array_new_with_free_func(message_free);
    EACH_REPEATED (const Brood__KeyParameter, declared, on_demand, parameters) {
        const Brood__StringEntry *entry = find_entry(given, declared->name);
        if (entry == NULL) entry = find_entry(stored, declared->name);
        if (entry != NULL) g_ptr_array_add(merged, message_copy(&entry->base));
    }
    message_sort_entries(merged->pdata, merged->len);
    parameters_set(entries, count, (struct parameters){(void *)merged->pdata, merged->len});
}
