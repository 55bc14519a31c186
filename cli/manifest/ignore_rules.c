#include "cli/manifest/ignore_rules.h"
#include <fnmatch.h>
#include <string.h>

#define ANY_DEPTH "**"
#define BYTE_ORDER_MARK "\xef\xbb\xbf"

struct rule {
    char **names; /* a pattern for each part of a path, or ANY_DEPTH */
    bool includes, needs_directory;
};

static void rule_free(void *data)
{
    struct rule *rule = data;
    g_strfreev(rule->names);
    g_free(rule);
}

static void strip_end(char *line)
{
    size_t size = strlen(line);
    if (size > 0 && line[size - 1] == '\r') size--;
    while (size > 0 && line[size - 1] == ' ' && (size == 1 || line[size - 2] != '\\'))
        size--;
    line[size] = '\0';
}

static struct rule *rule_new(char *line)
{
    struct rule *rule = g_new0(struct rule, 1);
    rule->includes = *line == '!';
    if (rule->includes) line++;
    rule->needs_directory = g_str_has_suffix(line, "/");
    if (rule->needs_directory) line[strlen(line) - 1] = '\0';
    const char *start = strchr(line, '/') == NULL ? ANY_DEPTH "/" : "";
    /* At the end, ANY_DEPTH means what is in a directory, but not the directory itself. */
    const char *end = g_str_has_suffix(line, "/" ANY_DEPTH) ? "/*" : "";
    g_autofree char *pattern = g_strconcat(start, line + (*line == '/'), end, NULL);
    rule->names = g_strsplit(pattern, "/", -1);
    return rule;
}

GPtrArray *ignore_rules_parse(const char *text)
{
    GPtrArray *rules = g_ptr_array_new_with_free_func(rule_free);
    g_auto(GStrv) lines = g_strsplit(text, "\n", -1);
    for (char **each = lines; *each != NULL; each++) {
        char *line =
            *each + (g_str_has_prefix(*each, BYTE_ORDER_MARK) ? strlen(BYTE_ORDER_MARK) : 0);
        strip_end(line);
        if (*line != '\0' && *line != '#') g_ptr_array_add(rules, rule_new(line));
    }
    return rules;
}

static bool names_match(char *const *patterns, char *const *names)
{
    if (*patterns == NULL) return *names == NULL;
    if (strcmp(*patterns, ANY_DEPTH) == 0)
        return names_match(patterns + 1, names) ||
               (*names != NULL && names_match(patterns, names + 1));
    return *names != NULL && fnmatch(*patterns, *names, 0) == 0 &&
           names_match(patterns + 1, names + 1);
}

bool ignore_rules_exclude(const GPtrArray *rules, const char *path, bool is_directory)
{
    g_auto(GStrv) names = g_strsplit(path, "/", -1);
    for (guint i = rules->len; i-- > 0;) {
        const struct rule *rule = rules->pdata[i];
        if (rule->needs_directory && !is_directory) continue;
        if (names_match(rule->names, names)) return !rule->includes;
    }
    return false;
}
