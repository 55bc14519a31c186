#include "lib/model/manifest/diagnostics.h"
#include "lib/model/manifest/manifest_reader.h"
#include "lib/model/spec/spec.h"
#include <string.h>

/* The values that all repetitions together visit, at about a microsecond each. */
#define WORK_BRIEF 25000
#define WORK_THOROUGH 2000000
#define ROUNDS_MAX 200

/* The deepest value that exists on the way to a field. */
struct place {
    cJSON *value, *parent;
    const char *rest; /* the part of the JSON Pointer that does not exist */
    const char *child;
    int line;
};

static bool is_named(const cJSON *value, const char *key)
{
    return value != NULL && g_strcmp0(value->string, key) == 0;
}

static struct place place_of(const cJSON *tree, const char *pointer)
{
    struct place place = {.value = (cJSON *)tree, .rest = pointer, .line = json_line(tree)};
    while (*place.rest == '/') {
        size_t size = strcspn(place.rest + 1, "/");
        g_autoptr(GString) key = g_string_new_len(place.rest + 1, (gssize)size);
        g_string_replace(key, "~1", "/", 0);
        g_string_replace(key, "~0", "~", 0);
        cJSON *next =
            cJSON_IsArray(place.value)
                ? cJSON_GetArrayItem(place.value, (int)g_ascii_strtoll(key->str, NULL, 10))
                : json_member(place.value, key->str);
        if (next == NULL) break;
        if (is_named(place.value, "children") && json_line(json_member(next, "name")) != 0)
            place.child = json_string(next, "name");
        place.parent = place.value;
        place.value = next;
        place.rest += size + 1;
        place.line = json_line(next) ?: place.line;
    }
    return place;
}

GArray *diagnostics_new(void)
{
    return g_array_new(FALSE, FALSE, sizeof(struct diagnostic));
}

void diagnostics_add(GArray *diagnostics, const cJSON *tree, const struct fault *fault)
{
    if (diagnostics->len == DIAGNOSTICS_MAX) return;
    struct place place = place_of(tree, fault->field);
    struct diagnostic diagnostic = {.fault = *fault, .line = place.line};
    if (place.child != NULL && name_is_valid(place.child))
        g_strlcpy(diagnostic.child, place.child, sizeof diagnostic.child);
    /* Name the field as it was written: only a number with a unit ends in a letter. */
    const char *text = cJSON_IsNumber(place.value) ? json_source_text(place.value) : NULL;
    if (text != NULL && g_ascii_isalpha(text[strlen(text) - 1]))
        diagnostic.fault.field[reader_stem_size(fault->field)] = '\0';
    guint at = diagnostics->len;
    while (at > 0 && g_array_index(diagnostics, struct diagnostic, at - 1).line > diagnostic.line)
        at--;
    g_array_insert_val(diagnostics, at, diagnostic);
}

cJSON *diagnostic_to_json(const struct diagnostic *diagnostic)
{
    cJSON *item = cJSON_CreateObject();
    cJSON_AddStringToObject(item, "detail", diagnostic->fault.detail);
    cJSON_AddStringToObject(item, "field", diagnostic->fault.field);
    cJSON_AddNumberToObject(item, "line", diagnostic->line);
    return item;
}

/* ---------------------------------------------------------------- finding all */

/* Fields whose removal can invalidate other fields of the same object, a dependency on the entry,
 * or a reference to one of brood's variables. */
static const struct {
    const char *cause, *effects[6];
} dependencies[] = {
    {"/type/", {"/port/", "/path/", "/host/", "/command/", "/start_period_ms/"}},
    {"/ports/", {"/port/"}},
    {"/restart/", {"/time_limit_ms/", "/initial_state/", "/update/start_first/"}},
    {"/schedule/", {"/time_limit_ms/", "/initial_state/", "/update/start_first/"}},
    {"/count/", {"/on_demand/", "/service/", "/initial_state/", "/keep_count/"}},
    {"/channel/", {"/may_call/"}},
    {"/max_restarts/", {"/max_seconds/"}},
    {"/application/", {"/prune/"}},
    {"/forking/", {"/pid_file/"}},
    {"/url/", {"/sha256/"}},
    {"/artifacts/", {NULL}},
    {"/name/", {NULL}},
};

/* Both JSON Pointers end in a slash. `text` is the value of `field` if that is a string, or NULL.
 */
static bool may_follow_from(const char *field, const char *text, const char *removed)
{
    if (g_str_has_prefix(field, removed) || g_str_has_prefix(removed, field)) return true;
    for (size_t i = 0; i < G_N_ELEMENTS(dependencies); i++) {
        const char *cause = strstr(removed, dependencies[i].cause);
        if (cause == NULL) continue;
        if (text != NULL && strstr(field, "/after/") != NULL) return true;
        size_t object = (size_t)(cause - removed);
        if (strncmp(field, removed, object + 1) != 0) continue;
        if (text != NULL && strstr(text, "${BROOD_") != NULL) return true;
        for (const char *const *effect = dependencies[i].effects; *effect != NULL; effect++)
            if (strstr(field + object, *effect) != NULL) return true;
    }
    return false;
}

/* Changes `tree` so that validation gets past `field`, which it shortens to the value that it has
 * removed or supplied. Returns false if that is impossible. */
static bool bypass_error(cJSON *tree, char *field, unsigned round)
{
    struct place place = place_of(tree, field);
    if (cJSON_IsObject(place.value) && strcmp(place.rest, "/command") == 0)
        return json_put(place.value, "command", cJSON_Parse("[\"/bin/true\"]")) != NULL;
    if (cJSON_IsObject(place.value) && strcmp(place.rest, "/name") == 0) {
        g_autofree char *name = g_strdup_printf("unnamed%u", round);
        return json_put(place.value, "name", cJSON_CreateString(name)) != NULL;
    }
    if (place.parent == NULL || is_named(place.parent, "manifests") ||
        is_named(place.value, "manifests"))
        return false;
    field[place.rest - field] = '\0';
    if (cJSON_IsObject(place.parent)) {
        cJSON_Delete(cJSON_DetachItemViaPointer(place.parent, place.value));
        return true;
    }
    /* The removal of an item would renumber the others. */
    if (is_named(place.parent, "children"))
        return cJSON_ReplaceItemViaPointer(place.parent, place.value, cJSON_CreateObject());
    *strrchr(field, '/') = '\0';
    return bypass_error(tree, field, round);
}

static size_t weight_of(const cJSON *value)
{
    size_t weight = 1 + (strlen(value->string ?: "") + strlen(value->valuestring ?: "")) / 16;
    JSON_EACH (item, value)
        weight += weight_of(item);
    return weight;
}

static bool find_within(size_t work_max, GArray *diagnostics, cJSON *tree, diagnostics_check *check,
                        void *data)
{
    g_autoptr(GPtrArray) removed = g_ptr_array_new_with_free_func(g_free);
    struct fault fault;
    size_t work = 0;
    while (diagnostics->len < DIAGNOSTICS_MAX) {
        if (check(tree, data, &fault)) break;
        const cJSON *value = place_of(tree, fault.field).value;
        g_autofree char *field = g_strconcat(fault.field, "/", NULL);
        bool is_known = cJSON_IsInvalid(value) && diagnostics->len > 0;
        for (guint i = 0; i < removed->len && !is_known; i++)
            is_known = may_follow_from(field, cJSON_GetStringValue(value), removed->pdata[i]);
        if (!is_known) diagnostics_add(diagnostics, tree, &fault);
        work += MAX(weight_of(tree), work_max / ROUNDS_MAX);
        if (work > work_max) break;
        if (!bypass_error(tree, fault.field, removed->len)) break;
        g_ptr_array_add(removed, g_strconcat(fault.field, "/", NULL));
    }
    return diagnostics->len == 0;
}

bool diagnostics_find(GArray *diagnostics, cJSON *tree, diagnostics_check *check, void *data)
{
    return find_within(WORK_BRIEF, diagnostics, tree, check, data);
}

bool diagnostics_find_thoroughly(GArray *diagnostics, cJSON *tree, diagnostics_check *check,
                                 void *data)
{
    return find_within(WORK_THOROUGH, diagnostics, tree, check, data);
}
