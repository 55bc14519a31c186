#include "cli/options/config_file.h"
#include "base/error.h"
#include <string.h>

char *config_file;
bool option_insecure;

bool option_switch_parse(const char *name, const char *value, bool *on, GError **error)
{
    *on = value == NULL || strcmp(value, "true") == 0;
    if (*on || strcmp(value, "false") == 0) return true;
    return error_set(error, ERROR_INVALID, "%s is true or false, not '%s'", name, value);
}

gboolean option_insecure_parse(const char *name, const char *value, void *data, GError **error)
{
    (void)data;
    return option_switch_parse(name, value, &option_insecure, error);
}

char **config_file_merge(const char *file_text, int argc, char *const *argv, GError **error)
{
    g_auto(GStrv) lines = g_strsplit(file_text, "\n", -1);
    g_autoptr(GPtrArray) flags = g_ptr_array_new_with_free_func(g_free);
    g_ptr_array_add(flags, g_strdup(argv[0]));
    for (guint i = 0; lines[i] != NULL; i++) {
        char *line = g_strstrip(lines[i]);
        char *equals = strchr(line, '=');
        if (line[0] == '\0' || line[0] == '#') continue;
        if (equals == NULL || equals == line) {
            error_set(error, ERROR_INVALID,
                      "line %u of the file is not of the form 'name = value': %s", i + 1, line);
            return NULL;
        }
        *equals = '\0';
        if (strcmp(g_strchomp(line), "config") == 0) {
            error_set(error, ERROR_INVALID,
                      "line %u of the file names another file: --config is for the command line",
                      i + 1);
            return NULL;
        }
        g_ptr_array_add(flags, g_strdup_printf("--%s=%s", line, g_strchug(equals + 1)));
    }
    for (int i = 1; i < argc; i++)
        g_ptr_array_add(flags, g_strdup(argv[i]));
    g_ptr_array_add(flags, NULL);
    return (char **)g_ptr_array_steal(flags, NULL);
}

/* The value of --config, which is needed before the options are parsed. */
static const char *find_path(int argc, char *const *argv)
{
    for (int i = 1; i < argc && strcmp(argv[i], "--") != 0; i++) {
        if (g_str_has_prefix(argv[i], "--config=")) return argv[i] + strlen("--config=");
        if (strcmp(argv[i], "--config") == 0 && i + 1 < argc) return argv[i + 1];
    }
    return NULL;
}

bool config_file_insert(int *argc, char ***argv, GError **error)
{
    /* The parser removes words from its vector, so it gets a copy. volatile keeps the compiler from
     * dropping these pointers, whose memory would then be reported as leaked. */
    static char **volatile merged, **volatile parsed;
    const char *path = find_path(*argc, *argv);
    g_autofree char *text = NULL;
    if (path == NULL) return true;
    if (!g_file_get_contents(path, &text, NULL, error)) return false;
    merged = config_file_merge(text, *argc, *argv, error);
    if (merged == NULL) {
        g_prefix_error(error, "read '%s': ", path);
        return false;
    }
    *argc = (int)g_strv_length(merged);
    *argv = parsed = g_memdup2(merged, ((size_t)*argc + 1) * sizeof *merged);
    return true;
}
