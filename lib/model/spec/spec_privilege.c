#include "lib/model/spec/spec_privilege.h"
#include "lib/model/json/json_internal.h"
#include "lib/model/spec/field_rules.h"
#include "lib/model/spec/isolation.h"
#include "lib/model/spec/spec.h"
#include <glib.h>

static bool is_privileged(const Brood__ChildSpec *spec, const struct field_rule *rule,
                          const struct field_values *values)
{
    switch (rule->privileged) {
    case PRIVILEGED_NEVER: return false;
    case PRIVILEGED_IF_USED: return field_is_used(values);
    case PRIVILEGED_IF_NEW_PRIVILEGES:
        return field_is_used(values) && !spec_sandbox(spec)->no_new_privileges &&
               !spec_is_isolated(spec);
    case PRIVILEGED_IF_NEGATIVE:
        for (size_t i = 0; i < values->count; i++)
            if (field_number_at(values, i) < 0) return true;
        return false;
    case PRIVILEGED_UNLESS_NOFILE:
        for (size_t i = 0; i < values->count; i++)
            if (strcmp(json_entry_key(field_message_at(values, i)), "nofile") != 0) return true;
        return false;
    }
    g_assert_not_reached();
}

/* `message` is `spec` or a part of it. */
static const char *find_privileged(const Brood__ChildSpec *spec, const struct field_rule *rules,
                                   const ProtobufCMessage *message)
{
    for (unsigned i = 0; i < message->descriptor->n_fields; i++) {
        const struct field_rule *rule = &rules[i];
        struct field_values values = field_values_of(message, i);
        if (is_privileged(spec, rule, &values)) return rule->pointer;
        for (size_t j = 0; rule->fields != NULL && j < values.count; j++) {
            const char *found = find_privileged(spec, rule->fields, field_message_at(&values, j));
            if (found != NULL) return found;
        }
    }
    return NULL;
}

/* `user` is USER or USER:GROUP. Only a node knows about other names for uid 0. */
static bool is_root(const char *user)
{
    size_t size = strcspn(user, ":");
    if (strspn(user, "0") == size) return true;
    return size == strlen("root") && g_str_has_prefix(user, "root");
}

const char *spec_privileged_field(const Brood__ChildSpec *spec)
{
    if (spec->user != NULL && is_root(spec->user)) return "/user";
    return find_privileged(spec, child_spec_rules, &spec->base);
}
