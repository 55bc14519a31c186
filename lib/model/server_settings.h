/* server_settings.h — the settings that all servers of a cluster share: the backup policy, the
 * names of the API, the URL of the proxy and the nodes' networks. The same message describes the
 * stored settings and a change to them; an absent field has never been set, or is not changed.
 * Pure; any thread; all arguments are borrowed. */
#ifndef BROOD_MODEL_SERVER_SETTINGS_H
#define BROOD_MODEL_SERVER_SETTINGS_H

#include "lib/model/fault.h"
#include "lib/model/schema/storage.pb-c.h"

/* Validates untrusted settings. Fails with FAULT_INVALID and the field of ClusterPatch. */
bool server_settings_check(const Brood__ServerSettings *settings, struct fault *fault);
/* The part of it for `node_networks`. */
bool server_settings_check_networks(char *const *networks, size_t count, struct fault *fault);

/* Returns `base` with the fields that `changes` sets, for message_free. */
Brood__ServerSettings *server_settings_merge(const Brood__ServerSettings *base,
                                             const Brood__ServerSettings *changes);
/* Whether `initial` sets a field that `current` does not. `initial` may be NULL. */
bool server_settings_lack(const Brood__ServerSettings *current,
                          const Brood__ServerSettings *initial);

/* The directory for automatic backups, or NULL if they are off. */
const char *server_settings_snapshot_dir(const Brood__ServerSettings *settings);

/* How visitors reach the proxy; never NULL. */
const char *server_settings_proxy_url(const Brood__ServerSettings *settings);

/* The API's names without ports and brackets, as a certificate has them; for g_strfreev. */
char **server_settings_api_hosts(const Brood__ServerSettings *settings);
/* Returns `servers`, a NULL-terminated list of host:port, followed by those of the API's names that
 * a client can connect to; for g_strfreev. A name without a port gets that of the first server. */
char **server_settings_api_addresses(const Brood__ServerSettings *settings, char *const *servers);

#endif
