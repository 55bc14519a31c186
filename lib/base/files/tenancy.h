/* tenancy.h — gives each successive tenant of a path its own directory. Blocks; any thread.
 *
 * A tenant is a number other than 0, and succeeds the tenants with the same *holder*, which is a
 * name. The directory NAME belongs to the tenant and holder in its *stamp*, the
 * symbolic link .NAME@ beside it. The directories of other tenants are kept as NAME@TENANT. The
 * stamp is outside the directory, because its user must not be able to change it, and because some
 * programs refuse a directory that is not empty. */
#ifndef BROOD_BASE_FILES_TENANCY_H
#define BROOD_BASE_FILES_TENANCY_H

#include <stdint.h>

/* Gives `path`, which is relative to the open directory `at` or AT_FDCWD, to `tenant`. Another
 * tenant's directory is set aside, and one that was set aside for this tenant returns. A directory
 * without a stamp is adopted, and that of another holder is shared as it is. No directory is
 * created or deleted, and the call can be repeated after a crash. Returns false with errno. */
bool tenancy_claim(int at, const char *path, const char *holder, uint64_t tenant);
/* Returns where the tenant's directory is now, for g_free; or NULL if it has none. */
char *tenancy_find(const char *path, uint64_t tenant);
/* Returns the tenant in the stamp of `path`, or 0 if there is none. */
uint64_t tenancy_current(const char *path);
/* Removes the stamp if `path` no longer exists. Must not run during a claim of that path. */
void tenancy_forget(const char *path);

#endif
