/* unit_file.c — where a unit's files are, their syntax, and specifiers: systemd.unit(5). */
#include "cli/import/unit.h"
#include "lib/base/compare.h"

#define UNIT_TYPES "service|timer|path|socket"

/* The first one wins. */
static const char *const search_path[] = {
    "/etc/systemd/system.control",   "/run/systemd/system.control", "/run/systemd/transient",
    "/etc/systemd/system",           "/run/systemd/system",         "/run/systemd/generator",
    "/usr/local/lib/systemd/system", "/usr/lib/systemd/system",     "/lib/systemd/system",
    "/run/systemd/generator.late",
};

const char *unit_file_or_template(struct import *import, const char *path)
{
    const char **parts = text_match(import, path, "^(.*/[^/@]+)@[^/]+\\.(" UNIT_TYPES ")$");
    if (parts == NULL || file_exists(import, "/", path)) return path;
    return text_format(import, "%s@.%s", parts[1], parts[2]);
}

const char *unit_find(struct import *import, const cJSON *directories, const char *name)
{
    const char *of_template = NULL;
    JSON_EACH (directory, directories) {
        const char *path = path_from(import, directory->valuestring, name);
        if (file_exists(import, "/", path)) return path;
        if (of_template == NULL && strchr(name, '@') != NULL &&
            file_exists(import, "/", unit_file_or_template(import, path)))
            of_template = path;
    }
    return of_template;
}

const char *unit_find_installed(struct import *import, const char *name)
{
    return unit_find(import, unit_directories(import, search_path[0]), name);
}

/* "/srv/tree" for a unit in /srv/tree/lib/systemd/system. NULL: it is not installed. */
static const char *root_of(struct import *import, const char *directory)
{
    for (size_t i = 0; i < G_N_ELEMENTS(search_path); i++) {
        if (!g_str_has_suffix(directory, search_path[i])) continue;
        return text_keep(import, g_strndup(directory, strlen(directory) - strlen(search_path[i])));
    }
    return NULL;
}

cJSON *unit_directories(struct import *import, const char *directory)
{
    cJSON *directories = list_new(import);
    const char *root = root_of(import, directory);
    for (size_t i = 0; root != NULL && i < G_N_ELEMENTS(search_path); i++)
        list_append(directories, text_format(import, "%s%s", root, search_path[i]));
    if (root == NULL) list_append(directories, directory);
    return directories;
}

/* `stem` is the unit's name without its type. */
static struct unit *new_unit(struct draft *child, const char *path, const char *stem,
                             const char *type)
{
    struct import *import = child->import;
    const char *at = strchr(stem, '@');
    struct unit *unit = import_allocate(import, sizeof *unit);
    *unit = (struct unit){.import = import,
                          .child = child,
                          .name = text_format(import, "%s.%s", stem, type),
                          .prefix = text_keep(import, g_strndup(stem, strcspn(stem, "@"))),
                          .instance = at == NULL ? NULL : at + 1,
                          .type = type,
                          .path = path,
                          .root = root_of(import, path_directory(import, path)) ?: ""};
    return unit;
}

struct unit *unit_new(struct import *import, const char *name)
{
    const char *stem = text_match(import, name, "(?s)^(.*?)(?:\\.service)?$")[1];
    struct unit *unit = new_unit(draft_new(import, stem), import->path, stem, "service");
    unit->child->original = unit->name;
    return unit;
}

struct unit *unit_new_trigger(struct draft *child, const char *path)
{
    const char **parts = text_match(child->import, path_name(path), "(?s)^(.*?)\\.?([^.]*)$");
    return new_unit(child, path, parts[1], parts[2]);
}

/* ------------------------------------------------------------------ syntax */

void unit_add(struct unit *unit, struct unit_line line)
{
    struct unit_line *added = import_allocate(unit->import, sizeof *added);
    *added = line;
    if (unit->last == NULL) unit->first = added;
    else unit->last->next = added;
    unit->last = added;
}

static bool is_section_of(const struct unit *unit, const char *section)
{
    g_autofree char *own =
        g_strdup_printf("[%c%s]", g_ascii_toupper(unit->type[0]), unit->type + 1);
    return text_among(section, "[Unit] [Install]") || text_among(section, own);
}

static void parse_line(struct unit *unit, char *text, const char *place, const char **section)
{
    char *equals = strchr(text, '=');
    if (*text == '[') {
        if (!g_str_has_suffix(text, "]"))
            draft_lose(unit->child, LOSS_REFUSED, place, "missing ']' after the section name");
        *section = text;
    } else if (equals != NULL && is_section_of(unit, *section)) {
        *equals = '\0';
        unit_add(unit, (struct unit_line){.section = *section,
                                          .key = g_strchomp(text),
                                          .value = g_strchug(equals + 1),
                                          .place = place});
    } else if (*text != '\0' && !text_among(*section, "[X-*")) {
        draft_lose(unit->child, LOSS_NOTE, place,
                   "this line is not a %s setting and is ignored, as in systemd", unit->type);
    }
}

void unit_parse(struct unit *unit, const char *path, const char *text)
{
    struct import *import = unit->import;
    g_autoptr(GString) joined = g_string_new(NULL);
    cJSON *lines = text_lines(import, text);
    const char *section = NULL;
    unsigned number = 1;
    list_append(lines, ""); /* ends a last line that is continued */
    for (const cJSON *item = lines->child; item != NULL; item = item->next, number++) {
        const char *line = item->valuestring, *first = line + strspn(line, BLANKS);
        if (*first == '#' || *first == ';') continue;
        bool continued = false;
        for (const char *at = line; *at != '\0'; at++)
            continued = !continued && *at == '\\';
        g_string_append(joined, line);
        if (continued) {
            joined->str[joined->len - 1] = ' ';
            continue;
        }
        parse_line(unit, text_strip(import, joined->str),
                   text_format(import, "%s:%u", path_name(path), number), &section);
        g_string_truncate(joined, 0);
    }
}

/* ---------------------------------------------------------------- drop-ins */

/* Of a-b@c.service: itself, a-b@.service and a-.service. */
static cJSON *names_with_drop_ins(struct unit *unit)
{
    struct import *import = unit->import;
    cJSON *names = list_new(import);
    list_append(names, unit->name);
    if (unit->instance != NULL)
        list_append(names, text_format(import, "%s@.%s", unit->prefix, unit->type));
    for (int size = (int)strlen(unit->prefix); size > 1; size--)
        if (unit->prefix[size - 1] == '-')
            list_append(names, text_format(import, "%.*s.%s", size, unit->prefix, unit->type));
    return names;
}

/* A file hides those of the same name that are found later. */
static void find_drop_ins(struct import *import, const char *directory, const char *name,
                          GTree *found)
{
    const cJSON *paths =
        file_find(import, text_format(import, "%s/%s.d", directory, name), "*.conf");
    JSON_EACH (path, paths) {
        const char *file = path_name(path->valuestring);
        if (g_tree_lookup(found, file) == NULL)
            g_tree_insert(found, (void *)file, path->valuestring);
    }
}

void unit_parse_drop_ins(struct unit *unit)
{
    struct import *import = unit->import;
    g_autoptr(GTree) found = g_tree_new_with_data(compare_keys, NULL);
    const cJSON *directories = unit_directories(import, path_directory(import, unit->path));
    const cJSON *names = names_with_drop_ins(unit);
    JSON_EACH (directory, directories)
        JSON_EACH (name, names)
            find_drop_ins(import, directory->valuestring, name->valuestring, found);
    JSON_EACH (directory, directories)
        find_drop_ins(import, directory->valuestring, unit->type, found);
    for (GTreeNode *node = g_tree_node_first(found); node != NULL; node = g_tree_node_next(node))
        unit_parse(unit, g_tree_node_value(node), file_text(import, g_tree_node_value(node)));
}

/* -------------------------------------------------------------- specifiers */

/* Undoes systemd-escape. */
static const char *unescape(struct import *import, const char *name)
{
    GString *text = g_string_new(NULL);
    for (const char *at = name; *at != '\0'; at++) {
        if (at[0] == '\\' && at[1] == 'x' && g_ascii_isxdigit(at[2]) && g_ascii_isxdigit(at[3])) {
            int byte = g_ascii_xdigit_value(at[2]) * 16 + g_ascii_xdigit_value(at[3]);
            g_string_append_c(text, (char)byte);
            at += 3;
        } else {
            g_string_append_c(text, *at == '-' ? '/' : *at);
        }
    }
    return text_keep(import, g_string_free(text, FALSE));
}

static const char *specifier_of_machine(struct unit *unit, char letter)
{
    static const struct {
        char letter;
        const char *file, *before;
    } facts[] = {
        {'m', "/etc/machine-id", ""},
        {'v', "/proc/sys/kernel/osrelease", ""},
        {'q', "/etc/machine-info", "PRETTY_HOSTNAME="},
        {'o', "/etc/os-release", "ID="},
        {'w', "/etc/os-release", "VERSION_ID="},
        {'W', "/etc/os-release", "VARIANT_ID="},
        {'B', "/etc/os-release", "BUILD_ID="},
        {'M', "/etc/os-release", "IMAGE_ID="},
        {'A', "/etc/os-release", "IMAGE_VERSION="},
    };
    struct import *import = unit->import;
    const char *host = import->machine->host, *value = letter == 'H' ? host : NULL;
    const char *key = text_format(import, "%%%c", letter);
    if (letter == 'l' || letter == 'q')
        value = text_keep(import, g_strndup(host, strcspn(host, ".")));
    for (size_t i = 0; i < G_N_ELEMENTS(facts); i++) {
        if (facts[i].letter != letter) continue;
        const char **parts =
            text_match(import, file_optional(import, "/", facts[i].file),
                       text_format(import, "(?m)^%s\"?([^\"\n]*)", facts[i].before));
        if (parts != NULL) value = parts[1];
        else if (value == NULL) value = "";
    }
    if (value != NULL) {
        draft_lose(unit->child, LOSS_NOTE, key,
                   "this specifier was replaced by its value on this machine");
    } else if (strchr("abcdrR", letter) != NULL) {
        draft_lose(unit->child, LOSS_LOST, key,
                   "this specifier is not supported; replace it with its value");
        value = key;
    }
    return value;
}

static const char *specifier(struct unit *unit, char letter)
{
    /* %u, %h and their kin describe systemd itself, whatever User= says. */
    static const char *const fixed[128] = {
        ['%'] = "%",        ['t'] = "/run",  ['S'] = "/var/lib",   ['C'] = "/var/cache",
        ['L'] = "/var/log", ['E'] = "/etc",  ['D'] = "/usr/share", ['T'] = "/tmp",
        ['V'] = "/var/tmp", ['u'] = "root",  ['U'] = "0",          ['g'] = "root",
        ['G'] = "0",        ['h'] = "/root", ['s'] = "/bin/bash"};
    struct import *import = unit->import;
    const char *dash = strrchr(unit->prefix, '-');
    switch (letter) {
    case 'n': return unit->name;
    case 'N':
        return text_keep(import,
                         g_strndup(unit->name, strlen(unit->name) - strlen(unit->type) - 1));
    case 'p': return unit->prefix;
    case 'i': return unit->instance ?: "";
    case 'j': return dash == NULL ? unit->prefix : dash + 1;
    case 'P':
    case 'I':
    case 'J': return unescape(import, specifier(unit, g_ascii_tolower(letter)));
    case 'f': return path_from(import, "/", unescape(import, unit->instance ?: unit->prefix));
    case 'y': return unit_file_or_template(import, unit->path) + strlen(unit->root);
    case 'Y': return path_directory(import, specifier(unit, 'y'));
    default: return fixed[(int)letter] ?: specifier_of_machine(unit, letter);
    }
}

const char *unit_expand(struct unit *unit, const struct unit_line *line, const char *text)
{
    g_autoptr(GString) result = g_string_new(NULL);
    for (const char *at = text; *at != '\0' && unit->import->error == NULL; at++) {
        if (at[0] != '%' || (at[1] != '%' && !g_ascii_isalnum(at[1]))) {
            g_string_append_c(result, *at);
            continue;
        }
        const char *value = specifier(unit, *++at);
        if (value == NULL) {
            unit_ignore(unit, line);
            return NULL;
        }
        g_string_append(result, value);
    }
    return text_keep(unit->import, g_strdup(result->str));
}
