#include "cli/setup/host_context.h"
#include "cli/context.h"
#include "cli/options/config_file.h"
#include <stdio.h>

static bool uses_own_server(const struct host *host, const struct context *context)
{
    return g_strcmp0(context->server_tls_dir, host->server.tls_dir) == 0;
}

static bool is_of_cluster(const struct host *host, const struct context *context)
{
    return host->cluster_id != NULL && g_strcmp0(context->cluster_id, host->cluster_id) == 0;
}

static bool store(const struct host *host, const char *name, const char *bundle, GError **error)
{
    g_autofree char *address = server_api_address(host->server.wanted);
    g_autofree char *url = g_strconcat("https://", address, NULL);
    /* The token is valid at the other servers too, which matters while this one is down. */
    g_autofree char *others = config_file_get(host->agent.wanted, "servers");
    const struct context context = {.name = (char *)name,
                                    .servers = url,
                                    .known_servers = others,
                                    .authority = (char *)bundle,
                                    .server_tls_dir = host->server.tls_dir};
    return context_store(&context, error);
}

/* The user must be able to tell which cluster the next command reaches. */
static void print_login(const char *name, const char *former_name)
{
    printf("Your context '%s' has admin rights while this machine is a server.\n", name);
    if (former_name == NULL || g_str_equal(former_name, name)) return;
    if (context_is_current(name)) printf("It replaces '%s' as the current context.\n", former_name);
    else printf("Commands without '--context %s' still go to '%s'.\n", name, former_name);
}

char *host_log_in(const struct host *host, const char *cluster, const char *bundle,
                  bool keeps_current, GError **error)
{
    g_auto(cli_context) current = {0};
    if (!context_load(NULL, &current, error)) return NULL;
    g_auto(cli_context) former = {0};
    context_load(cluster, &former, NULL);
    bool is_taken = former.token != NULL && !uses_own_server(host, &former);
    g_autofree char *name =
        is_taken ? g_strdup_printf("%.31s.%.31s", cluster, host->name) : g_strdup(cluster);
    bool is_stored = uses_own_server(host, &former) && is_of_cluster(host, &former);
    if (!is_stored) {
        if (!store(host, name, bundle, error)) return NULL;
    }
    if ((is_taken || keeps_current) && current.name != NULL) {
        if (!context_use(current.name, error)) return NULL;
    }
    print_login(name, current.name);
    return g_steal_pointer(&name);
}

/* A restored cluster has the id of the original, which may still be running on other servers. */
static bool is_login_to_cluster(const struct host *host, const struct context *context)
{
    if (context->server_tls_dir != NULL || !is_of_cluster(host, context)) return false;
    g_autofree char *servers = config_file_get(host->agent.found, "servers");
    if (servers == NULL) return true;
    g_auto(GStrv) urls = g_strsplit(servers, ",", -1);
    for (char **url = urls; *url != NULL; url++)
        if (context_has_server(context, *url)) return true;
    return false;
}

bool host_log_out(const struct host *host, GError **error)
{
    g_auto(GStrv) names = context_names(error);
    if (names == NULL) return false;
    for (char **name = names; *name != NULL; name++) {
        g_auto(cli_context) context = {0};
        if (!context_load(*name, &context, error)) return false;
        if (!is_login_to_cluster(host, &context) && !uses_own_server(host, &context)) continue;
        if (!context_remove(*name, error)) return false;
        printf("Your context '%s' has been removed.\n", *name);
    }
    return true;
}
