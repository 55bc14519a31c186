/* credential_watch.h — reads the files by which servers know each other again: every two seconds,
 * and before each connection. So what an operator has replaced is in force at once, and no server
 * has to be started anew. What cannot be used is told, and the last good files stay in force.
 *
 * They are read in a thread of libuv's pool: a disk that stands still delays a connection by
 * CREDENTIAL_WAIT_MS, and nothing else. Loop thread only. */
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
/* Once closed, or never opened. NULL is taken. */
void credential_watch_free(struct credential_watch *watch);

void credential_watch_open(struct credential_watch *watch, uv_loop_t *loop);
/* `closed(data)` comes from the loop. */
void credential_watch_close(struct credential_watch *watch, void (*closed)(void *data));

/* Has the files read, beginning after this call; credential_watch_has_looked(…, the number that is
 * returned) says when that is done. */
uint64_t credential_watch_look(struct credential_watch *watch);
bool credential_watch_has_looked(const struct credential_watch *watch, uint64_t look);

/* In force; the watch's. */
struct peer_credentials *credential_watch_current(const struct credential_watch *watch);
/* Why what the files hold now is not in force; NULL: it is. */
const char *credential_watch_fault(const struct credential_watch *watch);

#endif
