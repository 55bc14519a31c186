#include "cli/setup/host_probe.h"
#include "agent/records/store.h"
#include "cli/options/config_file.h"
#include "lib/base/message.h"
#include "lib/client/client.h"
#include "lib/client/endpoints.h"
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

void server_urls_add(GString *urls, const char *list)
{
    g_auto(GStrv) servers = g_strsplit_set(list != NULL ? list : "", ", \n", -1);
    for (char **server = servers; *server != NULL; server++) {
        if (**server == '\0' || g_str_has_prefix(*server, "http://")) continue;
        g_autofree char *url = endpoints_prefer_tls(*server);
        g_auto(GStrv) present = g_strsplit(urls->str, ",", -1);
        if (!g_strv_contains((const char *const *)present, url))
            g_string_append_printf(urls, "%s%s", urls->len > 0 ? "," : "", url);
    }
}

void daemon_add_known_servers(GString *urls, const struct daemon *agent)
{
    g_autofree char *given = config_file_get(agent->found, "servers");
    if (given == NULL || !agent->has_certificate) return;
    AS_OWNER(agent);
    g_autofree char *learned = store_read_servers(agent->data_dir, given);
    server_urls_add(urls, learned);
    server_urls_add(urls, given);
}

char *host_find_working_server(const struct host *host, uint64_t before_era_id)
{
    g_autoptr(GString) known = g_string_new(NULL);
    daemon_add_known_servers(known, &host->agent);
    g_auto(GStrv) servers = g_strsplit(known->str, ",", -1);
    for (char **server = servers; *server != NULL; server++) {
        g_auto(api_response) response = {0};
        if (!daemon_probe(&host->agent, *server, "/v1/cluster/era", &response)) continue;
        message_autofree Brood__ServerEra *found =
            api_decode(&response, &brood__server_era__descriptor);
        if (found == NULL || found->era_id >= before_era_id) continue;
        api_response_clear(&response);
        if (daemon_probe(&host->agent, *server, "/readyz", &response)) return g_strdup(*server);
    }
    return NULL;
}
