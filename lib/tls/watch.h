/* watch.h — a process's current credentials, for HTTP and for Raft alike. A periodic task rereads
 * the files every second, so that they can be replaced without a restart and no user waits for a
 * disk. Unusable files are logged, and the last good ones stay in use. Any thread. */
#ifndef BROOD_TLS_WATCH_H
#define BROOD_TLS_WATCH_H

#include "lib/tls/credentials.h"

#define TLS_ERROR_SIZE 512 /* enough for tls_watch_get_error, unless the paths are very long */

struct tls_watch;
/* Reads the files at once, with the errors of tls_credentials_read. Copies `files`. */
struct tls_watch *tls_watch_open(const struct tls_files *files, GError **error);
/* Call it after the last use. Accepts NULL. */
void tls_watch_close(struct tls_watch *watch);

/* Returns a reference for the caller; NULL if `watch` is NULL. */
struct tls_credentials *tls_watch_current(struct tls_watch *watch);
/* Copies the reason why the files on disk are not in use; "" if they are, or `watch` is NULL. */
void tls_watch_get_error(struct tls_watch *watch, char *text, size_t size);

/* Requests a read that begins after this call, and returns a ticket for tls_watch_has_reloaded.
 * Does not wait. Returns 0 if `watch` is NULL. */
uint64_t tls_watch_reload(struct tls_watch *watch);
bool tls_watch_has_reloaded(struct tls_watch *watch, uint64_t ticket);
/* `reloaded(data)` is called after each requested read, from the task's thread and with a lock
 * held: it only wakes a loop. There is one listener; NULL removes it. Accepts a NULL `watch`. */
void tls_watch_set_listener(struct tls_watch *watch, void (*reloaded)(void *data), void *data);

static inline const char *tls_scheme(const struct tls_watch *watch)
{
    return watch != NULL ? "https" : "http";
}

#endif
