/* fail_errno.h — turns errno into a GError about a file. */
#ifndef BROOD_BASE_FAIL_ERRNO_H
#define BROOD_BASE_FAIL_ERRNO_H

#include <glib.h>

/* Sets the error "cannot WHAT 'PATH': CAUSE", so `what` begins with a verb. Returns false. */
bool fail_errno(GError **error, const char *what, const char *path);

#endif
