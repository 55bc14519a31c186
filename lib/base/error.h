/* error.h — the one GError domain of this project. An error's message is for people; a caller that
 * must tell errors apart uses error_is. Pure; any thread. */
#ifndef BROOD_BASE_ERROR_H
#define BROOD_BASE_ERROR_H

#include <glib.h>

#define BROOD_ERROR g_quark_from_static_string("brood")

enum error_code {
    ERROR_FAILED,         /* none of the others */
    ERROR_INVALID,        /* the input is wrong, and trying again will not help */
    ERROR_NOT_FOUND,      /* ENOENT, or the like */
    ERROR_AGAIN,          /* temporary: trying again may help */
    ERROR_BUSY,           /* likewise, because another caller is doing the same work */
    ERROR_NO_SPACE,       /* on a disk */
    ERROR_NO_DESCRIPTORS, /* of the process or the system */
    ERROR_TOO_LARGE,      /* the input exceeds a limit */
    ERROR_TOO_NEW,        /* the input is in the format of a later version */
    ERROR_STALE,          /* the input has been superseded */
    ERROR_DAMAGED,        /* the files of the replicated log are corrupt, and must be replaced */
    ERROR_DISCONNECTED,   /* the other end of a connection is gone */
};

/* As g_set_error; `error` may be NULL. Returns false, for `return error_set(...)`. */
bool error_set(GError **error, enum error_code code, const char *format, ...) G_GNUC_PRINTF(3, 4);
/* Also recognises the errors that GLib's file functions set. False for NULL. */
bool error_is(const GError *error, enum error_code code);
enum error_code error_code_from_errno(int number);

#endif
