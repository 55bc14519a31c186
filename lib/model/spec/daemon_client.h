/* daemon_client.h — recognizes commands that ask a daemon to start a container. The container is
 * then no descendant of the child, and brood cannot end it. Pure. */
#ifndef BROOD_MODEL_SPEC_DAEMON_CLIENT_H
#define BROOD_MODEL_SPEC_DAEMON_CLIENT_H

#include "lib/model/schema/spec.pb-c.h"

/* Returns a static warning that names a safe form, or NULL. It examines the words of the command,
 * including those of an inline shell script, but reads no files. */
const char *daemon_client_warning(const Brood__ChildSpec *spec);

#endif
