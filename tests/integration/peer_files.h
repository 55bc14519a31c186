/* peer_files.h — certificates, made for a test. */
#ifndef BROOD_TESTS_INTEGRATION_PEER_FILES_H
#define BROOD_TESTS_INTEGRATION_PEER_FILES_H

#include "controlplane/peers/peer_options.h"
#include <glib.h>

/* A server's settings. Any may be NULL. */
struct peer_files {
    const char *certificate_file, *key_file, *authority_file;
    const char *cluster;
};
/* Watches the files, as a server does. The caller closes `options->credentials`. */
bool peer_files_open(const struct peer_files *files, struct peer_options *options, GError **error);

/* An authority whose key is in memory alone; its certificate in DIRECTORY/NAME.pem. */
struct peer_authority;
struct peer_authority *peer_authority_new(const char *directory, const char *name);
const char *peer_authority_path(const struct peer_authority *authority);
void peer_authority_free(struct peer_authority *authority);

/* Fills certificate_file, key_file and authority_file with new strings: a certificate for `dns`
 * (NULL: none, the name is in `common_name`). */
void peer_files_certify(struct peer_files *options, const char *directory,
                        const struct peer_authority *authority, const char *dns,
                        const char *common_name);
void peer_files_clear(struct peer_files *options);

#endif
