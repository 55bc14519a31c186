#include "base/fail_errno.h"

#include <errno.h>

bool fail_errno(GError **error, const char *what, const char *path)
{
    int code = errno;
    g_set_error(error, G_FILE_ERROR, g_file_error_from_errno(code), "%s '%s': %s", what, path,
                g_strerror(code));
    return false;
}
