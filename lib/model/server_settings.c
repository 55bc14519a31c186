#include "lib/model/server_settings.h"
#include "lib/base/address.h"
#include "lib/base/address_range.h"
#include "lib/base/hex.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"
#include "lib/model/spec/expose.h"
#include <glib.h>
#include <string.h>

#define WILDCARD "*."
#define ANY_PORT "1"
#define KEY_DIGITS 64

/* Returns HOST:PORT for HOST or HOST:PORT, for g_free. */
static char *add_default_port(const char *name, const char *port)
{
    bool has_port = strchr(name, ':') != NULL && !g_str_has_suffix(name, "]");
    return has_port ? g_strdup(name) : g_strconcat(name, ":", port, NULL);
}

/* This is strict because a name that cannot be put into a certificate would prevent every server
 * from renewing its own. */
static bool is_dns_name(const char *host)
{
    return g_regex_match_simple("^(?!-)[a-zA-Z0-9_-]{1,63}(\\.(?!-)[a-zA-Z0-9_-]{1,63})*\\z", host,
                                G_REGEX_RAW, 0);
}

static bool is_api_name(const char *name)
{
    char host[ADDRESS_HOST_SIZE], port[ADDRESS_PORT_SIZE];
    if (strlen(name) > LIMIT_API_NAME_BYTES) return false;
    if (g_str_has_prefix(name, WILDCARD)) return is_dns_name(name + strlen(WILDCARD));
    g_autofree char *address = add_default_port(name, ANY_PORT);
    if (!address_is_reachable(address)) return false;
    if (!address_split(address, host, port)) return false;
    return is_dns_name(host) || g_hostname_is_ip_address(host);
}

static bool check_api_names(const Brood__ServerSettings *settings, struct fault *fault)
{
    if (settings->n_api_names > LIMIT_API_NAMES)
        return fault_set(fault, FAULT_INVALID, "/api_names", "the API can have at most %d names",
                         LIMIT_API_NAMES);
    for (size_t i = 0; i < settings->n_api_names; i++) {
        if (is_api_name(settings->api_names[i])) continue;
        g_autofree char *field = g_strdup_printf("/api_names/%zu", i);
        g_autofree char *name = g_strescape(settings->api_names[i], NULL);
        return fault_set(fault, FAULT_INVALID, field,
                         "invalid API name '%.64s': expected HOST, HOST:PORT or *.DOMAIN, with "
                         "brackets around an IPv6 address",
                         name);
    }
    return true;
}

bool server_settings_check_networks(char *const *networks, size_t count, struct fault *fault)
{
    if (count > LIMIT_NODE_NETWORKS)
        return fault_set(fault, FAULT_INVALID, "/node_networks",
                         "there can be at most %d node networks", LIMIT_NODE_NETWORKS);
    for (size_t i = 0; i < count; i++) {
        struct address_range range;
        const char *problem = address_range_parse(networks[i], &range);
        if (problem == NULL && range.port == 0) continue;
        g_autofree char *field = g_strdup_printf("/node_networks/%zu", i);
        g_autofree char *text = g_strescape(networks[i], NULL);
        return fault_set(fault, FAULT_INVALID, field,
                         "invalid node network '%.64s': expected an IP address, or the first "
                         "address of a range and its prefix, such as 203.0.113.0/24",
                         text);
    }
    return true;
}

static bool is_directory_name(const char *path)
{
    for (const char *at = path; *at != '\0'; at++)
        if (g_ascii_iscntrl(*at)) return false;
    return path[0] == '/' && strlen(path) <= LIMIT_SNAPSHOT_DIR_BYTES &&
           g_utf8_validate(path, -1, NULL);
}

bool server_settings_check(const Brood__ServerSettings *settings, struct fault *fault)
{
    const char *directory = server_settings_snapshot_dir(settings);
    if (directory != NULL && !is_directory_name(directory))
        return fault_set(fault, FAULT_INVALID, "/snapshot_dir",
                         "the snapshot directory must be an absolute path of at most %d bytes, "
                         "without control characters",
                         LIMIT_SNAPSHOT_DIR_BYTES);
    if (settings->has_snapshot_every_ms &&
        (settings->snapshot_every_ms < LIMIT_SNAPSHOT_EVERY_MIN_MS ||
         settings->snapshot_every_ms > LIMIT_SNAPSHOT_EVERY_MAX_MS))
        return fault_set(fault, FAULT_INVALID, "/snapshot_every_ms",
                         "the interval between snapshots must be between 1s and 7d");
    if (settings->has_snapshot_keep &&
        (settings->snapshot_keep < 1 || settings->snapshot_keep > LIMIT_SNAPSHOT_KEEP))
        return fault_set(fault, FAULT_INVALID, "/snapshot_keep",
                         "the number of snapshots to keep must be between 1 and %d",
                         LIMIT_SNAPSHOT_KEEP);
    if (settings->proxy_url != NULL && !expose_url_is_valid(settings->proxy_url))
        return fault_set(fault, FAULT_INVALID, "/proxy_url",
                         "the proxy's URL must be http://DOMAIN[:PORT] or https://DOMAIN[:PORT], "
                         "in lower case and without a path, such as https://apps.example.com");
    const char *key = settings->recovery_public_key;
    if (key != NULL && (strlen(key) != KEY_DIGITS || strspn(key, HEX_DIGITS) != KEY_DIGITS))
        return fault_set(fault, FAULT_INVALID, "/recovery_public_key",
                         "the public key must have %d hexadecimal digits in lower case",
                         KEY_DIGITS);
    if (!server_settings_check_networks(settings->node_networks, settings->n_node_networks, fault))
        return false;
    return check_api_names(settings, fault);
}

Brood__ServerSettings *server_settings_merge(const Brood__ServerSettings *base,
                                             const Brood__ServerSettings *changes)
{
    Brood__ServerSettings merged = *base;
    if (changes->snapshot_dir != NULL) merged.snapshot_dir = changes->snapshot_dir;
    if (changes->has_snapshot_every_ms)
        MESSAGE_SET(&merged, snapshot_every_ms, changes->snapshot_every_ms);
    if (changes->has_snapshot_keep) MESSAGE_SET(&merged, snapshot_keep, changes->snapshot_keep);
    if (changes->proxy_url != NULL) merged.proxy_url = changes->proxy_url;
    if (changes->recovery_public_key != NULL)
        merged.recovery_public_key = changes->recovery_public_key;
    if (changes->sets_api_names) {
        MESSAGE_SET(&merged, sets_api_names, true);
        MESSAGE_BORROW(&merged, api_names, changes);
    }
    if (changes->sets_node_networks) {
        MESSAGE_SET(&merged, sets_node_networks, true);
        MESSAGE_BORROW(&merged, node_networks, changes);
    }
    return message_copy(&merged.base);
}

bool server_settings_lack(const Brood__ServerSettings *current,
                          const Brood__ServerSettings *initial)
{
    if (initial == NULL) return false;
    message_autofree Brood__ServerSettings *merged = server_settings_merge(initial, current);
    return !message_equal(&merged->base, &current->base);
}

const char *server_settings_snapshot_dir(const Brood__ServerSettings *settings)
{
    const char *directory = settings->snapshot_dir;
    return directory != NULL && directory[0] != '\0' ? directory : NULL;
}

const char *server_settings_proxy_url(const Brood__ServerSettings *settings)
{
    return settings->proxy_url != NULL ? settings->proxy_url : EXPOSE_URL_DEFAULT;
}

char **server_settings_api_hosts(const Brood__ServerSettings *settings)
{
    g_autoptr(GStrvBuilder) hosts = g_strv_builder_new();
    EACH_REPEATED (const char, name, settings, api_names) {
        char host[ADDRESS_HOST_SIZE], port[ADDRESS_PORT_SIZE];
        g_autofree char *address = add_default_port(name, ANY_PORT);
        if (g_str_has_prefix(name, WILDCARD)) g_strv_builder_add(hosts, name);
        else if (address_split(address, host, port)) g_strv_builder_add(hosts, host);
    }
    return g_strv_builder_end(hosts);
}

char **server_settings_api_addresses(const Brood__ServerSettings *settings, char *const *servers)
{
    char host[ADDRESS_HOST_SIZE], port[ADDRESS_PORT_SIZE];
    g_autoptr(GStrvBuilder) addresses = g_strv_builder_new();
    g_strv_builder_addv(addresses, (const char **)servers);
    if (servers[0] == NULL) return g_strv_builder_end(addresses);
    if (!address_split(servers[0], host, port)) return g_strv_builder_end(addresses);
    EACH_REPEATED (const char, name, settings, api_names) {
        if (g_str_has_prefix(name, WILDCARD)) continue;
        g_autofree char *address = add_default_port(name, port);
        if (!g_strv_contains((const char *const *)servers, address))
            g_strv_builder_add(addresses, address);
    }
    return g_strv_builder_end(addresses);
}
