#include "lib/base/metric_label.h"
#include <glib.h>

char *metric_label_escape(const char *value)
{
    GString *escaped = g_string_new(NULL);
    for (const char *at = value; *at != '\0'; at++) {
        if (*at == '"' || *at == '\\' || *at == '\n') g_string_append_c(escaped, '\\');
        g_string_append_c(escaped, *at == '\n' ? 'n' : *at);
    }
    return g_string_free(escaped, FALSE);
}
