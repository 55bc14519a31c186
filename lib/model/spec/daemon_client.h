/* daemon_client.h — recognizes commands whose processes a daemon takes over, so that brood may be
 * unable to end them: the clients of container daemons, and su (through logind). It also
 * recognizes a detached container, which would end at once. Pure. */
#ifndef BROOD_MODEL_SPEC_DAEMON_CLIENT_H
#define BROOD_MODEL_SPEC_DAEMON_CLIENT_H

#include "lib/model/schema/spec.pb-c.h"

/* Returns a static warning that names a safe form, or NULL. It examines the words of the command,
 * including those of an inline shell script, but reads no files. */
const char *daemon_client_warning(const Brood__ChildSpec *spec);

#endif
