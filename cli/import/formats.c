/* formats.c — finds the services at a path, and the reader for each. */
#include "cli/import/service_directory.h"
#include "cli/import/unit.h"

/* The first matching row wins. File names are tried first, and then the content. */
static const struct format {
    const char *name;
    reader_function *read;
    const char *file_name, *content; /* regular expressions */
} formats[] = {
    {"systemd", systemd_read, "\\.service$", "(?m)^[ \t]*\\[(Unit|Service|Socket|Timer)\\]"},
    {"supervisord", supervisord_read, "^supervisord\\.conf$",
     "(?m)^\\[((program|fcgi-program|eventlistener|group):|supervisord\\]|include\\])"},
    {"compose", compose_read, "^(docker-)?compose\\.ya?ml$",
     "(?m)^services:[ \t]*($|[#{&])|\"services\"\\s*:\\s*\\{"},
    {"pm2", pm2_read, "^(ecosystem|pm2)\\.(config\\.)?([cm]?js|json|ya?ml)$",
     "(?m)^apps *:[ \t]*($|[#[])|^- +(name|script) *:|\"(apps|script)\"\\s*:|"
     "\\A\\s*\\{\\s*apps|module\\.exports|^export default"},
    {"procfile", procfile_read, "^Procfile$",
     "(?m)\\A(?![\\s\\S]*^children:)[\\s\\S]*?^[\\w-]+:.*\\S"},
    {"crontab", crontab_read, "^crontab$",
     "(?m)^[ \t]*(@[a-z]+|([\\d*][^ \t\n]*[ \t]+){3}[^ \t\n]+[ \t]+[^ \t\n]+)[ \t]+\\S"},
    {"cron.d", crontab_read, NULL, NULL},
    {"honcho", procfile_read, NULL, NULL},
    {"runit", service_directory_read, NULL, NULL},
    {"s6", service_directory_read, NULL, NULL},
    {"daemontools", service_directory_read, NULL, NULL},
    {NULL, NULL, NULL, NULL},
};

static const struct format *format_named(struct import *import, const char *name)
{
    cJSON *names = list_new(import);
    for (const struct format *format = formats; format->name != NULL; format++) {
        if (g_strcmp0(format->name, name) == 0) return format;
        list_append(names, format->name);
    }
    import_fail(import, "unknown format; --format must be one of %s",
                list_join(import, names, ", "));
    return NULL;
}

/* `text` may be NULL. */
static const char *format_of_file(const char *path, const char *text)
{
    if (crontab_format_of(path) != NULL) return crontab_format_of(path);
    for (const struct format *format = formats; format->file_name != NULL; format++)
        if (text_matches(path_name(path), format->file_name)) return format->name;
    for (const struct format *format = formats; format->content != NULL; format++)
        if (text_matches(text, format->content)) return format->name;
    return NULL;
}

/* Returns NULL if `path` is not the directory of a single service. */
static const char *format_of_directory(struct import *import, const char *path)
{
    static const char *const of_s6[] = {
        "notification-fd", "down-signal", "timeout-kill", "timeout-finish",
        "max-death-tally", "event",       "type",         "../.s6-svscan"};
    const char *run = path_from(import, path, "run");
    if (import->machine->kind(run) != FILE_PRESENT)
        return file_exists(import, path, "type") && file_exists(import, path, "up") ? "s6" : NULL;
    for (size_t i = 0; i < G_N_ELEMENTS(of_s6); i++)
        if (file_exists(import, path, of_s6[i])) return "s6";
    g_autoptr(GString) script = import->machine->read(run, NULL);
    return script != NULL && text_matches(script->str, "execlineb|\\bs6-") ? "s6" : "runit";
}

static void read_as(struct import *import, const char *path, const char *found, const char *text)
{
    import->path = path;
    const struct format *format = format_named(import, import->options->format ?: found);
    if (import->error != NULL) return;
    if ((format->read == service_directory_read) != (text == NULL)) {
        import_fail(import, "format '%s' requires a %s as input", format->name,
                    text == NULL ? "file" : "directory");
        return;
    }
    guint before = import->children->len;
    import->format = format->name;
    format->read(import, text);
    if (import->children->len > before && text_matches(text, "[^\n}\\]]$")) {
        draft_lose(import->children->pdata[import->children->len - 1], LOSS_NOTE, path_name(path),
                   "the file does not end with a newline; check that it is not truncated");
    }
}

static void read_file(struct import *import, const char *path)
{
    const char *text = file_text(import, unit_file_or_template(import, path));
    read_as(import, path, format_of_file(path, text), text);
}

/* The format of a file found in a directory. Returns NULL for an alias of a unit, which is not a
 * separate service. */
static const char *format_of_entry(struct import *import, const char *path)
{
    if (text_matches(path, "\\.(conf|ini)$")) {
        const char *whole = path_from(import, path, "../supervisord.conf"); /* includes the rest */
        if (strcmp(path, whole) != 0 && file_exists(import, "/", whole)) return NULL;
        g_autoptr(GString) bytes = import->machine->read(path, NULL);
        const char *format = format_of_file(path, bytes ? bytes->str : file_text(import, path));
        return text_among(format, "supervisord") ? format : NULL;
    }
    const char *target = text_keep(import, import->machine->link(path));
    bool alias = text_matches(target, "[^@]\\.service$|^/dev/null$") &&
                 strcmp(path_name(target), path_name(path)) != 0;
    return alias ? NULL : format_of_file(path, NULL);
}

/* `enabled` lists the names that the supervisor starts; NULL means all. For a template, its enabled
 * instances are read. */
static void read_entry(struct import *import, const char *path, const char *format,
                       const cJSON *enabled)
{
    const char *name = path_name(path), **template = text_match(import, name, "^(.*@)\\.service$");
    bool has_instance = false;
    for (const cJSON *item = template ? tree_first(enabled) : NULL; item; item = item->next) {
        const char *instance = path_from(import, path_directory(import, path), item->valuestring);
        if (!g_str_has_prefix(item->valuestring, template[1]) ||
            !text_matches(item->valuestring, "@[^%]+\\.service$"))
            continue;
        has_instance = true;
        if (!file_exists(import, "/", instance)) read_file(import, instance);
    }
    if (has_instance) return;
    import->is_disabled = enabled != NULL && !list_has(enabled, name);
    if (import->machine->kind(path) == FILE_DIRECTORY) read_as(import, path, format, NULL);
    else read_file(import, path);
    import->is_disabled = false;
}

/* Such a trigger is read with its service. A masked one starts nothing. */
static bool starts_neighbour(struct import *import, const char *trigger)
{
    const char *name = unit_started_by(import, trigger);
    const char *path = path_from(import, path_directory(import, trigger), name);
    return *name == '\0' || (g_str_has_suffix(name, ".service") &&
                             file_exists(import, "/", unit_file_or_template(import, path)));
}

/* Whether a directory entry that no reader handles matters to the source supervisor, and so must be
 * reported. */
static bool is_unread(struct import *import, const char *path, bool among_services,
                      const cJSON *enabled_units)
{
    if (import->machine->kind(path) == FILE_DIRECTORY)
        return among_services && !service_is_bundle(import, path);
    const char **parts =
        text_match(import, path, "^(.*)\\.(socket|mount|automount|swap|timer|path)$");
    if (parts != NULL && text_among(parts[2], "timer path") && starts_neighbour(import, path))
        return false;
    /* A service reports the socket of its own name. */
    if (parts == NULL || (text_among(parts[2], "socket") &&
                          file_exists(import, "/", text_format(import, "%s.service", parts[1]))))
        return false;
    return enabled_units == NULL || list_has(enabled_units, path_name(path));
}

static void read_directory(struct import *import, const char *directory)
{
    const char *requested = import->options->format;
    const struct format *only = requested == NULL ? NULL : format_named(import, requested);
    const cJSON *entries = file_find(import, directory, "*");
    const cJSON *units = unit_find_enabled(import, directory);
    const cJSON *services = service_find_enabled(import, directory);
    cJSON *others = list_new(import);
    bool has_services = false;
    JSON_EACH (entry, entries) {
        const char *path = entry->valuestring;
        bool is_directory = import->machine->kind(path) == FILE_DIRECTORY;
        const char *found =
            is_directory ? format_of_directory(import, path) : format_of_entry(import, path);
        if (found == NULL) list_append(others, path);
        if (found == NULL || (only != NULL && only->read != format_named(import, found)->read))
            continue;
        has_services = has_services || is_directory;
        const cJSON *enabled = NULL;
        if (is_directory) enabled = services;
        else if (text_among(found, "systemd")) enabled = units;
        read_entry(import, path, found, enabled);
    }
    import->path = directory;
    JSON_EACH (entry, others)
        if (is_unread(import, entry->valuestring, has_services, units))
            import_lose(import, path_name(entry->valuestring),
                        "not imported; check whether a service needs it");
}

/* Returns the path of the service that a timer or path unit starts. */
static const char *service_of_trigger(struct import *import, const char *path)
{
    import->path = path;
    file_text(import, unit_file_or_template(import, path)); /* fails if it cannot be read */
    const char *name = unit_started_by(import, path);
    const cJSON *directories = unit_directories(import, path_directory(import, path));
    const char *service =
        text_matches(name, "^[^/]+\\.service$") ? unit_find(import, directories, name) : NULL;
    if (*name == '\0') import_fail(import, "the unit is empty or masked");
    if (service == NULL)
        import_fail(import, "the unit starts %s, but no such service was found", name);
    return service ?: path;
}

void import_path(struct import *import, const char *given)
{
    const char *here = import->machine->directory;
    const char *path = strcmp(given, "-") == 0 ? given : path_from(import, here, given);
    guint before = import->children->len;
    import->path = path;
    if (text_matches(given, "^[^/]+\\.(service|timer|path)$") &&
        !file_exists(import, here, unit_file_or_template(import, path))) {
        path = unit_find_installed(import, given) ?: path;
    }
    if (text_matches(path, "\\.(timer|path)$")) path = service_of_trigger(import, path);
    if (strcmp(path_name(path), "run") == 0 && import->machine->kind(path) == FILE_PRESENT)
        path = path_directory(import, path);
    if (*path != '/' || import->machine->kind(path) != FILE_DIRECTORY) {
        read_file(import, path);
    } else {
        const char *found = format_of_directory(import, path);
        if (found != NULL) read_as(import, path, found, NULL);
        else read_directory(import, path);
    }
    import->path = path;
    if (import->children->len == before) import_fail(import, "no services found");
}
