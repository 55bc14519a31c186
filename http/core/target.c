#include "http/core/target.h"

#include "lib/model/nearest.h"

#include <glib.h>
#include <string.h>

/* Decodes in place; the result is never longer. False: a bad escape, a NUL, or no UTF-8. */
static bool decode(char *text, bool plus_is_space)
{
    if (plus_is_space) g_strdelimit(text, "+", ' ');
    if (strchr(text, '%') != NULL) {
        g_autofree char *decoded = g_uri_unescape_string(text, NULL);
        if (decoded == NULL) return false;
        memcpy(text, decoded, strlen(decoded) + 1);
    }
    return g_utf8_validate(text, -1, NULL);
}

/* Whether the next segment is a key, or can have the form SERVICE/KEY or KIND/NAME. */
static bool may_have_slash(const struct target *target)
{
    static const char *const collections[] = {"children", "names", "services", "members", "data",
                                              "keys",     "files", "rollouts", NULL};
    return target->segment_count > 0 &&
           g_strv_contains(collections, target->segments[target->segment_count - 1]);
}

static bool parse_path(char *path, struct target *target, struct fault *fault)
{
    if (path[0] != '/')
        return fault_set(fault, FAULT_INVALID, "", "the request's path must begin with '/'");
    for (char *segment = path + 1; segment != NULL && *segment != '\0';) {
        char *slash = strchr(segment, '/');
        if (slash != NULL) *slash = '\0';
        if (target->segment_count == TARGET_SEGMENTS)
            return fault_set(fault, FAULT_NOT_FOUND, "",
                             "route not found; /openapi.json describes all routes");
        if (!decode(segment, false)) {
            return fault_set(fault, FAULT_INVALID, "",
                             "the path has an invalid percent-escape or is not valid UTF-8");
        }
        if (strchr(segment, '/') != NULL && !may_have_slash(target))
            return fault_set(fault, FAULT_INVALID, "",
                             "invalid name '%.200s': this request does not apply to a key, and "
                             "no other name contains '/'",
                             segment);
        target->segments[target->segment_count++] = segment;
        if (slash != NULL && slash[1] == '\0') { /* "/v1/children/" is another path */
            return fault_set(fault, FAULT_NOT_FOUND, "",
                             "route not found; remove the trailing slash");
        }
        segment = slash == NULL ? NULL : slash + 1;
    }
    return true;
}

/* Splits "name=value", and decodes both in place. */
static bool decode_parameter(char *item, struct target_parameter *parameter)
{
    char *value = item + strcspn(item, "=");
    if (*value == '=') *value++ = '\0';
    *parameter = (struct target_parameter){item, value};
    if (!decode(item, true)) return false;
    return decode(value, true);
}

static bool add_parameter(char *item, struct target *target, struct fault *fault)
{
    struct target_parameter parameter;
    if (!decode_parameter(item, &parameter)) {
        return fault_set(fault, FAULT_INVALID, "",
                         "the query has an invalid percent-escape or is not valid UTF-8");
    }
    if (*parameter.name == '\0')
        return fault_set(fault, FAULT_INVALID, "", "a query parameter has no name");
    if (target_parameter(target, parameter.name) != NULL) {
        if (strcmp(parameter.name, "command") == 0) return true;
        return fault_set(fault, FAULT_INVALID, "", "the query parameter '%s' is given twice",
                         parameter.name);
    }
    if (target->parameter_count == TARGET_PARAMETERS) {
        return fault_set(fault, FAULT_INVALID, "",
                         "the request exceeds the limit of %d query parameters", TARGET_PARAMETERS);
    }
    target->parameters[target->parameter_count++] = parameter;
    return true;
}

static bool parse_query(char *query, struct target *target, struct fault *fault)
{
    while (query != NULL) {
        char *item = query;
        query = strchr(item, '&');
        if (query != NULL) *query++ = '\0';
        if (*item == '\0') continue;
        if (!add_parameter(item, target, fault)) return false;
    }
    return true;
}

char **target_command(const char *text)
{
    const char *query = strchr(text, '?');
    g_auto(GStrv) items = g_strsplit(query != NULL ? query + 1 : "", "&", -1);
    GPtrArray *words = g_ptr_array_new();
    for (char **item = items; *item != NULL; item++) {
        struct target_parameter parameter;
        bool is_valid = decode_parameter(*item, &parameter);
        if (is_valid && strcmp(parameter.name, "command") == 0)
            g_ptr_array_add(words, g_strdup(parameter.value));
    }
    g_ptr_array_add(words, NULL);
    return (char **)g_ptr_array_free(words, FALSE);
}

bool target_parse(char *text, struct target *target, struct fault *fault)
{
    char *query = strchr(text, '?');

    target->segment_count = 0;
    target->parameter_count = 0;
    if (query != NULL) *query++ = '\0';
    if (!parse_path(text, target, fault)) return false;
    if (query == NULL) return true;
    return parse_query(query, target, fault);
}

const char *target_parameter(const struct target *target, const char *name)
{
    for (size_t i = 0; i < target->parameter_count; i++)
        if (strcmp(target->parameters[i].name, name) == 0) return target->parameters[i].value;
    return NULL;
}

static bool parameter_fault(struct fault *fault, const char *name, const char *what)
{
    g_autofree char *field = g_strconcat("/", name, NULL);
    return fault_set(fault, FAULT_INVALID, field, "query parameter '%s' %s", name, what);
}

bool target_flag(const struct target *target, const char *name, bool *value, struct fault *fault)
{
    const char *text = target_parameter(target, name);
    if (text == NULL) return true;
    if (*text == '\0' || strcmp(text, "true") == 0 || strcmp(text, "1") == 0) *value = true;
    else if (strcmp(text, "false") == 0 || strcmp(text, "0") == 0) *value = false;
    else return parameter_fault(fault, name, "must be true or false, or have no value");
    return true;
}

bool target_number(const struct target *target, const char *name, uint64_t min, uint64_t max,
                   uint64_t *value, struct fault *fault)
{
    const char *text = target_parameter(target, name);
    if (text != NULL && !g_ascii_string_to_unsigned(text, 10, min, max, value, NULL)) {
        g_autofree char *what =
            max == UINT64_MAX ? g_strdup("must be an integer")
                              : g_strdup_printf("must be an integer between %" G_GUINT64_FORMAT
                                                " and %" G_GUINT64_FORMAT,
                                                min, max);
        return parameter_fault(fault, name, what);
    }
    return true;
}

/* ------------------------------------------------------------------ unknown parameters */

static bool is_in(const char *const *list, const char *name)
{
    return list != NULL && g_strv_contains(list, name);
}

static void consider_all(struct nearest *nearest, const char *const *list)
{
    for (; list != NULL && *list != NULL; list++)
        nearest_consider(nearest, *list);
}

/* Both arguments may be NULL. For g_free. */
static char *describe_unknown(const char *meant, const char *const *own)
{
    if (meant != NULL) return g_strdup_printf("is unknown; did you mean '%s'?", meant);
    if (own == NULL || *own == NULL) return g_strdup("is unknown");
    g_autofree char *list = g_strjoinv(", ", (char **)own);
    return g_strconcat("is unknown; this operation accepts ", list, NULL);
}

bool target_check_known(const struct target *target, const char *const *common,
                        const char *const *own, struct fault *fault)
{
    for (size_t i = 0; i < target->parameter_count; i++) {
        const char *name = target->parameters[i].name;
        struct nearest nearest = {.word = name};
        if (is_in(common, name) || is_in(own, name)) continue;
        consider_all(&nearest, own);
        consider_all(&nearest, common);
        g_autofree char *what = describe_unknown(nearest.known, own);
        return parameter_fault(fault, name, what);
    }
    return true;
}

/* ------------------------------------------------------------------ patterns */

bool target_matches(const struct target *target, const char *pattern,
                    const char *arguments[TARGET_ARGUMENTS])
{
    size_t argument_count = 0, segment = 0;
    const char *part = pattern + 1;

    while (*part != '\0') {
        if (segment == target->segment_count) return false;
        const char *text = target->segments[segment++];
        if (*part == '{') {
            if (*text == '\0') return false;
            g_assert(argument_count < TARGET_ARGUMENTS);
            arguments[argument_count++] = text;
            part = strchr(part, '}') + 1;
        } else {
            while (*part != '/' && *part != '\0')
                if (*part++ != *text++) return false;
            if (*text != '\0') return false;
        }
        if (*part == '/') part++;
    }
    return segment == target->segment_count;
}

/* ------------------------------------------------------------------ cursors */

#define CURSOR_SIZE_MAX 512 /* holds the name of any worker */

char *cursor_encode(const char *name)
{
    char *text = g_base64_encode((const guchar *)name, strlen(name));
    text[strcspn(text, "=")] = '\0';
    return g_strdelimit(g_strdelimit(text, "+", '-'), "/", '_');
}

char *cursor_decode(const char *cursor)
{
    size_t size = strlen(cursor), decoded_size = 0;

    if (size == 0 || size > CURSOR_SIZE_MAX || size % 4 == 1) return NULL;
    g_autofree char *padded =
        g_strdup_printf("%s%s", cursor, &"==="[size % 4 == 0 ? 3 : size % 4 - 1]);
    for (char *c = padded; *c != '\0'; c++)
        if (*c == '-') *c = '+';
        else if (*c == '_') *c = '/';
        else if (!g_ascii_isalnum(*c) && (*c != '=' || c < padded + size)) return NULL;
    g_autofree guchar *decoded = g_base64_decode(padded, &decoded_size);
    if (decoded == NULL || decoded_size == 0 || memchr(decoded, 0, decoded_size) != NULL)
        return NULL;
    return g_strndup((const char *)decoded, decoded_size);
}
