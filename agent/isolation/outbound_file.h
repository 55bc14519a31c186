/* outbound_file.h — keeps the OUTBOUND_FILE current, from which runners and gateways learn the
 * cluster's `node_networks` and the addresses of the servers. Loop thread only. */
#ifndef BROOD_AGENT_ISOLATION_OUTBOUND_FILE_H
#define BROOD_AGENT_ISOLATION_OUTBOUND_FILE_H

#include "lib/model/schema/agent.pb-c.h"

struct outbound_file;
/* Copies `data_dir`, which is the agent's. */
struct outbound_file *outbound_file_open(const char *data_dir);
/* Leaves the file for the running children. Accepts NULL. */
void outbound_file_close(struct outbound_file *file);
/* Call it for each grant, with its `parameters` or NULL, and the URLs of the servers. It writes
 * only after a change, or if the last write has failed. */
void outbound_file_update(struct outbound_file *file, const Brood__LeaseParameters *parameters,
                          char *const *urls);

#endif
