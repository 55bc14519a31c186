#include "tests/simulation/fake_agent_links.h"
#include "http/agents/agent_links.h"
#include "tests/simulation/callers.h"
#include "tests/simulation/coverage.h"
#include "tests/simulation/fake_http_thread.h"
#include "tests/simulation/network.h"
#include "tests/simulation/server.h"
#include <string.h>

#define LINK_FAILS_AFTER (3 * SECOND) /* without a result */

/* Each message has a link of its own. */
struct agent_link {
    struct agent_message *message; /* NULL: it has ended or was cancelled */
    struct server *server;
    struct agent_node *node;
    struct link_frame frame; /* the message, and later its result */
    char *body;              /* of that frame */
};

static GPtrArray *links; /* owned; by their frames' ids, from EVICTOR_FIRST_ID */

static void link_free(void *data)
{
    struct agent_link *link = data;
    g_free(link->body);
    g_free(link);
}

void fake_agent_links_open(void)
{
    links = g_ptr_array_new_with_free_func(link_free);
}

void fake_agent_links_close(void)
{
    g_ptr_array_unref(links);
}

static void keep_frame(struct agent_link *link, const struct link_frame *frame)
{
    g_free(link->body);
    link->body = g_strndup(frame->body.text, frame->body.size);
    link->frame = *frame;
    link->frame.body.text = link->body;
}

static void finish(struct agent_link *link, const struct link_frame *result, const char *error)
{
    struct agent_message *message = link->message;
    agent_links_cancel(message);
    message->done(message, result, error);
}

static void pass_result(void *data)
{
    struct agent_link *link = data;
    finish(link, &link->frame, NULL);
}

static void pass_failure(void *data)
{
    finish(data, &(struct link_frame){.kind = FRAME_ENDED}, "the link has failed");
}

static void on_result(void *data)
{
    struct agent_link *link = data;
    if (link->message != NULL)
        loop_turn(fake_http_thread_loop(link->server->http), pass_result, link);
}

static void on_timeout(void *data)
{
    struct agent_link *link = data;
    if (link->message != NULL)
        loop_turn(fake_http_thread_loop(link->server->http), pass_failure, link);
}

void fake_agent_links_take_result(const struct link_frame *result)
{
    g_assert(result->id - EVICTOR_FIRST_ID < links->len);
    struct agent_link *link = links->pdata[result->id - EVICTOR_FIRST_ID];
    if (link->frame.kind == FRAME_EVICT) {
        bool consents = result->kind == FRAME_DONE;
        trace("%s %s", link->frame.name, consents ? "gives way" : "does not give way");
        coverage_count(consents ? COVERED_EVICTED : COVERED_EVICTION_REFUSED);
    }
    keep_frame(link, result);
    network_send(link->node->network, link->server->network, NETWORK_MESSAGE,
                 &link->server->process, on_result, NULL, link);
}

static void pass_to_agent(void *data)
{
    const struct agent_link *link = data;
    struct link_frame frame = link->frame; /* which the result replaces */
    g_autofree char *body = g_strdup(link->body);
    frame.body.text = body;
    fake_link_receive(link->node, &frame);
}

static void arrive(void *data)
{
    struct agent_link *link = data;
    loop_turn(&link->node->running->loop, pass_to_agent, link);
}

bool agent_links_send(struct agent_links *all, const char *address, const char *key,
                      struct agent_message *message)
{
    (void)all, (void)key;
    g_assert(g_str_has_prefix(address, AGENT_ADDRESS_PREFIX));
    struct agent_link *link = g_new(struct agent_link, 1);
    *link = (struct agent_link){
        .message = message,
        .server = server_current(),
        .node = node_get((unsigned)strtoul(address + strlen(AGENT_ADDRESS_PREFIX), NULL, 10))};
    message->link = link;
    message->frame.id = EVICTOR_FIRST_ID + links->len;
    g_ptr_array_add(links, link);
    keep_frame(link, &message->frame);
    world_in(LINK_FAILS_AFTER, &link->server->process, on_timeout, NULL, link);
    network_send(link->server->network, link->node->network, NETWORK_MESSAGE, &link->node->agent,
                 arrive, NULL, link);
    return true;
}

bool agent_links_cancel(struct agent_message *message)
{
    message->link->message = NULL;
    message->link = NULL;
    return true;
}
