#include "lib/model/spec/parameters.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"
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

const char *parameter_value(const Brood__KeyParameter *declared, struct parameters given)
{
    for (size_t i = 0; i < given.count; i++)
        if (g_strcmp0(given.entries[i]->key, declared->name) == 0) return given.entries[i]->value;
    return declared->default_;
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

/* ---------------------------------------------------------------- values */

static bool refuse(const char *name, const char *problem, struct fault *fault)
{
    struct json_path at = json_path_start("/parameters");
    return json_path_refuse_key(&at, name, fault, "the parameter '%.64s' %s", name, problem);
}

static bool refuse_undeclared(const char *name, struct fault *fault)
{
    return refuse(name, "is not declared in the service's on_demand.parameters", fault);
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

bool parameters_check_new(const Brood__ChildSpec *spec, struct parameters given,
                          struct fault *fault)
{
    for (size_t i = 0; i < given.count; i++) {
        const Brood__StringEntry *entry = given.entries[i];
        const Brood__KeyParameter *declared = find_declared(spec_on_demand(spec), entry->key);
        if (declared == NULL) return refuse_undeclared(entry->key, fault);
        if (parameter_value(declared, given) != entry->value)
            return refuse(entry->key, "is given twice", fault);
        if (!check_value(declared, entry->value, fault)) return false;
    }
    const char *missing = parameters_find_missing(spec, given);
    if (missing != NULL) return refuse(missing, "is required for a new key", fault);
    return true;
}

bool parameters_check_same(const Brood__ChildSpec *spec, struct parameters stored,
                           struct parameters given, struct fault *fault)
{
    for (size_t i = 0; i < given.count; i++) {
        const Brood__StringEntry *entry = given.entries[i];
        const Brood__KeyParameter *declared = find_declared(spec_on_demand(spec), entry->key);
        if (declared == NULL) return refuse_undeclared(entry->key, fault);
        if (g_strcmp0(parameter_value(declared, stored), entry->value) == 0) continue;
        g_autofree char *field = g_strconcat("/parameters/", entry->key, NULL);
        return fault_set(fault, FAULT_CONFLICT, field,
                         "the key already exists with another value of the parameter '%s'; delete "
                         "the key first, or use another key",
                         entry->key);
    }
    return true;
}
