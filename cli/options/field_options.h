/* field_options.h — options that set a field of a JSON document, such as a spec or a manifest.
 *
 *     {"memory", 0, OPTION_FIELD(&spec, field_size, "limits.memory_bytes", "SIZE"), "Memory limit"}
 *
 * The document is a `cJSON *` that stays NULL until the first such option is given. Fields are not
 * validated here: the schema does that. */
#ifndef BROOD_CLI_OPTIONS_FIELD_OPTIONS_H
#define BROOD_CLI_OPTIONS_FIELD_OPTIONS_H

#include "cli/options/options.h"
#include "lib/model/json/json_tree.h"

#define OPTION_FIELD(document, parser, path, word)                                                 \
    {.parse = (parser),                                                                            \
     .target = OPTION_TARGET(cJSON *, document),                                                   \
     .argument = (word),                                                                           \
     .field = (path)}

option_parser field_flag;     /* true; for an option without an argument */
option_parser field_text;     /* a string */
option_parser field_texts;    /* repeatable: an array of strings */
option_parser field_pairs;    /* repeatable: KEY=VALUE, an object of strings */
option_parser field_number;   /* from 0 to UINT32_MAX */
option_parser field_duration; /* in milliseconds */
option_parser field_size;     /* in bytes */

/* For other parsers. Sets the option's field, and takes ownership of `value`. Returns true. */
bool field_set(const struct cli_option *option, cJSON *value);
/* The same, but appends `value` to the array in the field. */
bool field_append(const struct cli_option *option, cJSON *value);
/* The object in the option's field, created if necessary. Borrowed. */
cJSON *field_object(const struct cli_option *option);

#endif
