#include "client/kept_sockets.h"
#include <glib.h>
#include <poll.h>
#include <unistd.h>

struct kept_sockets {
    GHashTable *fd_of, *ends_of;
};

struct kept_sockets *kept_sockets_new(void)
{
    struct kept_sockets *sockets = g_new(struct kept_sockets, 1);
    sockets->fd_of = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, NULL);
    sockets->ends_of = g_hash_table_new_full(NULL, NULL, NULL, g_free);
    return sockets;
}

void kept_sockets_free(struct kept_sockets *sockets)
{
    g_hash_table_unref(sockets->fd_of);
    g_hash_table_unref(sockets->ends_of);
    g_free(sockets);
}

void kept_sockets_add(struct kept_sockets *sockets, const char *ends, int fd)
{
    g_hash_table_insert(sockets->fd_of, g_strdup(ends), GINT_TO_POINTER(fd));
    g_hash_table_insert(sockets->ends_of, GINT_TO_POINTER(fd), g_strdup(ends));
}

bool kept_sockets_is_dead(const struct kept_sockets *sockets, const char *ends)
{
    void *fd = NULL;
    return g_hash_table_lookup_extended(sockets->fd_of, ends, NULL, &fd) &&
           poll(&(struct pollfd){.fd = GPOINTER_TO_INT(fd), .events = POLLRDHUP}, 1, 0) > 0;
}

int kept_sockets_close(void *data, int fd)
{
    struct kept_sockets *sockets = data;
    const char *ends = g_hash_table_lookup(sockets->ends_of, GINT_TO_POINTER(fd));
    if (ends != NULL) g_hash_table_remove(sockets->fd_of, ends);
    g_hash_table_remove(sockets->ends_of, GINT_TO_POINTER(fd));
    return close(fd);
}
