#include "lib/model/manifest/key_files.h"
#include "lib/model/file_name.h"
#include "lib/model/manifest/replica.h"
#include <glib.h>

char *key_files_parse(const char *text, uint64_t *key_index)
{
    const char *key = key_name_key(text);
    g_autofree char *head = key != NULL ? key_name_service(text) : g_strdup(text);
    char *separator = strchr(head, '@');
    if (separator == NULL) return NULL;
    *separator = '\0';
    if (!g_ascii_string_to_unsigned(separator + 1, 10, 1, G_MAXUINT64, key_index, NULL))
        return NULL;
    g_autofree char *name = key != NULL ? key_name(head, key) : g_strdup(head);
    return child_name_is_valid(name) ? g_steal_pointer(&name) : NULL;
}

bool files_name_is_valid(const char *text)
{
    uint64_t key_index;
    g_autofree char *owner = key_files_parse(text, &key_index);
    return owner != NULL || child_name_is_valid(text);
}

char *files_name_to_entry(const char *text)
{
    uint64_t key_index;
    g_autofree char *owner = key_files_parse(text, &key_index);
    if (owner == NULL) return g_strdup(file_name_of(text).text);
    return g_strdup_printf("%s@%" G_GUINT64_FORMAT, file_name_of(owner).text, key_index);
}

char *files_name_of_entry(const char *entry)
{
    const char *index = strchrnul(entry, '@');
    g_autofree char *file = g_strndup(entry, (gsize)(index - entry));
    g_autofree char *name = child_name_of_file(file);
    if (name == NULL || *index == '\0') return g_steal_pointer(&name);
    g_autofree char *service = key_name_service(name);
    g_autofree char *text = service != NULL
                                ? g_strconcat(service, index, "/", key_name_key(name), NULL)
                                : g_strdup(entry);
    return files_name_is_valid(text) ? g_steal_pointer(&text) : NULL;
}
