#include "agent/isolation/decide/resolv_conf.h"
#include "agent/isolation/decide/gateway_program.h"
#include "lib/base/address.h"
#include "lib/base/address_range.h"
#include <arpa/inet.h>
#include <glib.h>
#include <string.h>

#define KEYWORD "nameserver"
#define DEFAULT_SERVER "127.0.0.1" /* see resolv.conf(5) */

struct in6_addr name_server_alias(unsigned number)
{
    g_assert(number < NAME_SERVER_ALIASES);
    struct in6_addr alias;
    inet_pton(AF_INET6, number < NAME_SERVERS_MAX ? "::ffff:" PRIVATE_IP4_ALIAS : PRIVATE_IP6_ALIAS,
              &alias);
    alias.s6_addr[sizeof alias - 1] += (uint8_t)(number % NAME_SERVERS_MAX);
    return alias;
}

int name_server_find_alias(const struct in6_addr *address)
{
    if (address_scope_of(address) != ADDRESS_SPECIAL) return -1;
    for (unsigned number = 0; number < NAME_SERVER_ALIASES; number++) {
        struct in6_addr alias = name_server_alias(number);
        if (IN6_ARE_ADDR_EQUAL(address, &alias)) return (int)number;
    }
    return -1;
}

static void add_server(struct name_servers *servers, GString *edited, const char *text)
{
    /* A packet cannot name an interface. libslirp adds that of the first IPv6 name server. */
    struct in6_addr address =
        address_parse_mapped(strchr(text, '%') != NULL ? PRIVATE_IP6_RESOLVER : text);
    if (IN6_IS_ADDR_UNSPECIFIED(&address)) return;
    unsigned first = IN6_IS_ADDR_V4MAPPED(&address) ? 0 : NAME_SERVERS_MAX;
    for (unsigned number = first; number < first + NAME_SERVERS_MAX; number++) {
        if (!IN6_IS_ADDR_UNSPECIFIED(&servers->addresses[number])) continue;
        servers->addresses[number] = address;
        struct in6_addr alias = name_server_alias(number);
        g_autofree char *alias_text = address_range_format_one(&alias, 0);
        g_string_append_printf(edited, KEYWORD " %s\n", alias_text);
        return;
    }
}

static struct name_servers edit(const char *text, GString *edited)
{
    struct name_servers servers = {0};
    bool has_server = false;
    g_auto(GStrv) lines = g_strsplit(text, "\n", -1);
    for (char **line = lines; *line != NULL; line++) {
        if (!g_str_has_prefix(*line, KEYWORD)) {
            if (**line != '\0') g_string_append_printf(edited, "%s\n", *line);
            continue;
        }
        char *server = g_strchug(*line + strlen(KEYWORD));
        server[strcspn(server, " \t\r#;")] = '\0';
        add_server(&servers, edited, server);
        has_server = true;
    }
    if (!has_server) add_server(&servers, edited, DEFAULT_SERVER);
    return servers;
}

struct name_servers resolv_conf_name_servers(const char *text)
{
    g_autoptr(GString) edited = g_string_new(NULL);
    return edit(text, edited);
}

char *resolv_conf_for_private_network(const char *text)
{
    GString *edited = g_string_new(NULL);
    edit(text, edited);
    return g_string_free(edited, FALSE);
}
