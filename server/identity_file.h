/* identity_file.h — server.json: who this server is, as a document. */
#ifndef BROOD_SERVER_IDENTITY_FILE_H
#define BROOD_SERVER_IDENTITY_FILE_H

#include "server/first_start.h"

/* Of a server that has none yet; for brood__server_self__free_unpacked. */
Brood__ServerSelf *identity_file_new(const struct join_options *options);
/* What a kept document and the flags contradict each other in, as the end of a sentence about the
 * file; NULL when in nothing. For g_free. */
char *identity_file_contradiction(const Brood__ServerSelf *kept,
                                  const struct join_options *options);
/* Writes the one of a server that begins a cluster of its own. */
bool identity_file_begin(const struct join_options *options, GError **error);

/* The server of this directory is known under other addresses from now on; NULL: under the same.
 * For one that is the only server of its cluster. */
bool identity_file_readdress(const char *data_dir, const char *raft, const char *http,
                             GError **error);
/* Where the others know the API of this directory's server; NULL: nothing says it. For g_free. */
char *identity_file_http(const char *data_dir);

#endif
