#include "lib/model/manifest/key_files.h"
#include "lib/model/spec/spec.h"
#include <glib.h>

char *key_files_parse(const char *text, uint64_t *key_index)
{
    const char *separator = strchr(text, '@');
    if (separator == NULL) return NULL;
    g_autofree char *name = g_strndup(text, (gsize)(separator - text));
    if (!name_is_valid(name)) return NULL;
    if (!g_ascii_string_to_unsigned(separator + 1, 10, 1, G_MAXUINT64, key_index, NULL))
        return NULL;
    return g_steal_pointer(&name);
}

bool files_name_is_valid(const char *text)
{
    uint64_t key_index;
    g_autofree char *worker = key_files_parse(text, &key_index);
    return worker != NULL || name_is_valid(text);
}
