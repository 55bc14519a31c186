/* reader.c — memory, texts, lists and files for the readers. */
#include "cli/import/reader.h"
#include "lib/model/spec/signals.h"

#define WORK_BYTES (64u * 1024 * 1024)
#define ALLOCATION_BYTES 64 /* charged for each, so that many small ones count too */
#define ITEMS_MAX 8192
#define MATCH_GROUPS 10

void import_begin(struct import *import)
{
    import->children = g_ptr_array_new();
    import->losses = g_ptr_array_new();
    import->memory = g_ptr_array_new_with_free_func(g_free);
    import->trees = g_ptr_array_new_with_free_func((GDestroyNotify)cJSON_Delete);
    import->reported = g_hash_table_new(g_str_hash, g_str_equal);
    import->path = "import";
    import->triggers = map_new(import);
    import->enabled = map_new(import);
}

void import_end(struct import *import)
{
    g_hash_table_unref(import->reported);
    g_ptr_array_unref(import->trees);
    g_ptr_array_unref(import->memory);
    g_ptr_array_unref(import->losses);
    g_ptr_array_unref(import->children);
}

void import_fail(struct import *import, const char *format, ...)
{
    if (import->error != NULL) return;
    va_list arguments;
    va_start(arguments, format);
    g_autofree char *text = g_strdup_vprintf(format, arguments);
    va_end(arguments);
    char *error = g_strdup_printf("%s: %s", import->path, text);
    for (char *at = error; *at != '\0'; at++)
        if (g_ascii_iscntrl(*at)) *at = ' ';
    g_ptr_array_add(import->memory, error);
    import->error = error;
}

void import_charge(struct import *import, size_t bytes)
{
    import->bytes += bytes + ALLOCATION_BYTES;
    if (import->bytes > WORK_BYTES)
        import_fail(import, "the input expands to more than %u MiB", WORK_BYTES >> 20);
}

bool import_allows(struct import *import, size_t items)
{
    if (items > ITEMS_MAX)
        import_fail(import, "the input exceeds the limit of %d lines, words or keys", ITEMS_MAX);
    return items <= ITEMS_MAX;
}

void *import_allocate(struct import *import, size_t size)
{
    void *memory = g_malloc0(size);
    import_charge(import, size);
    g_ptr_array_add(import->memory, memory);
    return memory;
}

/* ------------------------------------------------------------------- texts */

char *text_keep(struct import *import, char *text)
{
    if (text == NULL) return NULL;
    import_charge(import, strlen(text));
    g_ptr_array_add(import->memory, text);
    return text;
}

char *text_format(struct import *import, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    char *text = g_strdup_vprintf(format, arguments);
    va_end(arguments);
    return text_keep(import, text);
}

char *text_strip(struct import *import, const char *text)
{
    return g_strstrip(text_keep(import, g_strdup(text)));
}

static cJSON *list_from_vector(struct import *import, char **vector, bool with_empty)
{
    cJSON *list = list_new(import);
    for (char **text = vector; *text != NULL; text++) {
        import_charge(import, strlen(*text));
        if (with_empty || **text != '\0') list_append(list, *text);
    }
    g_strfreev(vector);
    return list;
}

cJSON *text_split(struct import *import, const char *text, const char *separators)
{
    return list_from_vector(import, g_strsplit_set(text ?: "", separators, -1), false);
}

cJSON *text_lines(struct import *import, const char *text)
{
    return list_from_vector(import, g_strsplit_set(text ?: "", "\n", -1), true);
}

const char **text_match(struct import *import, const char *text, const char *pattern)
{
    g_autoptr(GRegex) regex = g_regex_new(pattern, G_REGEX_RAW | G_REGEX_DOLLAR_ENDONLY, 0, NULL);
    g_autoptr(GMatchInfo) match = NULL;
    g_assert(regex != NULL);
    if (text == NULL || !g_regex_match(regex, text, 0, &match)) return NULL;
    const char **groups = import_allocate(import, MATCH_GROUPS * sizeof *groups);
    for (int i = 0; i < MATCH_GROUPS; i++) {
        bool used = i < g_match_info_get_match_count(match);
        groups[i] = used ? text_keep(import, g_match_info_fetch(match, i)) : "";
    }
    return groups;
}

bool text_matches(const char *text, const char *pattern)
{
    return text != NULL &&
           g_regex_match_simple(pattern, text, G_REGEX_RAW | G_REGEX_DOLLAR_ENDONLY, 0);
}

bool text_among(const char *text, const char *words)
{
    while (text != NULL && *words != '\0') {
        size_t size = strcspn(words, " *");
        if (strncmp(text, words, size) == 0 && (words[size] == '*' || text[size] == '\0'))
            return true;
        words += size + strspn(words + size, " *");
    }
    return false;
}

double text_integer(const char *text, unsigned base)
{
    char *end = NULL;
    if (text == NULL) return NAN;
    gint64 number = g_ascii_strtoll(text, &end, base);
    return end == text || *end != '\0' ? NAN : (double)number;
}

double text_sum(const char *text, const struct scale *units)
{
    double sum = 0;
    do {
        size_t size = strspn(text, DIGITS ".");
        g_autofree char *number = g_strndup(text, size);
        text += size + strspn(text + size, BLANKS);
        size = strcspn(text, DIGITS "." BLANKS);
        g_autofree char *name = g_strndup(text, size);
        text += size + strspn(text + size, BLANKS);
        const struct scale *unit = units;
        while (unit->names != NULL && !text_among(name, unit->names))
            unit++;
        if (!text_matches(number, "^(\\d*\\.)?\\d+$") || (unit->names == NULL && size > 0))
            return NAN;
        sum += g_ascii_strtod(number, NULL) * unit->value;
    } while (*text != '\0');
    return sum < 0x1p64 ? sum : NAN;
}

double text_signal(const char *text)
{
    double number = text_integer(text, 10);
    if (number > 0 && number < 128 && signal_to_name((int)number) != NULL) return number;
    g_autofree char *prefixed = g_strconcat("SIG", text, NULL);
    int signal = signal_from_name(text) ?: signal_from_name(prefixed);
    return signal == 0 ? NAN : (double)signal;
}

/* ---------------------------------------------------------- lists and maps */

void tree_charge(struct import *import, const cJSON *tree)
{
    import_charge(import, strlen(tree->string ?: "") + strlen(tree->valuestring ?: ""));
    size_t count = 0;
    JSON_EACH (item, tree) {
        count++;
        if (!import_allows(import, count)) break;
        tree_charge(import, item);
    }
}

cJSON *tree_keep(struct import *import, cJSON *tree)
{
    if (tree == NULL) return NULL;
    tree_charge(import, tree);
    g_ptr_array_add(import->trees, tree);
    return tree;
}

cJSON *tree_copy(struct import *import, const cJSON *tree)
{
    return tree_keep(import, cJSON_Duplicate(tree, true));
}

cJSON *tree_first(const cJSON *tree)
{
    return tree == NULL ? NULL : tree->child;
}

cJSON *list_new(struct import *import)
{
    return tree_keep(import, cJSON_CreateArray());
}

void list_append(cJSON *list, const char *text)
{
    cJSON_AddItemToArray(list, cJSON_CreateString(text));
}

void list_extend(cJSON *list, const cJSON *more)
{
    JSON_EACH (item, more)
        cJSON_AddItemToArray(list, cJSON_Duplicate(item, true));
}

const char *list_text(const cJSON *list, int index)
{
    return cJSON_GetStringValue(cJSON_GetArrayItem(list, index));
}

bool list_has(const cJSON *list, const char *text)
{
    JSON_EACH (item, list)
        if (g_strcmp0(item->valuestring, text) == 0) return true;
    return false;
}

const char *list_join(struct import *import, const cJSON *list, const char *separator)
{
    GString *text = g_string_new(NULL);
    JSON_EACH (item, list)
        g_string_append_printf(text, "%s%s", item->valuestring, item->next ? separator : "");
    return text_keep(import, g_string_free(text, FALSE));
}

cJSON *map_new(struct import *import)
{
    return tree_keep(import, cJSON_CreateObject());
}

void map_set(cJSON *map, const char *key, const char *text)
{
    json_put(map, key, cJSON_CreateString(text));
}

void map_extend(cJSON *map, const cJSON *more)
{
    if (!cJSON_IsObject(more)) return;
    JSON_EACH (item, more)
        json_put(map, item->string, cJSON_Duplicate(item, true));
}

/* ------------------------------------------------------------------- files */

const char *path_from(struct import *import, const char *directory, const char *path)
{
    return text_keep(import, g_canonicalize_filename(path, directory));
}

const char *path_directory(struct import *import, const char *path)
{
    return *path == '/' ? path_from(import, path, "..") : import->machine->directory;
}

const char *path_name(const char *path)
{
    const char *slash = strrchr(path, '/');
    return slash == NULL ? path : slash + 1;
}

bool file_exists(struct import *import, const char *directory, const char *path)
{
    return import->machine->kind(path_from(import, directory, path)) != FILE_MISSING;
}

cJSON *file_find(struct import *import, const char *directory, const char *pattern)
{
    if (import->error != NULL) return NULL;
    return list_from_vector(import, import->machine->find(directory, pattern), false);
}

/* Invalid UTF-8 is allowed in comments, where an author's name in Latin-1 is common and
 * harmless. */
static const char *decode(struct import *import, const char *bytes)
{
    cJSON *lines = text_lines(import, g_str_has_prefix(bytes, "\xef\xbb\xbf") ? bytes + 3 : bytes);
    unsigned number = 1;
    for (cJSON *line = lines->child; line != NULL; line = line->next, number++) {
        if (!import_allows(import, number)) break;
        char *text = line->valuestring, *first = text + strspn(text, BLANKS);
        if (g_str_has_suffix(text, "\r")) text[strlen(text) - 1] = '\0';
        if (g_utf8_validate(text, -1, NULL)) continue;
        if (*first == '#' || *first == ';') first[1] = '\0';
        else import_fail(import, "line %u is not UTF-8; convert the file with iconv", number);
    }
    return list_join(import, lines, "\n");
}

const char *file_text(struct import *import, const char *path)
{
    if (import->error != NULL) return "";
    g_autoptr(GError) error = NULL;
    g_autoptr(GString) bytes = import->machine->read(path, &error);
    const char *outer = import->path, *text = "";
    import->path = path;
    if (bytes == NULL) import_fail(import, "%s", error->message);
    else if (bytes->len > IMPORT_FILE_BYTES)
        import_fail(import, "the file is larger than %u KiB", IMPORT_FILE_BYTES >> 10);
    else if (strlen(bytes->str) != bytes->len)
        import_fail(import, "the file contains NUL bytes; if it is UTF-16, convert it with iconv");
    else text = decode(import, bytes->str);
    import->path = outer;
    return import->error == NULL ? text : "";
}

const char *file_optional(struct import *import, const char *directory, const char *path)
{
    path = path_from(import, directory, path);
    return import->machine->kind(path) == FILE_PRESENT ? file_text(import, path) : NULL;
}

const char *user_home(struct import *import, const char *root, const char *user)
{
    g_autoptr(GString) users =
        import->machine->read(text_format(import, "%s/etc/passwd", root), NULL);
    JSON_EACH (line, text_lines(import, users ? users->str : NULL)) {
        g_auto(GStrv) fields = g_strsplit(line->valuestring, ":", -1);
        if (g_strv_length(fields) == 7 && (!strcmp(fields[0], user) || !strcmp(fields[2], user)))
            return text_keep(import, g_strdup(fields[5]));
    }
    return NULL;
}

static void add_assignments(struct import *import, cJSON *map, char *const *assignments)
{
    for (; assignments != NULL && *assignments != NULL; assignments++) {
        char *name = text_keep(import, g_strdup(*assignments)), *equals = strchr(name, '=');
        if (equals == NULL) continue;
        *equals = '\0';
        map_set(map, name, equals + 1);
    }
}

cJSON *import_environment(struct import *import)
{
    cJSON *variables = map_new(import);
    add_assignments(import, variables, import->machine->environment);
    add_assignments(import, variables, import->options->env);
    return variables;
}
