/* default_account.h — creates the account of children whose spec names no user. */
#ifndef BROOD_CLI_SETUP_DEFAULT_ACCOUNT_H
#define BROOD_CLI_SETUP_DEFAULT_ACCOUNT_H

#include <glib.h>
#include <stdbool.h>

/* Creates the user and group DEFAULT_USER_NAME as the package does, unless the user exists. They
 * get DEFAULT_USER_ID if that is free. Needs root, groupadd and useradd. Blocks; main thread only.
 */
bool default_account_provide(GError **error);

#endif
