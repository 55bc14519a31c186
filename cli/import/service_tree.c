/* service_tree.c — a directory of service directories: which of them their supervisor starts, and
 * the bundles and dependencies of an s6-rc source tree. */
#include "cli/import/service_directory.h"

/* From the directory `key`.d, or else from the lines of the file `key`. */
static cJSON *read_names(struct import *import, const char *service, const char *key)
{
    cJSON *names = list_new(import);
    JSON_EACH (path, file_find(import, service, text_format(import, "%s.d/*", key)))
        list_append(names, path_name(path->valuestring));
    if (names->child != NULL) return names;
    JSON_EACH (line, text_lines(import, file_optional(import, service, key))) {
        const char **name = text_match(import, line->valuestring, "^\\s*([^\\s#/][^/]*?)\\s*$");
        if (name != NULL) list_append(names, name[1]);
    }
    return names;
}

/* Appends to `names` every service that those in `names` list under `keys`, transitively. */
static void add_reachable(struct import *import, const char *tree, const char *keys, cJSON *names)
{
    const cJSON *key_list = text_split(import, keys, " ");
    size_t count = 0;
    for (const cJSON *name = names->child; name != NULL; name = name->next) {
        if (import->error != NULL) return;
        count++;
        if (!import_allows(import, count)) return;
        const char *service = path_from(import, tree, name->valuestring);
        JSON_EACH (key, key_list)
            JSON_EACH (more, read_names(import, service, key->valuestring))
                if (!list_has(names, more->valuestring)) list_append(names, more->valuestring);
    }
}

bool service_is_bundle(struct import *import, const char *path)
{
    return file_exists(import, path, "contents.d") || file_exists(import, path, "contents") ||
           text_matches(file_optional(import, path, "type"), "^bundle\\s*$");
}

cJSON *service_dependencies(struct import *import, const char *path)
{
    const char *tree = path_directory(import, path);
    cJSON *names = read_names(import, path, "dependencies"), *services = list_new(import);
    add_reachable(import, tree, "contents", names);
    JSON_EACH (name, names)
        if (!service_is_bundle(import, path_from(import, tree, name->valuestring)))
            list_append(services, name->valuestring);
    return services;
}

/* s6-overlay starts the bundles user and user2; other systems call theirs default or top. */
static cJSON *find_bundled(struct import *import, const char *tree)
{
    cJSON *names = list_new(import);
    JSON_EACH (name, text_split(import, "user user2 default top", " "))
        if (service_is_bundle(import, path_from(import, tree, name->valuestring)))
            list_append(names, name->valuestring);
    if (names->child == NULL) return NULL;
    /* A pipeline's name is a bundle that has no directory. */
    const cJSON *pipelines = file_find(import, tree, "*/pipeline-name");
    const char *keys = "contents dependencies producer-for consumer-for";
    for (int before = 0; before < cJSON_GetArraySize(names) && import->error == NULL;) {
        add_reachable(import, tree, keys, names);
        before = cJSON_GetArraySize(names);
        JSON_EACH (file, pipelines) {
            const char *last = path_name(path_directory(import, file->valuestring));
            if (list_has(names, text_strip(import, file_text(import, file->valuestring))) &&
                !list_has(names, last))
                list_append(names, last);
        }
    }
    return names;
}

/* /etc/sv has the services that are available; those that run are linked into a scan directory. */
static cJSON *find_linked(struct import *import, const char *tree)
{
    static const char *const scanned[] = {"../service", "../runit/runsvdir/default",
                                          "../runsvdir/default", "../../var/service",
                                          "../../service"};
    cJSON *names = NULL;
    for (size_t i = 0; i < G_N_ELEMENTS(scanned); i++) {
        const char *directory = path_from(import, tree, scanned[i]);
        if (import->machine->kind(directory) != FILE_DIRECTORY) continue;
        if (names == NULL) names = list_new(import);
        JSON_EACH (entry, file_find(import, directory, "*")) {
            const char *target = text_keep(import, import->machine->link(entry->valuestring));
            if (target != NULL) list_append(names, path_name(path_from(import, directory, target)));
        }
    }
    return names;
}

cJSON *service_find_enabled(struct import *import, const char *tree)
{
    cJSON *bundled = find_bundled(import, tree);
    if (bundled != NULL) return bundled;
    return text_among(path_name(tree), "sv") ? find_linked(import, tree) : NULL;
}
