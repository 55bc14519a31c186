#include "lib/model/manifest/readable.h"
#include "lib/model/json/json_internal.h"
#include "lib/model/json/json_tree.h"
#include "lib/model/json/yaml.h"
#include "lib/model/manifest/manifest_vars.h"
#include <inttypes.h>

static char *duration_text(uint64_t ms)
{
    static const struct {
        const char *name;
        uint64_t ms;
    } units[] = {{"d", 86400000}, {"h", 3600000}, {"m", 60000}, {"s", 1000}, {"ms", 1}};
    GString *text = g_string_new(ms == 0 ? "0s" : "");
    for (size_t i = 0; i < G_N_ELEMENTS(units); i++) {
        if (ms >= units[i].ms)
            g_string_append_printf(text, "%" PRIu64 "%s", ms / units[i].ms, units[i].name);
        ms %= units[i].ms;
    }
    return g_string_free(text, FALSE);
}

static char *bytes_text(uint64_t amount)
{
    const char *unit = "BKMG";
    for (; unit[1] != '\0' && amount > 0 && amount % 1024 == 0; unit++)
        amount /= 1024;
    return g_strdup_printf("%" PRIu64 "%c", amount, *unit);
}

/* The schema decides what is a field: `delay_ms` may also be the label of a port. */
static void convert(cJSON *object, const ProtobufCMessageDescriptor *type)
{
    JSON_EACH (item, object) {
        if (cJSON_IsArray(object)) {
            convert(item, type);
            continue;
        }
        const ProtobufCFieldDescriptor *field =
            protobuf_c_message_descriptor_get_field_by_name(type, item->string);
        if (field == NULL || json_field_is_map(field)) continue;
        if (field->type == PROTOBUF_C_TYPE_MESSAGE) convert(item, field->descriptor);
        bool is_duration = g_str_has_suffix(field->name, "_ms");
        if (!is_duration && !g_str_has_suffix(field->name, "_bytes")) continue;
        if (!cJSON_IsNumber(item) || item->valuedouble < 0) continue;
        json_set_type(item, cJSON_String);
        g_free(item->valuestring);
        uint64_t number = (uint64_t)item->valuedouble;
        item->valuestring = is_duration ? duration_text(number) : bytes_text(number);
        *strrchr(item->string, '_') = '\0';
    }
}

void readable_units(cJSON *manifest)
{
    cJSON *children = json_member(manifest, "children");
    convert(manifest, &brood__release__descriptor);
    convert(children, &brood__child_spec__descriptor);
    convert(children, &brood__release__descriptor); /* for their own `update` */
}

char *readable_yaml(const cJSON *manifest)
{
    g_autofree char *json = cJSON_PrintUnformatted(manifest);
    g_autoptr(cJSON) copy = cJSON_Parse(json);
    manifest_vars_escape(copy);
    readable_units(copy);
    return yaml_write(copy);
}
