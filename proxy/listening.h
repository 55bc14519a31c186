/* listening.h — a listening socket of the proxy, which it shares with its predecessor and its
 * successor if it can (docs/design/proxy.md#restarting-a-proxy). Loop thread only. */
#ifndef BROOD_PROXY_LISTENING_H
#define BROOD_PROXY_LISTENING_H

#include <glib.h>
#include <uv.h>

struct listening_options {
    uv_loop_t *loop;
    const char *address; /* host:port; borrowed */
    bool may_inherit;    /* a socket from systemd (sd_listen_fds(3)) replaces the address */
    unsigned burst;      /* the most connections that it accepts in one turn of the loop */
    void *data;
    void (*accepted)(int fd, void *data); /* takes ownership of the descriptor */
};

struct listening;
/* Takes the socket from systemd or from the node's agent, or else creates it. May block for a
 * second. Returns NULL with an error. It accepts nothing before listening_start. */
struct listening *listening_open(const struct listening_options *options, GError **error);
/* Freed by the loop. Accepts NULL. */
void listening_close(struct listening *listening);

void listening_start(struct listening *listening);
/* IP:PORT, for g_free. */
char *listening_address(const struct listening *listening);
/* Whether the socket comes from the agent, so another proxy may be accepting on it. */
bool listening_has_predecessor(const struct listening *listening);
/* Whether the socket outlives this process, so that connections wait for a successor. */
bool listening_is_shared(const struct listening *listening);
/* From now on, leaves connections to a successor, and accepts only through the next function. */
void listening_yield(struct listening *listening);
/* Accepts the pending connections, if there were some at the previous call too. */
void listening_accept_leftovers(struct listening *listening);

#endif
