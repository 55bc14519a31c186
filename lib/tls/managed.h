/* managed.h — the files in a --tls-dir, which the cluster keeps current. Blocks; any thread. */
#ifndef BROOD_TLS_MANAGED_H
#define BROOD_TLS_MANAGED_H

#include <glib.h>

#define TLS_DIRECTORY_BUNDLE "ca.pem"
#define TLS_DIRECTORY_CERTIFICATE "cert.pem"
#define TLS_DIRECTORY_KEY "key.pem"
#define TLS_DIRECTORY_AUTHORITY "authority" /* on servers: see controlplane/authority.h */
#define TLS_DIRECTORY_API_NAMES "api-names" /* one on each line, for a start without a quorum */
#define TLS_DIRECTORY_URL "url" /* on servers: the address of the API at the last start */

/* Replaces the trusted CAs and then the certificate, each atomically and durably. A machine that
 * has a certificate from a new CA therefore trusts that CA, even after a crash. */
bool tls_directory_store(const char *directory, const char *bundle, const char *certificate,
                         GError **error);

#endif
