/* fail_errno.h — what errno says of a file, as an error. */
#ifndef BROOD_BASE_FAIL_ERRNO_H
#define BROOD_BASE_FAIL_ERRNO_H

#include <glib.h>
#include <stdbool.h>

/* "WHAT 'PATH': why". Returns false. */
bool fail_errno(GError **error, const char *what, const char *path);

#endif
