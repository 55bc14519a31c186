/* key_keeper.h — the thread that carries out this server's part of a rotation of the secrets key,
 * as controlplane/decide/key_steps.h decides it. */
#ifndef BROOD_SERVER_KEY_KEEPER_H
#define BROOD_SERVER_KEY_KEEPER_H

#include "controlplane/controlplane.h"
#include "controlplane/key_file.h"
#include "lib/tls/watch.h"

struct key_keeper;
/* Starts the thread for server `id`. All arguments must outlive the keeper; `tls` is NULL in an
 * open cluster. Returns NULL with an error. */
struct key_keeper *key_keeper_open(struct controlplane *plane, struct key_file *file, uint64_t id,
                                   struct tls_watch *tls, GError **error);
/* Joins the thread. Accepts NULL. */
void key_keeper_close(struct key_keeper *keeper);

#endif
