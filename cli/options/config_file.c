#include "cli/options/config_file.h"
#include "lib/base/error.h"
#include <string.h>

/* config_file_expand has read the file before the options are parsed. */
static bool parse_nothing(const struct cli_option *option, const char *text, GError **error)
{
    (void)option, (void)text, (void)error;
    return true;
}

const struct cli_option config_file_options[] = {
    {"config", 0, OPTION(parse_nothing, NULL, "FILE"),
     "Read options from this file of 'name = value' lines; the command line overrides the file"},
    {0},
};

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
            error_set(error, ERROR_INVALID, "line %u is not of the form 'name = value': %s", i + 1,
                      line);
            return NULL;
        }
        *equals = '\0';
        if (strcmp(g_strchomp(line), "config") == 0) {
            error_set(error, ERROR_INVALID, "line %u: 'config' is allowed only on the command line",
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

char **config_file_expand(char *const *argv, GError **error)
{
    int argc = (int)g_strv_length((char **)argv);
    const char *path = find_path(argc, argv);
    g_autofree char *text = NULL;
    if (path == NULL) return g_strdupv((char **)argv);
    if (!g_file_get_contents(path, &text, NULL, error)) return NULL;
    char **merged = config_file_merge(text, argc, argv, error);
    if (merged == NULL) g_prefix_error(error, "cannot read '%s': ", path);
    return merged;
}

/* Returns the index of the last line of the form PREFIXname = value, or -1. */
static int find_line(char *const *lines, const char *prefix, const char *name)
{
    g_autofree char *pattern = g_strdup_printf("^\\s*%s\\Q%s\\E\\s*=", prefix, name);
    int at = (int)g_strv_length((char **)lines) - 1;
    while (at >= 0 && !g_regex_match_simple(pattern, lines[at], G_REGEX_RAW, 0))
        at--;
    return at;
}

char *config_file_get(const char *file_text, const char *name)
{
    g_auto(GStrv) lines = g_strsplit(file_text, "\n", -1);
    int at = find_line(lines, "", name);
    return at >= 0 ? g_strstrip(g_strdup(strchr(lines[at], '=') + 1)) : NULL;
}

static char *append_line(const char *file_text, const char *name, const char *value)
{
    bool ends_line = *file_text == '\0' || g_str_has_suffix(file_text, "\n");
    return g_strdup_printf("%s%s%s = %s\n", file_text, ends_line ? "" : "\n", name, value);
}

char *config_file_set(const char *file_text, const char *name, const char *value)
{
    g_autofree char *former = config_file_get(file_text, name);
    if (g_strcmp0(former, value) == 0) return g_strdup(file_text);
    g_auto(GStrv) lines = g_strsplit(file_text, "\n", -1);
    int at = find_line(lines, former != NULL ? "" : "#", name);
    if (at < 0) return append_line(file_text, name, value);
    g_free(lines[at]);
    lines[at] = value != NULL ? g_strdup_printf("%s = %s", name, value)
                              : g_strdup_printf("#%s = %s", name, former);
    return g_strjoinv("\n", lines);
}

char *config_file_set_pair(const char *file_text, const char *name, const char *pair)
{
    g_auto(GStrv) lines = g_strsplit(file_text, "\n", -1);
    g_autofree char *prefix = g_strdup_printf("\\Q%s\\E\\s*=\\s*", name);
    g_autofree char *key = g_strndup(pair, strcspn(pair, "="));
    int at = find_line(lines, prefix, key);
    if (at < 0) return append_line(file_text, name, pair);
    g_free(lines[at]);
    lines[at] = g_strdup_printf("%s = %s", name, pair);
    return g_strjoinv("\n", lines);
}
