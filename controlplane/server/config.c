#include "controlplane/server/config.h"
#include "controlplane/server_status.h"
#include "lib/base/address.h"
#include "lib/base/error.h"
#include "lib/base/proxy.h"
#include "lib/model/spec/spec.h"
#include "lib/tls/managed.h"
#include <string.h>

static bool refuse(GError **error, const char *flag, const char *why)
{
    return error_set(error, ERROR_INVALID, "--%s %s", flag, why);
}

static bool check_range(const char *flag, gint64 value, gint64 least, gint64 most, GError **error)
{
    if (value >= least && value <= most) return true;
    return error_set(error, ERROR_INVALID,
                     "--%s is %" G_GINT64_FORMAT ", but must be between %" G_GINT64_FORMAT
                     " and %" G_GINT64_FORMAT,
                     flag, value, least, most);
}

static bool refuse_address(GError **error, const char *flag, const char *address, const char *why)
{
    return error_set(error, ERROR_INVALID, "--%s '%s' %s", flag, address, why);
}

static bool check_tls(struct config *config, GError **error)
{
    if (config->tls_dir != NULL) {
        if (config->tls_cert != NULL)
            return refuse(error, "tls-dir", "cannot be combined with --tls-cert");
        if (config->tls_key != NULL)
            return refuse(error, "tls-dir", "cannot be combined with --tls-key");
        if (config->tls_ca != NULL)
            return refuse(error, "tls-dir", "cannot be combined with --tls-ca");
        config->tls_cert = g_build_filename(config->tls_dir, TLS_DIRECTORY_CERTIFICATE, NULL);
        config->tls_key = g_build_filename(config->tls_dir, TLS_DIRECTORY_KEY, NULL);
        config->tls_ca = g_build_filename(config->tls_dir, TLS_DIRECTORY_BUNDLE, NULL);
    }
    const char *const given[] = {config->tls_cert, config->tls_key, config->tls_ca};
    static const char *const flags[] = {"tls-cert", "tls-key", "tls-ca"};
    for (size_t i = 0; i < G_N_ELEMENTS(given); i++) {
        for (size_t j = 0; j < G_N_ELEMENTS(given); j++) {
            if (given[i] != NULL || given[j] == NULL) continue;
            return error_set(error, ERROR_INVALID, "--%s is required with --%s", flags[i],
                             flags[j]);
        }
    }
    return true;
}

static bool check_address(const char *flag, const char *address, GError **error)
{
    const char *colon = address != NULL ? strrchr(address, ':') : NULL;
    if (address == NULL) return refuse(error, flag, "is required");
    if (strstr(address, "://") != NULL)
        return refuse_address(error, flag, address, "must be host:port, without a URL scheme");
    if (colon == NULL || !address_is_host(address, (size_t)(colon - address)))
        return refuse_address(error, flag, address, "must be host:port");
    if (address_read_port(colon + 1) == 0)
        return refuse_address(error, flag, address, "must have a port between 1 and 65535");
    return true;
}

bool config_check_advertised(const char *flag, char **address, GError **error)
{
    if (!check_address(flag, *address, error)) return false;
    if (strcmp(flag, "raft") == 0 && g_str_has_prefix(*address, "localhost:")) {
        char *quad = g_strconcat("127.0.0.1", *address + strlen("localhost"), NULL);
        g_free(*address);
        *address = quad;
    }
    if (!address_is_wildcard(*address)) return true;
    return refuse_address(error, flag, *address,
                          "is a wildcard address, which other servers cannot connect to");
}

static bool check_raft(struct config *config, GError **error)
{
    if (!config_check_advertised("raft", &config->raft, error)) return false;
    if (g_strcmp0(config->raft, config->http) == 0)
        return refuse_address(error, "raft", config->raft, "must differ from --http");
    return true;
}

bool config_is_closed(const struct config *config)
{
    return config->tls_cert != NULL;
}

static bool check_loopback(const char *flag, const char *address, GError **error)
{
    if (address_is_loopback(address)) return true;
    return refuse_address(error, flag, address,
                          "is not a loopback address, so anyone who can reach it could run any "
                          "program on the nodes; set up a secured cluster with 'brood init', or "
                          "use --tls-cert, --tls-key and --tls-ca, or --insecure");
}

static bool check_exposure(const struct config *config, GError **error)
{
    if (config_is_closed(config))
        return !config->insecure || refuse(error, "insecure", "cannot be combined with TLS");
    if (config->admin_token_file != NULL)
        return refuse(error, "admin-token-file", "requires TLS; an open server needs no token");
    if (config->insecure) return true;
    if (!check_loopback("http", config->http, error)) return false;
    return check_loopback("raft", config->raft, error);
}

static bool normalise_proxies(struct config *config, GError **error)
{
    for (char **proxy = config->trusted_proxies; proxy != NULL && *proxy != NULL; proxy++) {
        char address[INET6_ADDRSTRLEN];
        if (!proxy_parse_address(*proxy, address))
            return refuse_address(error, "trusted-proxy", *proxy, "is not an IP address");
        g_free(*proxy);
        *proxy = g_strdup(address);
    }
    return true;
}

/* Strips the spaces around the commas, and rejects malformed and repeated addresses. */
static bool normalise_join(struct config *config, int *count, GError **error)
{
    *count = 0;
    if (config->join == NULL) return true;
    g_auto(GStrv) addresses = g_strsplit(config->join, ",", -1);
    for (; addresses[*count] != NULL; *count += 1) {
        const char *address = g_strstrip(addresses[*count]);
        if (!check_address("join", address, error)) return false;
        for (int i = 0; i < *count; i++)
            if (strcmp(addresses[i], address) == 0)
                return refuse_address(error, "join", address, "is given twice");
    }
    if (*count == 0) return refuse(error, "join", "must list at least one server");
    g_free(config->join);
    config->join = g_strjoinv(",", addresses);
    return true;
}

static bool join_names_this(const struct config *config)
{
    const char *own = config->advertise_http != NULL ? config->advertise_http : config->http;
    g_auto(GStrv) addresses = g_strsplit(config->join, ",", -1);
    return g_strv_contains((const char *const *)addresses, own);
}

/* With --bootstrap-expect, --join lists all initial servers; the server's own address may be
 * omitted. Without it, a server that is not listed in --join joins a running cluster. */
static bool check_join(struct config *config, GError **error)
{
    int count;
    if (!normalise_join(config, &count, error)) return false;
    if (config->bootstrap_expect == 0) {
        config->joins = count > 0 && !join_names_this(config);
        config->bootstrap_expect = config->joins ? 0 : MAX(count, 1);
        return true;
    }
    if (config->bootstrap_expect > 1 && count == 0)
        return refuse(error, "join", "is required when --bootstrap-expect is greater than 1");
    if (count > config->bootstrap_expect || count < config->bootstrap_expect - 1)
        return error_set(error, ERROR_INVALID,
                         "--join must list exactly the initial servers: it lists %d, but "
                         "--bootstrap-expect is %d",
                         count, config->bootstrap_expect);
    return true;
}

bool config_check(struct config *config, GError **error)
{
    if (config->data_dir == NULL || config->data_dir[0] == '\0')
        return refuse(error, "data-dir", "is required");
    if (!check_range("id", config->id, 1, G_MAXINT32, error)) return false;
    if (!check_address("http", config->http, error)) return false;
    if (!check_tls(config, error)) return false;
    if (!check_raft(config, error)) return false;
    if (!check_range("bootstrap-expect", config->bootstrap_expect, 0, 9, error)) return false;
    if (!check_join(config, error)) return false;
    if (config->advertise_http == NULL) config->advertise_http = g_strdup(config->http);
    if (!check_address("advertise-http", config->advertise_http, error)) return false;
    if (address_is_wildcard(config->advertise_http)) {
        return refuse(
            error, "advertise-http",
            "must be set to an address that others can reach when --http is a wildcard address");
    }
    if (!normalise_proxies(config, error)) return false;
    if (!check_exposure(config, error)) return false;
    struct fault fault;
    if (config->name != NULL && !name_check(config->name, "", &fault))
        return error_set(error, ERROR_INVALID, "--name: %s", fault.detail);
    if (config->cluster_name != NULL && !name_check(config->cluster_name, "", &fault))
        return error_set(error, ERROR_INVALID, "--cluster-name: %s", fault.detail);
    if (!check_range("lease-ms", config->lease_ms, LIMIT_LEASE_MIN_MS, LIMIT_LEASE_MAX_MS, error))
        return false;
    if (!check_range("election-ms", config->election_ms, 100, 60000, error)) return false;
    if (!check_range("heartbeat-ms", config->heartbeat_ms, 10, config->election_ms / 3, error))
        return false;
    if (!check_range("snapshot-threshold", config->snapshot_threshold, 64, 1000000, error))
        return false;
    if (!check_range("snapshot-trailing", config->snapshot_trailing, 16, 1000000, error))
        return false;
    return check_range("http-threads", config->http_threads, 1, HTTP_THREADS_MAX, error);
}
