/* certificate_keeper.h — keeps the files in a server's --tls-dir current.
 *
 * A server issues its own certificate from its copy of the CA, so it needs no quorum, however long
 * it was off. Of that copy and the one in the replicated state, the newer replaces the older. This
 * is also how the CA that `brood init` has created enters the state. The certificate is also issued
 * again when the API's names change. */
#ifndef BROOD_SERVER_CERTIFICATE_KEEPER_H
#define BROOD_SERVER_CERTIFICATE_KEEPER_H

#include "controlplane/controlplane.h"
#include "controlplane/server/config.h"
#include "lib/tls/watch.h"

struct certificate_keeper;
/* Issues a certificate for `id` and the configured addresses, if the directory has a copy of the
 * CA. Blocks. A failure is only logged, because the existing certificate may still be usable. The
 * caller holds raft_directory_lock. All arguments of both functions must outlive the keeper. */
struct certificate_keeper *certificate_keeper_open(const struct config *config, uint64_t id);
/* Starts the thread that renews the certificate. `watch` watches the same directory. */
void certificate_keeper_start(struct certificate_keeper *keeper, struct controlplane *plane,
                              struct tls_watch *watch);
/* Accepts NULL. */
void certificate_keeper_close(struct certificate_keeper *keeper);

#endif
