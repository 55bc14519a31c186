/* exposure.h — the agent's end of the links from proxies (docs/design/proxy.md#links). Offers each
 * proxy the ready processes that it watches, and knows which of these have requests. Loop thread
 * only. */
#ifndef BROOD_AGENT_EXPOSURE_EXPOSURE_H
#define BROOD_AGENT_EXPOSURE_EXPOSURE_H

#include "agent/life/decide/manager.h"
#include "agent/processes/warden_link.h"
#include "lib/httpd/stream.h"
#include "lib/model/fault.h"

/* Borrowed until exposure_close. */
struct exposure_options {
    uv_loop_t *loop;
    const struct manager *manager;
    const struct warden_facts *warden;
    bool requires_tickets; /* otherwise the cluster is open to everyone anyway */
    void *data;
    /* A proxy has or has just had connections to the child, which were used `unused_ms` ago.
     * `is_unattended`: they are only those of clients that have reconnected by themselves. */
    void (*used)(const char *name, uint64_t unused_ms, bool is_unattended, void *data);
    /* The link of a proxy that was using the child has ended. */
    void (*may_have_streams)(const char *name, void *data);
    /* start_admission_await. */
    bool (*await_start)(const char *name, uint32_t *position, void *data);
    /* As in struct child_checks_hooks. */
    bool (*leaves_port_open)(const Brood__ChildSpec *spec, void *data);
    /* states_has_diverged. */
    bool (*has_lost_state)(const char *name, void *data);
    /* Calls `done`, possibly at once, when what that process has written so far may be revealed:
     * its state is committed, and, with durable responses, its files are saved. */
    void (*await_output)(const char *name, uint64_t epoch, uint32_t incarnation,
                         void (*done)(const char *error, void *data), void *done_data, void *data);
};

struct exposed_ports;
struct exposed_ports *exposure_open(const struct exposure_options *options);
/* Ends all links, but no tunnel. Freed by the loop. Accepts NULL. */
void exposure_close(struct exposed_ports *exposure);

/* Copies the host at which published ports are reached. */
void exposure_set_address(struct exposed_ports *exposure, const char *address);
/* Takes the key and the time by which tickets are verified. */
void exposure_record_grant(struct exposed_ports *exposure, const Brood__LeaseGrant *grant);

/* Whether a proxy with this untrusted ticket may open a link or a tunnel. */
bool exposure_admits(const struct exposed_ports *exposure, const char *ticket, struct fault *fault);
/* For a ticket that is admitted. These take ownership of the socket's descriptor. */
void exposure_add_link(struct exposed_ports *exposure, const struct stream_socket *socket,
                       const char *ticket);
void exposure_add_tunnel(struct exposed_ports *exposure, const struct stream_socket *socket,
                         const char *ticket);

/* The child's process or gate may have changed. The proxies are told from the loop. */
void exposure_review(struct exposed_ports *exposure, const char *name);
/* Does that now. Call it before a start, whose process may get a port that is still offered. */
void exposure_flush(struct exposed_ports *exposure);

/* A check is about to connect to the child, and must not wait behind a proxy's unused connection.
 */
void exposure_make_room(const struct exposed_ports *exposure, const char *name);

/* Has the proxies report the end of the child's present use without their usual delay. */
void exposure_hurry(const struct exposed_ports *exposure, const char *name);

struct proxied_use {
    bool is_in_use;    /* a proxy has a request to the child, or data on a stream */
    bool is_connected; /* a proxy has connections to it that give way, such as a silent stream */
    bool has_requests; /* a proxy has a request to it, or may yet send one */
    bool holds_gate;   /* its planned stop should keep serving for a request in progress */
};
struct proxied_use exposure_use(const struct exposed_ports *exposure, const char *name);
/* Whether a proxy's request waits for the end of the child's trial. Accepts a NULL `exposure`. */
bool exposure_holds_request(const struct exposed_ports *exposure, const char *name);

#endif
