/* watch.h — the credentials in force for HTTP. A thread of its own reads the files every second,
 * so that nobody who uses them waits for a disk. Unusable files are logged, and the last good ones
 * stay in force. Any thread. */
#ifndef BROOD_TLS_WATCH_H
#define BROOD_TLS_WATCH_H

#include "tls/credentials.h"

struct tls_watch;
/* Reads the files at once, with the errors of tls_credentials_read. Copies `files`. */
struct tls_watch *tls_watch_open(const struct tls_files *files, GError **error);
/* After its last user. Accepts NULL. */
void tls_watch_close(struct tls_watch *watch);

/* A reference for the caller. NULL if `watch` is NULL. */
struct tls_credentials *tls_watch_current(struct tls_watch *watch);

static inline const char *tls_scheme(const struct tls_watch *watch)
{
    return watch != NULL ? "https" : "http";
}

#endif
