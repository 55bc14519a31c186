/* helper_user.h — gives up root in one of brood's helper processes. Header only. */
#ifndef BROOD_BASE_PROC_HELPER_USER_H
#define BROOD_BASE_PROC_HELPER_USER_H

#include <grp.h>
#include <unistd.h>

#define NOBODY_UID 65534

/* Takes `id` as the user and only group of the process, or "nobody" in a user namespace that does
 * not map `id`. Returns false with errno. */
static inline bool helper_user_become(uid_t id)
{
    if (setgroups(0, NULL) != 0) return false;
    if (setresgid(id, id, id) == 0) return setresuid(id, id, id) == 0;
    if (setresgid(NOBODY_UID, NOBODY_UID, NOBODY_UID) != 0) return false;
    return setresuid(NOBODY_UID, NOBODY_UID, NOBODY_UID) == 0;
}

#endif
