#include "cli/setup/host_probe.h"
#include "lib/client/client.h"
#include "lib/tls/managed.h"
#include "lib/tls/watch.h"

char *daemon_read_bundle(const struct daemon *daemon)
{
    AS_OWNER(daemon);
    g_autofree char *path = g_build_filename(daemon->tls_dir, TLS_DIRECTORY_BUNDLE, NULL);
    char *bundle = NULL;
    g_file_get_contents(path, &bundle, NULL, NULL);
    return bundle;
}

bool daemon_probe(const struct daemon *daemon, const char *servers, const char *path,
                  struct api_response *response)
{
    AS_OWNER(daemon);
    g_autofree char *bundle = g_build_filename(daemon->tls_dir, TLS_DIRECTORY_BUNDLE, NULL);
    g_autofree char *chain = g_build_filename(daemon->tls_dir, TLS_DIRECTORY_CERTIFICATE, NULL);
    g_autofree char *key = g_build_filename(daemon->tls_dir, TLS_DIRECTORY_KEY, NULL);
    const struct tls_files files = {.authority = bundle, .certificate = chain, .key = key};
    g_autoptr(GError) error = NULL;
    struct tls_watch *tls = tls_watch_open(&files, &error);
    if (tls == NULL) return false;
    int exit_code = EXIT_DONE;
    bool succeeded = false;
    struct api *api = api_open_at(&(struct context){.servers = (char *)servers}, &exit_code);
    if (api != NULL) {
        client_set_tls(api_client(api), tls);
        api_limit(api, PROBE_TIMEOUT_MS);
        succeeded = api_get(api, path, response);
    }
    api_close(api);
    tls_watch_close(tls);
    return succeeded;
}
