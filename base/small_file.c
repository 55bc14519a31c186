#include "base/small_file.h"

#include <sys/stat.h>

char *small_file_read(const char *path, GError **error)
{
    char *text = NULL;
    return g_file_get_contents(path, &text, NULL, error) ? g_strstrip(text) : NULL;
}

bool small_file_is_public(const char *path)
{
    struct stat status;
    return stat(path, &status) == 0 && (status.st_mode & S_IRWXO) != 0;
}
