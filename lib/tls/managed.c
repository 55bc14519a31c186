#include "lib/tls/managed.h"
#include "lib/tls/issue.h"

bool tls_directory_store(const char *directory, const char *bundle, const char *certificate,
                         GError **error)
{
    g_autofree char *bundle_path = g_build_filename(directory, TLS_DIRECTORY_BUNDLE, NULL);
    g_autofree char *path = g_build_filename(directory, TLS_DIRECTORY_CERTIFICATE, NULL);
    if (!tls_write_certificate(bundle_path, bundle, error)) return false;
    return tls_write_certificate(path, certificate, error);
}
