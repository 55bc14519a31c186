/* exposure.h — the agent's end of the links from proxies (docs/design/workers.md#routes). Offers
 * them the exposed ports of ready processes, and knows which of these have requests. Loop thread
 * only. */
#ifndef BROOD_AGENT_EXPOSURE_H
#define BROOD_AGENT_EXPOSURE_H

#include "agent/decide/manager/manager.h"
#include "agent/saves.h"
#include <microhttpd.h>
#include <uv.h>

struct exposure_hooks {
    void *data;
    /* A proxy begins or ceases to use the child. */
    void (*used)(const char *name, void *data);
    /* The link of a proxy that was using the child has ended. */
    void (*may_have_streams)(const char *name, void *data);
    /* saves_commit_now. */
    void (*save_files)(const char *name, uint64_t epoch, saves_done *done, void *done_data,
                       void *data);
};

struct exposed_ports;
/* Borrows `node` and `manager`. */
struct exposed_ports *exposure_open(uv_loop_t *loop, const char *node,
                                    const struct manager *manager,
                                    const struct exposure_hooks *hooks);
/* After all links have ended. Freed by the loop. */
void exposure_close(struct exposed_ports *exposure);

/* The child's process or gate may have changed. The proxies are told from the loop. */
void exposure_review(struct exposed_ports *exposure, const char *name);
/* Whether a proxy has, or may yet send, a request to the child. Because a gate also closes with
 * time, this includes exposure_review. */
bool exposure_has_requests(struct exposed_ports *exposure, const char *name);
/* Whether a proxy has a request to the child or a stream from it. */
bool exposure_is_in_use(const struct exposed_ports *exposure, const char *name);

struct proxy_link;
/* Like server_link_open. Calls `resumed` when the link has ended. Returns NULL if there are too
 * many links. */
struct proxy_link *proxy_link_open(struct exposed_ports *exposure,
                                   struct MHD_Connection *connection, void (*resumed)(void *data),
                                   void *data);
/* Call this about once a second. Ends the link if its proxy has been silent for too long. */
void proxy_link_tick(struct proxy_link *link);
/* Ends the link, unless it has ended. */
void proxy_link_end(struct proxy_link *link);
/* After it has ended. */
void proxy_link_free(struct proxy_link *link);

#endif
