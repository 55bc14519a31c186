#include "lib/model/spec/expose.h"
#include "lib/base/address.h"
#include "lib/base/each.h"
#include "lib/base/message.h"
#include <string.h>

#define PORT_DEFAULT "http"
#define DRAIN_DEFAULT_MS 30000
#define LABEL_SIZE_MAX 63
#define HOST_SIZE_MAX 253
#define LABEL_CHARACTERS G_CSET_a_2_z G_CSET_DIGITS "_-"

/* ---------------------------------------------------------------- host names */

static bool is_host_name(const char *host, size_t size)
{
    const char *end = host + size;
    if (size > HOST_SIZE_MAX) return false;
    for (const char *label = host;; label++) {
        size_t label_size = MIN(strspn(label, LABEL_CHARACTERS), (size_t)(end - label));
        if (label_size == 0 || label_size > LABEL_SIZE_MAX) return false;
        label += label_size;
        if (label == end || *label != '.') return label == end;
    }
}

bool expose_key_fits_label(const char *workload, const char *key)
{
    size_t size = strlen(key);
    return strspn(key, LABEL_CHARACTERS) == size &&
           size + strlen(EXPOSE_KEY_SEPARATOR) + strlen(workload) <= LABEL_SIZE_MAX;
}

char *expose_wildcard_of(const char *host)
{
    const char *dot = strchr(host, '.');
    return dot != NULL ? g_strconcat("*", dot, NULL) : NULL;
}

bool expose_split_host(char *host, const char *domain, const char **workload, const char **key)
{
    size_t size = strlen(host), domain_size = strlen(domain);
    if (size <= domain_size) return false;
    char *end = host + size - domain_size - 1;
    if (*end != '.' || strcmp(end + 1, domain) != 0) return false;
    *end = '\0';
    char *dashes = g_strrstr(host, EXPOSE_KEY_SEPARATOR);
    if (strchr(host, '.') != NULL) dashes = NULL;
    *workload = dashes != NULL ? dashes + strlen(EXPOSE_KEY_SEPARATOR) : host;
    *key = dashes != NULL ? host : NULL;
    if (dashes != NULL) *dashes = '\0';
    return true;
}

/* ---------------------------------------------------------------- URLs */

static const char *authority_of(const char *url)
{
    if (g_str_has_prefix(url, "http://")) return url + strlen("http://");
    return g_str_has_prefix(url, "https://") ? url + strlen("https://") : NULL;
}

bool expose_url_is_valid(const char *url)
{
    const char *authority = authority_of(url);
    if (authority == NULL) return false;
    size_t size = strcspn(authority, ":");
    /* Nothing can precede an IP address. */
    if (!is_host_name(authority, size) || strspn(authority, G_CSET_DIGITS ".") == size)
        return false;
    return authority[size] == '\0' || address_read_port(authority + size + 1) != 0;
}

char *expose_url_domain(const char *url)
{
    const char *authority = authority_of(url);
    return g_strndup(authority, strcspn(authority, ":"));
}

/* The proxy's URL with another host. */
static char *url_with_host(const char *proxy_url, const char *host)
{
    const char *authority = authority_of(proxy_url);
    const char *port = authority + strcspn(authority, ":");
    return g_strdup_printf("%.*s%s%s", (int)(authority - proxy_url), proxy_url, host, port);
}

static char *service_host(const Brood__Expose *expose, const char *domain, const char *workload)
{
    EACH_REPEATED (const char, host, expose, hosts)
        if (!g_str_has_prefix(host, EXPOSE_WILDCARD)) return g_strdup(host);
    return g_strconcat(workload, ".", domain, NULL);
}

/* The proxy prefers such a host to a wildcard, and finds no key in it. */
static bool has_exact_host(const Brood__Expose *expose, const char *name)
{
    EACH_REPEATED (const char, host, expose, hosts)
        if (strcmp(host, name) == 0) return true;
    return false;
}

static bool leads_to_key(const char *host, const char *key)
{
    return strcmp(key, EXPOSE_ANY_KEY) == 0 || is_host_name(host, strlen(host));
}

/* Prefers the workload's own wildcards. NULL: the key fits into no host name. */
static char *key_host(const Brood__Expose *expose, const char *domain, const char *workload,
                      const char *key)
{
    EACH_REPEATED (const char, wildcard, expose, hosts) {
        if (!g_str_has_prefix(wildcard, EXPOSE_WILDCARD) || strchr(key, '.') != NULL) continue;
        g_autofree char *host = g_strconcat(key, ".", wildcard + strlen(EXPOSE_WILDCARD), NULL);
        if (leads_to_key(host, key) && !has_exact_host(expose, host)) return g_steal_pointer(&host);
    }
    if (strcmp(key, EXPOSE_ANY_KEY) != 0 && !expose_key_fits_label(workload, key)) return NULL;
    g_autofree char *host = g_strconcat(key, EXPOSE_KEY_SEPARATOR, workload, ".", domain, NULL);
    return leads_to_key(host, key) ? g_steal_pointer(&host) : NULL;
}

char *expose_workload_url(const Brood__Expose *expose, struct expose_proxy proxy,
                          const char *workload, bool is_on_demand)
{
    g_autofree char *domain = expose_url_domain(proxy.url);
    g_autofree char *host = is_on_demand && !proxy.has_key_header
                                ? key_host(expose, domain, workload, EXPOSE_ANY_KEY)
                                : service_host(expose, domain, workload);
    return url_with_host(proxy.url, host);
}

char *expose_key_url(const Brood__Expose *expose, struct expose_proxy proxy, const char *workload,
                     const char *key)
{
    if (proxy.has_key_header || !is_host_name(key, strlen(key))) return NULL;
    g_autofree char *domain = expose_url_domain(proxy.url);
    g_autofree char *host = key_host(expose, domain, workload, key);
    return host != NULL ? url_with_host(proxy.url, host) : NULL;
}

char *expose_child_url(const Brood__Expose *expose, struct expose_proxy proxy, const char *workload,
                       const char *key)
{
    if (key != NULL && !proxy.has_key_header) return expose_key_url(expose, proxy, workload, key);
    return expose_workload_url(expose, proxy, workload, false);
}

/* ---------------------------------------------------------------- the spec */

static bool declares_port(const Brood__ChildSpec *spec, const char *label)
{
    EACH_REPEATED (const Brood__PortEntry, port, spec, ports)
        if (strcmp(port->key, label) == 0) return true;
    return false;
}

void expose_imply_port(Brood__ChildSpec *spec)
{
    if (spec->expose == NULL || spec->expose->port != NULL) return;
    spec->expose->port = g_strdup(spec->n_ports == 1 ? spec->ports[0]->key : PORT_DEFAULT);
    if (spec->n_ports > 0) return;
    Brood__PortEntry *port = message_new(&brood__port_entry__descriptor);
    port->key = g_strdup(PORT_DEFAULT);
    MESSAGE_APPEND(spec, ports, port);
}

bool expose_has_port(const Brood__ChildSpec *spec, const char *label)
{
    return spec->expose != NULL && g_strcmp0(spec->expose->port, label) == 0;
}

uint32_t expose_fixed_port(const Brood__ChildSpec *spec)
{
    EACH_REPEATED (const Brood__PortEntry, port, spec, ports)
        if (expose_has_port(spec, port->key)) return port->value;
    return 0;
}

uint64_t expose_drain_ms(const Brood__ChildSpec *spec)
{
    if (spec->expose == NULL) return 0;
    return (uint64_t)MAX(spec->expose->timeout_ms, DRAIN_DEFAULT_MS);
}

static bool check_hosts(const Brood__Expose *expose, const struct json_path *at,
                        struct fault *fault)
{
    struct json_path list = json_path_key(at, "hosts");
    for (size_t i = 0; i < expose->n_hosts; i++) {
        struct json_path item = json_path_index(&list, i);
        const char *host = expose->hosts[i], *name = host;
        if (g_str_has_prefix(host, EXPOSE_WILDCARD)) name += strlen(EXPOSE_WILDCARD);
        if (!is_host_name(name, strlen(name)))
            return json_path_refuse(&item, fault,
                                    "invalid host '%.64s': expected a name in lower case, such as "
                                    "shop.example.com or *.notes.example.com, without a port",
                                    host);
    }
    return true;
}

bool expose_check(const Brood__ChildSpec *spec, const struct json_path *at, struct fault *fault)
{
    const Brood__Expose *expose = spec->expose;
    if (expose == NULL) return true;
    struct json_path path = json_path_key(at, "expose");
    const char *workload = spec->service != NULL ? spec->service : spec->name;
    if (strchr(workload, '.') != NULL || strstr(workload, EXPOSE_KEY_SEPARATOR) != NULL)
        return json_path_refuse(&path, fault,
                                "'expose' requires a name without '.' and '--', because the proxy "
                                "would read '%.64s' as a key and a service",
                                workload);
    if (expose->port == NULL || !declares_port(spec, expose->port))
        return json_path_refuse(&path, fault, "cannot expose '%.64s': must be a label from 'ports'",
                                expose->port != NULL ? expose->port : "");
    EACH_REPEATED (const char, label, spec, local_ports)
        if (expose->publish && strcmp(label, expose->port) == 0)
            return json_path_refuse_key(&path, "publish", fault,
                                        "cannot publish '%.64s': it is in 'local_ports'", label);
    return check_hosts(expose, &path, fault);
}
