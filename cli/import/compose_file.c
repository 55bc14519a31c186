/* compose_file.c — values, variables, `extends` and the override file of docker compose. */
#include "cli/import/compose.h"
#include "lib/model/json/yaml.h"
#include <errno.h>

#define DEPTH_MAX 16 /* of ${A:-${B}}, and of extends */

/* ----------------------------------------------------------------- scalars */

/* Formats as Go does: the fewest digits that round-trip, with an exponent from one million up. */
static char *format_float(double value)
{
    char text[G_ASCII_DTOSTR_BUF_SIZE], format[16];
    for (int digits = 0; digits <= 16; digits++) {
        g_snprintf(format, sizeof format, "%%.%de", digits);
        if (g_ascii_strtod(g_ascii_formatd(text, sizeof text, format, value), NULL) != value)
            continue;
        int exponent = (int)g_ascii_strtoll(strchr(text, 'e') + 1, NULL, 10);
        g_snprintf(format, sizeof format, "%%.%df", MAX(digits - exponent, 0));
        if (exponent >= -4 && exponent < 6) g_ascii_formatd(text, sizeof text, format, value);
        break;
    }
    return g_strdup(text);
}

static const char *resolve_number(struct import *import, const char *text)
{
    text = list_join(import, text_split(import, text, "_"), "");
    const char **parts = text_match(
        import, text,
        "(?i)^([-+]?)(?|0(x)([\\da-f]+)|0(b)([01]+)|0(o)([0-7]+)|()(0[0-7]*|[1-9]\\d*))$");
    if (parts != NULL) {
        unsigned base = 0; /* octal after a leading zero, and otherwise decimal */
        switch (g_ascii_tolower(*parts[2])) {
        case 'x': base = 16; break;
        case 'o': base = 8; break;
        case 'b': base = 2; break;
        default: break;
        }
        errno = 0;
        guint64 number = g_ascii_strtoull(parts[3], NULL, base);
        if (errno == 0)
            return text_format(import, "%s%" G_GUINT64_FORMAT,
                               *parts[1] == '-' && number ? "-" : "", number);
    }
    if (!text_matches(text, "^[-+]?(\\.\\d+|\\d+(\\.\\d*)?)([eE][-+]?\\d+)?$")) return NULL;
    double value = g_ascii_strtod(text, NULL);
    return isfinite(value) ? text_keep(import, format_float(value)) : NULL;
}

static const char *resolve_time(struct import *import, const char *text)
{
    const char **parts = text_match(import, text,
                                    "^(\\d{4})-(\\d\\d?)-(\\d\\d?)(?:([Tt ])(\\d\\d:\\d\\d:\\d\\d)"
                                    "(?:(\\.\\d*[1-9])0*|\\.0+)?(Z|([-+]\\d\\d):(\\d\\d))?)?$");
    if (parts == NULL || text_among(parts[4], "T t") != (*parts[7] != '\0')) return NULL;
    int month = (int)text_integer(parts[2], 10), day = (int)text_integer(parts[3], 10);
    if (!g_date_valid_dmy((GDateDay)day, (GDateMonth)month, (GDateYear)text_integer(parts[1], 10)))
        return NULL;
    const char *zone = *parts[8] == '\0' ? NULL : text_format(import, "%s%s", parts[8], parts[9]);
    return text_format(import, "%s-%02d-%02d %s%s %s %s", parts[1], month, day,
                       *parts[5] != '\0' ? parts[5] : "00:00:00", parts[6], zone ?: "+0000",
                       zone ?: "UTC");
}

/* An unquoted value is parsed by type and then converted back to a string: 0640 becomes 416, and
 * 1.10 becomes 1.1. */
static cJSON *resolve_plain(const char *text, void *import)
{
    static const char *const words[][2] = {{"True TRUE", "true"},
                                           {"False FALSE", "false"},
                                           {".inf .Inf .INF +.inf +.Inf +.INF", "+Inf"},
                                           {"-.inf -.Inf -.INF", "-Inf"},
                                           {".nan .NaN .NAN", "NaN"}};
    if (*text == '\0' || text_among(text, "~ null Null NULL")) return cJSON_CreateNull();
    for (size_t i = 0; i < G_N_ELEMENTS(words); i++)
        if (text_among(text, words[i][0])) return cJSON_CreateString(words[i][1]);
    if (strchr(DIGITS "+-.", *text) == NULL || ((struct import *)import)->error != NULL)
        return cJSON_CreateString(text);
    const char *resolved = resolve_time(import, text);
    if (resolved == NULL) resolved = resolve_number(import, text);
    return cJSON_CreateString(resolved ?: text);
}

/* --------------------------------------------------------------- variables */

static const char *interpolate(struct compose *compose, const char *text, const cJSON *more,
                               int depth);

/* `inside` is the text between the braces of ${…}. */
static const char *substitute(struct compose *compose, const char *inside, const cJSON *more,
                              int depth)
{
    struct import *import = compose->import;
    const char **parts = text_match(import, inside, "(?s)^([A-Za-z_]\\w*)(?:(:?)([-+?])(.*))?$");
    if (parts == NULL || depth > DEPTH_MAX) {
        import_fail(import, "invalid ${…} expression; write $$ for a literal $");
        return "";
    }
    const char *value = json_string(compose->variables, parts[1]) ?: json_string(more, parts[1]);
    bool set = value != NULL && (*parts[2] != ':' || *value != '\0');
    if (*parts[3] == (set ? '+' : '-')) return interpolate(compose, parts[4], more, depth + 1);
    if (!set && *parts[3] == '?')
        import_fail(import, "variable %s is required; set it with --env NAME=VALUE", parts[1]);
    if (!set && *parts[3] == '\0') list_append(compose->unset, parts[1]);
    return value ?: "";
}

/* `more` holds fallback values for variables that the project does not set. */
static const char *interpolate(struct compose *compose, const char *text, const cJSON *more,
                               int depth)
{
    GString *result = g_string_new(NULL);
    for (const char *at = text; *at != '\0' && compose->import->error == NULL;) {
        if (at[0] != '$' || (at[1] != '{' && at[1] != '_' && !g_ascii_isalpha(at[1]))) {
            g_string_append_c(result, *at);
            at += at[0] == '$' && at[1] == '$' ? 2 : 1;
            continue;
        }
        g_autofree char *inside = NULL;
        const char *start = at + 1;
        if (*start == '{') {
            int open = 1;
            for (at = start + 1; *at != '\0' && open > 0; at++)
                open += (*at == '{') - (*at == '}');
            if (open == 0) inside = g_strndup(start + 1, (size_t)(at - start - 2));
        } else {
            at = start + strspn(start, NAME_LETTERS);
            inside = g_strndup(start, (size_t)(at - start));
        }
        const char *value = substitute(compose, inside, more, depth);
        import_charge(compose->import, strlen(value));
        g_string_append(result, value);
    }
    return text_keep(compose->import, g_string_free(result, FALSE));
}

static void interpolate_tree(struct compose *compose, cJSON *tree)
{
    if (cJSON_IsString(tree) && strchr(tree->valuestring, '$') != NULL)
        cJSON_SetValuestring(tree, interpolate(compose, tree->valuestring, NULL, 0));
    JSON_EACH (item, tree)
        interpolate_tree(compose, item);
}

/* `at` points to the opening quote. Returns the position after the closing quote, or NULL. */
static const char *read_quoted(const char *at, GString *value)
{
    static const char letters[] = "abfnrtv\\$", meanings[] = "\a\b\f\n\r\t\v\\$";
    char quote = *at++;
    for (; *at != quote; at++) {
        if (at[0] == '\0' || at[1] == '\0') return NULL;
        const char *letter = NULL;
        bool is_escaped = *at == '\\';
        if (is_escaped) at++;
        if (is_escaped && *at != quote) {
            letter = quote == '"' ? strchr(letters, *at) : NULL;
            if (letter == NULL || *letter == '$') g_string_append_c(value, letter ? '$' : '\\');
        }
        g_string_append_c(value, letter == NULL ? *at : meanings[letter - letters]);
    }
    return at + 1;
}

void compose_read_variables(struct compose *compose, const char *text, cJSON *env)
{
    struct import *import = compose->import;
    while (text != NULL && import->error == NULL) {
        text += strspn(text, BLANKS);
        if (*text == '\0') break;
        const char **parts = text_match(
            import, text, "^(?:#.*|(?:export[ \t]+)?([][\\w.-]+)[ \t]*(?:([=:])[ \t]*|\n|$))");
        if (parts == NULL) {
            import_fail(import, "invalid line in an environment file: expected NAME=VALUE");
            return;
        }
        text += strlen(parts[0]);
        if (*parts[2] == '\0') {
            const char *inherited = json_string(compose->variables, parts[1]);
            if (inherited != NULL) map_set(env, parts[1], inherited);
            continue;
        }
        g_autoptr(GString) value = g_string_new(NULL);
        char first = *text;
        if (first == '"' || first == '\'') {
            text = read_quoted(text, value);
            if (text == NULL)
                import_fail(import, "unterminated quote in the value of %s", parts[1]);
        } else {
            size_t length = strcspn(text, "\n");
            g_string_append_len(value, text, (gssize)length);
            text += length;
            char *comment = strstr(value->str, " #");
            if (comment != NULL) *comment = '\0';
            g_strchomp(value->str);
        }
        if (first == '\'') map_set(env, parts[1], value->str);
        else map_set(env, parts[1], interpolate(compose, value->str, env, 0));
    }
}

/* ---------------------------------------------------------------- services */

/* ["A=1", "B"] → {"A": "1", "B": null} */
static void make_map(struct import *import, cJSON *service, const char *key)
{
    const cJSON *list = json_member(service, key);
    if (cJSON_IsString(list))
        import_fail(import, "%s: '%s' must be a list or a map", service->string, key);
    if (!cJSON_IsArray(list)) return;
    cJSON *map = cJSON_CreateObject();
    JSON_EACH (item, list) {
        g_auto(GStrv) parts = g_strsplit(item->valuestring ?: "", "=", 2);
        if (parts[0] == NULL)
            import_fail(import, "%s: the items of '%s' must be non-empty strings", service->string,
                        key);
        else json_put(map, parts[0], parts[1] ? cJSON_CreateString(parts[1]) : cJSON_CreateNull());
    }
    json_put(service, key, map);
}

static void normalise(struct import *import, cJSON *service, const char *directory)
{
    make_map(import, service, "environment");
    make_map(import, service, "depends_on");
    const cJSON *given = json_member(service, "env_file");
    if (given == NULL) return;
    cJSON *files = cJSON_CreateArray();
    for (const cJSON *item = cJSON_IsString(given) ? given : given->child; item != NULL;
         item = item == given ? NULL : item->next) {
        cJSON *file = cJSON_CreateObject();
        map_extend(file, item);
        const char *path = item->valuestring ?: json_string_or_empty(item, "path");
        map_set(file, "path", path_from(import, directory, path));
        cJSON_AddItemToArray(files, file);
    }
    json_put(service, "env_file", files);
}

/* Defaults COMPOSE_PROJECT_NAME to the file's `name`, or else to the name of its directory. */
static void set_project_name(struct compose *compose, const char *name)
{
    static const char variable[] = "COMPOSE_PROJECT_NAME";
    if (*json_string_or_empty(compose->variables, variable) != '\0') return;
    if (name != NULL) name = interpolate(compose, name, NULL, 0);
    else name = path_name(compose->directory);
    g_autoptr(GString) kept = g_string_new(NULL);
    for (const char *at = name; *at != '\0'; at++)
        if (g_ascii_isalnum(*at) || (kept->len > 0 && strchr("-_", *at) != NULL))
            g_string_append_c(kept, g_ascii_tolower(*at));
    map_set(compose->variables, variable, kept->str);
}

static cJSON *parse_services(struct compose *compose, const char *path, const char *text)
{
    struct import *import = compose->import;
    g_autoptr(GError) error = NULL;
    const cJSON *documents =
        tree_keep(import, yaml_parse_foreign(text, resolve_plain, import, &error));
    cJSON *file = tree_first(documents), *services = json_member(file, "services");
    if (error != NULL) import_fail(import, "%s: %s", path_name(path), error->message);
    if (json_member(file, "include") != NULL || cJSON_GetArraySize(documents) > 1)
        import_fail(import, "'include' and multiple YAML documents are not supported; run 'docker "
                            "compose config | brood import -'");
    if (!cJSON_IsObject(services) || import->error != NULL) return map_new(import);
    /* A service reports the volumes, networks, secrets and configs that it uses. */
    JSON_EACH (item, file)
        if (!text_among(item->string, "version name services volumes networks secrets configs x-*"))
            import_lose(import, item->string, LOSS_UNKNOWN);
    set_project_name(compose, json_string(file, "name"));
    interpolate_tree(compose, services);
    JSON_EACH (service, services)
        if (cJSON_IsObject(service)) normalise(import, service, path_directory(import, path));
        else import_fail(import, "service '%s' must be a map", service->string);
    return services;
}

static void merge(cJSON *base, const cJSON *over)
{
    JSON_EACH (item, over) {
        cJSON *former = json_member(base, item->string);
        if (cJSON_IsObject(former) && cJSON_IsObject(item)) merge(former, item);
        else if (cJSON_IsArray(former) && cJSON_IsArray(item) &&
                 !text_among(item->string, "command entrypoint test"))
            list_extend(former, item);
        else json_put(base, item->string, cJSON_Duplicate(item, true));
    }
}

/* Returns a copy of a service, merged over the service that it extends. */
static cJSON *extend(struct compose *compose, const char *path, const cJSON *services,
                     const char *name, int depth)
{
    struct import *import = compose->import;
    const cJSON *service = json_member(services, name), *extends = json_member(service, "extends");
    if (service == NULL || depth > DEPTH_MAX)
        import_fail(import, "extends: service '%s' does not exist or extends itself", name);
    if (import->error != NULL) return map_new(import);
    if (extends == NULL) return tree_copy(import, service);
    if (json_string(extends, "file") != NULL) {
        path = path_from(import, path_directory(import, path), json_string(extends, "file"));
        services = parse_services(compose, path, file_text(import, path));
    }
    const char *base_name = extends->valuestring ?: json_string_or_empty(extends, "service");
    cJSON *base = extend(compose, path, services, base_name, depth + 1);
    tree_charge(import, service);
    merge(base, service);
    return base;
}

static void add_file(struct compose *compose, const char *path, const char *text)
{
    const cJSON *services = parse_services(compose, path, text);
    for (const cJSON *item = services->child; item && !compose->import->error; item = item->next) {
        cJSON *service = json_member(compose->services, item->string);
        if (service == NULL) service = cJSON_AddObjectToObject(compose->services, item->string);
        merge(service, extend(compose, path, services, item->string, 0));
    }
}

struct compose compose_load(struct import *import, const char *text)
{
    struct compose compose = {.import = import,
                              .directory = path_directory(import, import->path),
                              .variables = import_environment(import),
                              .unset = list_new(import),
                              .services = map_new(import)};
    cJSON *variables = map_new(import);
    compose_read_variables(&compose, file_optional(import, compose.directory, ".env"), variables);
    map_extend(variables, compose.variables);
    compose.variables = variables;
    add_file(&compose, import->path, text);
    if (!text_matches(import->path, "/(docker-)?compose\\.ya?ml$")) return compose;
    const char *override =
        list_text(file_find(import, compose.directory, "compose.override.y*ml"), 0)
            ?: list_text(file_find(import, compose.directory, "docker-compose.override.y*ml"), 0);
    if (override != NULL) add_file(&compose, override, file_text(import, override));
    return compose;
}
