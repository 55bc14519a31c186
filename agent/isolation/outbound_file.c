#include "agent/isolation/outbound_file.h"
#include "agent/isolation/decide/gateway_program.h"
#include "agent/isolation/node_isolation.h"
#include "lib/base/address.h"
#include "lib/base/address_range.h"
#include "lib/base/each.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/small_file.h"
#include "lib/base/threads/resolver.h"
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

struct outbound_file {
    char *path;        /* NULL: the node isolates no child */
    GString *networks; /* their lines; NULL until parameters have arrived */
    char *written;     /* NULL: unknown, or there is no file */
    bool is_failing;
};

static void add_server(GPtrArray *lines, const char *url)
{
    g_autofree char *host = NULL;
    int port;
    if (!g_uri_split_network(url, G_URI_FLAGS_NONE, NULL, &host, &port, NULL)) return;
    if (port < 0) port = g_str_has_prefix(url, "https:") ? 443 : 80;
    g_auto(GStrv) found = resolver_find(host).addresses;
    for (char **text = found; text != NULL && *text != NULL; text++) {
        struct in6_addr address = address_parse_mapped(*text);
        g_autofree char *rule = address_range_format_one(&address, (uint16_t)port);
        g_ptr_array_add(lines, g_strconcat(OUTBOUND_SERVER, rule, "\n", NULL));
    }
}

static int compare_lines(const void *first, const void *second)
{
    return strcmp(*(char *const *)first, *(char *const *)second);
}

/* The servers are sorted, because their order changes with every failed request. */
static char *render(const struct outbound_file *file, char *const *urls)
{
    g_autoptr(GPtrArray) servers = g_ptr_array_new_with_free_func(g_free);
    for (char *const *url = urls; *url != NULL; url++)
        add_server(servers, *url);
    g_ptr_array_sort(servers, compare_lines);
    GString *text = g_string_new(file->networks->str);
    EACH_POINTER (const char, line, servers)
        g_string_append(text, line);
    return g_string_free(text, FALSE);
}

/* The gateways are unprivileged, so the file must appear with its final mode. */
static bool publish(const char *path, const char *text, GError **error)
{
    g_autofree char *draft = g_strconcat(path, ".draft", NULL);
    if (!small_file_replace(draft, text, strlen(text), error)) return false;
    if (chmod(draft, 0644) != 0) return fail_errno(error, "set the mode of", draft);
    if (rename(draft, path) != 0) return fail_errno(error, "replace", path);
    return true;
}

/* Whether the file closes at least the current networks. */
static bool has_networks(const struct outbound_file *file)
{
    return g_str_has_prefix(file->written != NULL ? file->written : "", file->networks->str);
}

void outbound_file_update(struct outbound_file *file, const Brood__LeaseParameters *parameters,
                          char *const *urls)
{
    if (file->path == NULL) return;
    if (parameters != NULL) {
        if (file->networks == NULL) file->networks = g_string_new(NULL);
        g_string_truncate(file->networks, 0);
        EACH_REPEATED (const char, network, parameters, node_networks)
            g_string_append_printf(file->networks, OUTBOUND_NETWORK "%s\n", network);
    }
    if (file->networks == NULL) return;
    g_autofree char *text = render(file, urls);
    if (g_strcmp0(text, file->written) == 0) return;
    g_autoptr(GError) error = NULL;
    if (publish(file->path, text, &error)) {
        g_free(file->written);
        file->written = g_steal_pointer(&text);
    } else if (!has_networks(file)) {
        /* The operator is told that the node has them. Without the file, no packet passes. */
        unlink(file->path);
        g_clear_pointer(&file->written, g_free);
    }
    if (error != NULL && !file->is_failing)
        g_warning("cannot update the network rules of isolated children, will retry: %s",
                  error->message);
    file->is_failing = error != NULL;
}

struct outbound_file *outbound_file_open(const char *data_dir)
{
    struct outbound_file *file = g_new0(struct outbound_file, 1);
    if (node_isolation_obstacle() == NULL)
        file->path = g_build_filename(data_dir, OUTBOUND_FILE, NULL);
    return file;
}

void outbound_file_close(struct outbound_file *file)
{
    if (file == NULL) return;
    if (file->networks != NULL) g_string_free(file->networks, TRUE);
    g_free(file->path);
    g_free(file->written);
    g_free(file);
}
