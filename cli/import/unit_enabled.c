/* unit_enabled.c — which units systemd starts at boot: those that the boot targets pull in,
 * directly or through other units. */
#include "cli/import/unit.h"

/* systemd adds some of the dependencies among these by itself. */
static const char boot_targets[] = "default.target graphical.target multi-user.target basic.target "
                                   "sysinit.target timers.target sockets.target paths.target";

struct search {
    struct import *import;
    const cJSON *directories; /* the first one wins */
    cJSON *started;           /* names; the list grows while it is walked */
};

static void add(struct search *search, const char *name)
{
    if (*name == '\0' || strchr(name, '/') != NULL || list_has(search->started, name)) return;
    if (!import_allows(search->import, (size_t)cJSON_GetArraySize(search->started))) return;
    list_append(search->started, name);
}

static void add_named_in_file(struct search *search, const char *path)
{
    static const char pattern[] =
        "(?ms)\\A.*?^[ \t]*(Wants|Requires|BindsTo|Upholds)[ \t]*=([^\n]*)";
    struct import *import = search->import;
    g_autoptr(GString) bytes = import->machine->read(path, NULL);
    const char *text = bytes != NULL ? bytes->str : "", **parts;
    for (; (parts = text_match(import, text, pattern)) != NULL; text += strlen(parts[0]))
        JSON_EACH (word, text_split(import, parts[2], BLANKS))
            add(search, word->valuestring);
}

/* Adds the units that `name` starts. False if it is masked. */
static bool add_pulled_in(struct search *search, const char *name)
{
    static const char *const links[] = {"wants", "requires", "upholds"};
    struct import *import = search->import;
    const char *found = unit_find(import, search->directories, name);
    const char *file = found == NULL ? NULL : unit_file_or_template(import, found);
    const char *target = file == NULL ? NULL : text_keep(import, import->machine->link(file));
    if (text_among(target, "/dev/null")) return false;
    if (target != NULL && strchr(name, '@') == NULL) add(search, path_name(target)); /* an alias */
    if (file != NULL) add_named_in_file(search, file);
    if (found != NULL && text_matches(name, "\\.(timer|socket|path)$"))
        add(search, unit_started_by(import, found));
    JSON_EACH (item, search->directories) {
        const char *own = path_from(import, item->valuestring, name);
        const cJSON *paths = file_find(import, text_format(import, "%s.d", own), "*.conf");
        JSON_EACH (path, paths)
            add_named_in_file(search, path->valuestring);
        for (size_t i = 0; i < G_N_ELEMENTS(links); i++) {
            paths = file_find(import, text_format(import, "%s.%s", own, links[i]), "*");
            JSON_EACH (path, paths)
                add(search, path_name(path->valuestring));
        }
    }
    return true;
}

cJSON *unit_find_enabled(struct import *import, const char *directory)
{
    struct search search = {import, unit_directories(import, directory),
                            text_split(import, boot_targets, " ")};
    bool is_installed = search.directories->child->next != NULL ||
                        tree_first(file_find(import, directory, "*.target.wants")) != NULL;
    if (!is_installed) return NULL;
    cJSON *enabled = list_new(import);
    for (const cJSON *name = search.started->child; name && !import->error; name = name->next)
        if (add_pulled_in(&search, name->valuestring)) list_append(enabled, name->valuestring);
    return enabled;
}
