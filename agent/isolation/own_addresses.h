/* own_addresses.h — the IP addresses of this machine. Any thread. */
#ifndef BROOD_AGENT_ISOLATION_OWN_ADDRESSES_H
#define BROOD_AGENT_ISOLATION_OWN_ADDRESSES_H

#include <glib.h>

/* Returns the addresses of all interfaces as texts, except loopback and link-local ones, for
 * g_ptr_array_unref. Returns NULL with errno if they cannot be listed. */
GPtrArray *own_addresses_list(void);

#endif
