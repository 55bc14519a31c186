/* libexec.h — finds the programs that brood runs itself, such as brood-warden. */
#ifndef BROOD_CLI_LIBEXEC_H
#define BROOD_CLI_LIBEXEC_H

#include <glib.h>

/* Tries this program's directory, a relocated installation, and the configured one, in this order.
 * Returns an absolute path for g_free, or NULL with an error that names the places. */
char *libexec_find(const char *name, GError **error);

#endif
