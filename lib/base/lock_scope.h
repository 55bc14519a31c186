/* lock_scope.h — a lock that is released at the end of the enclosing block. */
#ifndef BROOD_BASE_LOCK_SCOPE_H
#define BROOD_BASE_LOCK_SCOPE_H

#include <glib.h>

/* Locks a GMutex. At most once in a function. */
#define LOCK_SCOPE(mutex) G_GNUC_UNUSED g_autoptr(GMutexLocker) locker = g_mutex_locker_new(mutex)

#endif
