#include "agent/exposure/listener_store.h"
#include "lib/base/address.h"
#include "lib/base/each.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/descriptor_passing.h"
#include "lib/base/handles.h"
#include "lib/httpd/listener.h"
#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define KEPT_MS 10000   /* for a successor to start; visitors wait in the backlog meanwhile */
#define REVIEW_MS 500u  /* for a successor to be assigned to the node */
#define PER_USER_MAX 16 /* of connections, and of sockets */
#define ADDRESS_SIZE (ADDRESS_HOST_SIZE + ADDRESS_PORT_SIZE)

struct listener_store {
    bool (*admits)(uid_t user, void *data);
    void *data;
    int socket;
    uv_poll_t poll;
    GPtrArray *clients, *listeners;
};

struct stored_listener {
    struct listener_store *store;
    uid_t user;
    char address[ADDRESS_SIZE];
    int socket;
    unsigned clients;
    uint64_t unused_since_ms;
    uv_timer_t expiry; /* runs while it has none */
};

struct store_client {
    struct listener_store *store;
    uid_t user;
    int socket;
    uv_poll_t poll;
    struct stored_listener *listener; /* NULL: it has not sent or been sent one */
};

/* ---------------------------------------------------------------- listeners */

static void listener_free(void *data)
{
    struct stored_listener *listener = data;
    close(listener->socket);
    HANDLES_CLOSE(g_free, listener, &listener->expiry);
}

static void review_unused(uv_timer_t *timer)
{
    struct stored_listener *listener = timer->data;
    const struct listener_store *store = listener->store;
    if (uv_now(timer->loop) < listener->unused_since_ms + KEPT_MS &&
        store->admits(listener->user, store->data))
        return;
    g_ptr_array_remove_fast(store->listeners, listener);
}

/* An unused socket at another address would keep a successor from binding the same port. */
static struct stored_listener *find_listener(const struct store_client *client, const char *address)
{
    GPtrArray *listeners = client->store->listeners;
    for (guint i = listeners->len; i > 0; i--) {
        struct stored_listener *listener = listeners->pdata[i - 1];
        if (listener->user != client->user) continue;
        if (strcmp(listener->address, address) == 0) return listener;
        if (listener->clients == 0 &&
            g_strcmp0(strrchr(listener->address, ':'), strrchr(address, ':')) == 0)
            g_ptr_array_remove_index_fast(listeners, i - 1);
    }
    return NULL;
}

static bool may_store(const struct store_client *client, int socket)
{
    unsigned count = 0;
    EACH_POINTER (const struct stored_listener, listener, client->store->listeners)
        count += listener->user == client->user;
    int listens = 0;
    getsockopt(socket, SOL_SOCKET, SO_ACCEPTCONN, &listens, &(socklen_t){sizeof listens});
    return listens && count < PER_USER_MAX;
}

static struct stored_listener *add_listener(const struct store_client *client, const char *address,
                                            int socket)
{
    struct stored_listener *listener = g_new(struct stored_listener, 1);
    *listener =
        (struct stored_listener){.store = client->store, .user = client->user, .socket = socket};
    g_strlcpy(listener->address, address, sizeof listener->address);
    uv_timer_init(client->poll.loop, &listener->expiry);
    listener->expiry.data = listener;
    g_ptr_array_add(client->store->listeners, listener);
    return listener;
}

/* ---------------------------------------------------------------- clients */

static void client_free(void *data)
{
    struct store_client *client = data;
    struct stored_listener *listener = client->listener;
    if (listener != NULL) listener->clients -= 1;
    if (listener != NULL && listener->clients == 0) {
        listener->unused_since_ms = uv_now(client->poll.loop);
        uv_timer_start(&listener->expiry, review_unused, REVIEW_MS, REVIEW_MS);
    }
    HANDLES_CLOSE(g_free, client, &client->poll);
    close(client->socket);
}

/* Takes ownership of `socket`, which may be -1. */
static void serve_request(struct store_client *client, const char *address, int socket)
{
    client->listener = find_listener(client, address);
    if (socket < 0) {
        int found = client->listener != NULL ? client->listener->socket : -1;
        descriptor_send(client->socket, address, strlen(address), found);
    } else if (client->listener == NULL && may_store(client, socket)) {
        client->listener = add_listener(client, address, socket);
    } else {
        close(socket);
    }
    if (client->listener == NULL) return;
    client->listener->clients += 1;
    uv_timer_stop(&client->listener->expiry);
}

static void on_client_readable(uv_poll_t *poll, int status, int events)
{
    struct store_client *client = poll->data;
    (void)events;
    char address[ADDRESS_SIZE] = "";
    int socket = -1;
    ssize_t size = descriptor_receive(client->socket, address, sizeof address - 1, &socket);
    if (status == 0 && size < 0 && errno == EAGAIN) return;
    if (size > 0 && client->listener == NULL) {
        serve_request(client, address, socket);
        return;
    }
    if (socket >= 0) close(socket);
    g_ptr_array_remove_fast(client->store->clients, client);
}

static bool may_connect(const struct listener_store *store, uid_t user)
{
    unsigned count = 0;
    EACH_POINTER (const struct store_client, client, store->clients)
        count += client->user == user;
    return count < PER_USER_MAX && store->admits(user, store->data);
}

static void on_connection(uv_poll_t *poll, int status, int events)
{
    struct listener_store *store = poll->data;
    (void)status, (void)events;
    int socket = accept4(store->socket, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);
    if (socket < 0) return;
    struct ucred peer;
    g_autofree struct store_client *client = g_new0(struct store_client, 1);
    if (getsockopt(socket, SOL_SOCKET, SO_PEERCRED, &peer, &(socklen_t){sizeof peer}) != 0 ||
        !may_connect(store, peer.uid) || uv_poll_init(poll->loop, &client->poll, socket) != 0) {
        close(socket);
        return;
    }
    client->store = store;
    client->user = peer.uid;
    client->socket = socket;
    client->poll.data = client;
    uv_poll_start(&client->poll, UV_READABLE, on_client_readable);
    g_ptr_array_add(store->clients, g_steal_pointer(&client));
}

/* ---------------------------------------------------------------- opening and closing */

struct listener_store *listener_store_open(uv_loop_t *loop, const char *directory,
                                           bool (*admits)(uid_t user, void *data), void *data,
                                           GError **error)
{
    g_autofree char *path = g_build_filename(directory, LISTENER_STORE_FILE, NULL);
    g_autofree struct listener_store *store = g_new0(struct listener_store, 1);
    unlink(path); /* of the previous agent */
    store->socket = descriptor_socket_bind(directory, LISTENER_STORE_FILE);
    if (store->socket < 0 || chmod(path, 0666) != 0 || listen(store->socket, SOMAXCONN) != 0 ||
        uv_poll_init(loop, &store->poll, store->socket) != 0) {
        fail_errno(error, "listen on", path);
        if (store->socket >= 0) close(store->socket);
        return NULL;
    }
    store->admits = admits;
    store->data = data;
    store->clients = g_ptr_array_new_with_free_func(client_free);
    store->listeners = g_ptr_array_new_with_free_func(listener_free);
    store->poll.data = store;
    uv_poll_start(&store->poll, UV_READABLE, on_connection);
    return g_steal_pointer(&store);
}

void listener_store_close(struct listener_store *store)
{
    if (store == NULL) return;
    g_ptr_array_unref(store->clients);
    g_ptr_array_unref(store->listeners);
    HANDLES_CLOSE(g_free, store, &store->poll);
    close(store->socket);
}
