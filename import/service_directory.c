/* service_directory.c — a directory with a `run` program, for runit, s6 or daemontools. */
#include "import/reader.h"

static const struct {
    const char *pattern, *formats;
    enum loss_kind kind;
    const char *text;
} extras[] = {
    {"finish", "runit s6", LOSS_LOST,
     "it is not run; if it can do without its arguments, add it to hooks.after_stop"},
    {"control/?", "runit", LOSS_LOST, "it is not run; set stop_signal or reload instead"},
    {"notification-fd", "s6", LOSS_LOST,
     "that descriptor is not open; remove its use from run, and set ready"},
    {"check", "runit", LOSS_NOTE, "only sv ran it; it could become ready.command"},
    {"log/run", "*", LOSS_NOTE, "brood keeps the output itself; read it with brood logs"},
    {"max-death-tally", "s6", LOSS_NOTE, "it limits nothing by itself, and is left out"},
};

/* The variables in the directory that `run` gives to chpst -e, envdir or s6-envdir. */
static void convert_environment(struct draft *child)
{
    struct import *import = child->import;
    g_autoptr(GString) run = import->machine->read(path_from(import, child->path, "run"), NULL);
    const char **use = text_match(import, run == NULL ? NULL : run->str,
                                  "(?m)^[^#\n]*?(?:chpst(?: +-[^e ]\\S*(?: +[^- ]\\S*)?)* +-e "
                                  "*|envdir +)([\\w./][\\w./-]*)\\s");
    if (use == NULL) return;
    cJSON *env = map_new(import);
    const cJSON *paths = file_find(import, path_from(import, child->path, use[1]), "*");
    for (const cJSON *path = tree_first(paths); path != NULL; path = path->next) {
        g_autoptr(GString) value = import->machine->read(path->valuestring, NULL);
        if (value == NULL || value->len == 0) continue; /* an empty file unsets */
        const char *end = memchr(value->str, '\n', value->len);
        size_t size = end == NULL ? value->len : (size_t)(end - value->str);
        while (size > 0 && (value->str[size - 1] == ' ' || value->str[size - 1] == '\t'))
            size--;
        for (size_t i = 0; i < size; i++)
            if (value->str[i] == '\0') value->str[i] = '\n';
        map_set(env, path_name(path->valuestring), g_string_truncate(value, size)->str);
    }
    draft_set(child, "env", env, text_format(import, "%s, which run reads again", use[1]));
}

static void convert_s6(struct draft *child)
{
    struct import *import = child->import;
    const char *signal = file_optional(import, child->path, "down-signal") ?: "";
    const char *timeout = file_optional(import, child->path, "timeout-kill") ?: "";
    g_autofree char *upper = g_ascii_strup(text_strip(import, signal), -1);
    draft_set_stop_signal(child, text_signal(upper), "down-signal");
    double timeout_ms = text_integer(text_strip(import, timeout), 10);
    if (timeout_ms > 0) draft_set_number(child, "shutdown_ms", timeout_ms, "timeout-kill");
    const cJSON *needed = file_find(import, child->path, "dependencies.d/*");
    for (const cJSON *path = tree_first(needed); path != NULL; path = path->next)
        list_append(child->after, path_name(path->valuestring));
}

void service_directory_read(struct import *import, const char *text G_GNUC_UNUSED)
{
    const char *name = path_name(import->path), *format = import->format;
    struct draft *child = draft_new(import, import->options->name ?: name);
    bool is_s6 = strcmp(format, "s6") == 0;
    cJSON *command = list_new(import);
    list_append(command, "./run");
    if (is_s6) list_append(command, name);
    draft_set(child, "command", command, text_format(import, "as %s starts it", format));
    draft_set_text(child, "cwd", child->path, "the service directory");
    convert_environment(child);
    draft_note_inherited(child);
    draft_set_text(child, "restart", "permanent", "whatever its exit code");
    draft_set_delay(child, 1000, "one start a second at most");
    draft_set_number(child, "shutdown_ms", -1, text_format(import, "%s never kills", format));
    if (is_s6) convert_s6(child);
    draft_lose(child, LOSS_NOTE, "run", "%s lets subprocesses outlive it; brood ends them", format);
    for (size_t i = 0; i < G_N_ELEMENTS(extras); i++) {
        if (!text_among(format, extras[i].formats)) continue;
        const cJSON *paths = file_find(import, child->path, extras[i].pattern);
        for (const cJSON *path = tree_first(paths); path != NULL; path = path->next) {
            /* Each pattern is as long as what it matches. */
            const char *file = strchr(path->valuestring, '\0') - strlen(extras[i].pattern);
            draft_lose(child, extras[i].kind, file, "%s", extras[i].text);
        }
    }
    if (file_exists(import, child->path, "down")) draft_leave_out(child, "down");
}
