/* daemon_client.h — recognizes commands whose processes a daemon takes over, so that brood cannot
 * end them. See command_scan.h for what is examined. Pure. */
#ifndef BROOD_MODEL_SPEC_DAEMON_CLIENT_H
#define BROOD_MODEL_SPEC_DAEMON_CLIENT_H

#include "lib/model/json/json_path.h"
#include "lib/model/schema/spec.pb-c.h"
#include <glib.h>

/* What brood says instead of claiming that it has stopped a child with `may_run_twice`. */
#define DAEMON_CLIENT_DOUBT "what it started through a daemon may still be running"

/* Returns false with a fault below `at` if the command or a start hook asks a container daemon to
 * start something and the spec lacks `may_run_twice`, or if that field is combined with `fence`. */
bool daemon_client_check(const Brood__ChildSpec *spec, const struct json_path *at,
                         struct fault *fault);

/* Appends the warnings about a valid spec's command to `warnings`, as strings for g_free. */
void daemon_client_warn(const Brood__ChildSpec *spec, GPtrArray *warnings);

#endif
