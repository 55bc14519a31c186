/* field_rules.h — what lib/model/schema/spec.proto says about each field beyond its type and
 * default: its bounds, and its effects on a child. build-aux/apigen generates the tables from the
 * options that lib/model/schema/options.proto documents. Pure; any thread. */
#ifndef BROOD_MODEL_SPEC_FIELD_RULES_H
#define BROOD_MODEL_SPEC_FIELD_RULES_H

#include "lib/model/json/json_path.h"
#include <protobuf-c/protobuf-c.h>

/* Effects.Change, in ascending order of impact. */
enum field_change { FIELD_CHANGE_DESCRIPTIVE, FIELD_CHANGE_LIVE, FIELD_CHANGE_RESTART };

/* Effects.Privileged. */
enum field_privileged {
    PRIVILEGED_NEVER,
    PRIVILEGED_IF_USED,
    PRIVILEGED_IF_NEGATIVE,
    PRIVILEGED_IF_NEW_PRIVILEGES,
    PRIVILEGED_UNLESS_NOFILE,
};

struct field_rule {
    double min, max;               /* both are 0 unless the values are numbers */
    unsigned max_bytes, max_items; /* 0: no limit */
    const char *item, *items;      /* what errors call the values of a list or map */
    const char *hint;              /* appended to the error for a value; may be NULL */

    enum field_change change;
    enum field_privileged privileged;
    const char *pointer;    /* if privileged: its JSON Pointer, or that of the list it is in */
    unsigned level;         /* the spec level that it needs if it is in use */
    unsigned highest_level; /* of this field and those within it */

    const struct field_rule *fields; /* the table of an object or a list of objects, or NULL */
};

/* Each table is parallel to the `fields` of its message's descriptor. */
extern const struct field_rule child_spec_rules[], application_settings_rules[], release_rules[],
    name_spec_rules[];

/* Checks the bounds of all fields of `message`, recursively. `rules` is the table of its type, and
 * `at` its place in the request. Returns false with FAULT_INVALID and the first offending field. */
bool field_rules_check(const struct field_rule *rules, const ProtobufCMessage *message,
                       const struct json_path *at, struct fault *fault);

/* The values of one field of a message, from which they are borrowed. */
struct field_values {
    const ProtobufCFieldDescriptor *field;
    const void *array;
    size_t count; /* for a singular field: 0 if it is unset and has no default, otherwise 1 */
};
/* `index` is a position in the `fields` of the message's descriptor. */
struct field_values field_values_of(const ProtobufCMessage *message, unsigned index);
/* One value of a field that holds messages, or numbers. `index` is below `count`. */
const ProtobufCMessage *field_message_at(const struct field_values *values, size_t index);
double field_number_at(const struct field_values *values, size_t index);
/* Whether the field is in use, as options.proto defines it. */
bool field_is_used(const struct field_values *values);

#endif
