#include "agent/isolation/decide/resolv_conf.h"
#include "agent/isolation/decide/gateway_program.h"
#include <glib.h>
#include <string.h>

#define KEYWORD "nameserver"

char *resolv_conf_for_private_network(const char *text)
{
    GString *result = g_string_new(NULL);
    g_auto(GStrv) lines = g_strsplit(text, "\n", -1);
    bool has_family[2] = {false, false};
    for (char **line = lines; *line != NULL; line++) {
        const char *server =
            g_str_has_prefix(*line, KEYWORD) ? g_strstrip(*line + strlen(KEYWORD)) : NULL;
        if (server == NULL) {
            if (**line != '\0') g_string_append_printf(result, "%s\n", *line);
            continue;
        }
        bool is_ip6 = server[strcspn(server, ": \t")] == ':';
        if (!has_family[is_ip6]) server = is_ip6 ? PRIVATE_IP6_RESOLVER : PRIVATE_IP4_RESOLVER;
        else if (g_str_has_prefix(server, "127.") || strcmp(server, "::1") == 0) continue;
        has_family[is_ip6] = true;
        g_string_append_printf(result, KEYWORD " %s\n", server);
    }
    return g_string_free(result, FALSE);
}
