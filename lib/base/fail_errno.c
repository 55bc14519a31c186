#include "lib/base/fail_errno.h"
#include "lib/base/error.h"

#include <errno.h>

bool fail_errno(GError **error, const char *what, const char *path)
{
    int code = errno;
    return error_set(error, error_code_from_errno(code), "cannot %s '%s': %s", what, path,
                     g_strerror(code));
}
