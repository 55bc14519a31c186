/* credential_watch.h — reloads the secret and the certificate every two seconds, and before each
 * connection, so that they can be rotated without a restart. Unusable files are reported, and the
 * last good ones stay in use.
 *
 * A thread of libuv's pool reads them: a stalled disk delays a connection by CREDENTIAL_WAIT_MS,
 * and nothing else. Loop thread only. */
#ifndef BROOD_CONTROLPLANE_PEERS_CREDENTIAL_WATCH_H
#define BROOD_CONTROLPLANE_PEERS_CREDENTIAL_WATCH_H

#include "controlplane/peers/peer_credentials.h"
#include <stdbool.h>
#include <uv.h>

#define CREDENTIAL_LOOK_MS 2000
#define CREDENTIAL_WAIT_MS 50

struct credential_watch;
/* Reads the files at once; `options` are copied. `looked(data)` is called from the loop each time
 * that they have been read. */
struct credential_watch *credential_watch_new(const struct peer_options *options,
                                              void (*looked)(void *data), void *data,
                                              GError **error);
/* Once closed, or never opened. Accepts NULL. */
void credential_watch_free(struct credential_watch *watch);

void credential_watch_open(struct credential_watch *watch, uv_loop_t *loop);
/* `closed(data)` comes from the loop. */
void credential_watch_close(struct credential_watch *watch, void (*closed)(void *data));

/* Asks for a read that begins after this call. Returns its number, for the next function. */
uint64_t credential_watch_look(struct credential_watch *watch);
bool credential_watch_has_looked(const struct credential_watch *watch, uint64_t look);

/* The credentials in use; borrowed. */
struct peer_credentials *credential_watch_current(const struct credential_watch *watch);
/* Why what the files hold now is not in use; NULL: it is. */
const char *credential_watch_fault(const struct credential_watch *watch);

#endif
