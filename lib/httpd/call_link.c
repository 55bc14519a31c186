#include "lib/httpd/call_link.h"
#include "lib/httpd/problem.h"

#define CONGESTED_BYTES (4u * 1024 * 1024)

/* Reference-counted, because a hook may close it while its frames are being decoded. */
struct link {
    struct link_hooks hooks;
    struct stream *stream; /* NULL: closed */
};

static void on_responded(const struct http_reader *response, const char *body, void *data)
{
    struct link *link = data;
    if (response->status == HTTP_SWITCHING_PROTOCOLS) {
        if (link->hooks.upgraded != NULL) link->hooks.upgraded(link->hooks.data);
        return;
    }
    g_autofree char *reason = problem_describe_refusal(response->status, body);
    link->hooks.broken(reason, link->hooks.data);
}

static size_t on_received(const char *bytes, size_t size, void *data)
{
    struct link *link = g_rc_box_acquire(data);
    size_t used = 0;
    while (link->stream != NULL) {
        struct link_frame frame;
        ssize_t frame_size = link_frame_decode(bytes + used, size - used, &frame);
        if (frame_size < 0) link->hooks.broken("it sent an invalid frame", link->hooks.data);
        if (frame_size <= 0) break;
        used += (size_t)frame_size;
        link->hooks.received(&frame, link->hooks.data);
    }
    g_rc_box_release(link);
    return used;
}

static void on_ended(const char *reason, void *data)
{
    struct link *link = data;
    link->hooks.broken(reason, link->hooks.data);
}

static struct link *link_new(const struct link_hooks *hooks, struct stream_hooks *stream_hooks)
{
    struct link *link = g_rc_box_new0(struct link);
    link->hooks = *hooks;
    *stream_hooks = (struct stream_hooks){
        .data = link, .responded = on_responded, .received = on_received, .ended = on_ended};
    return link;
}

struct link *call_link_dial_agent(uv_loop_t *loop, const struct stream_agent *agent,
                                  const struct stream_upgrade *upgrade,
                                  const struct link_hooks *hooks)
{
    struct stream_hooks own;
    struct link *link = link_new(hooks, &own);
    link->stream = stream_dial_agent(loop, agent, upgrade, &own);
    return link;
}

struct link *call_link_accept(uv_loop_t *loop, struct MHD_Connection *connection,
                              const struct link_hooks *hooks)
{
    static const struct stream_upgrade upgrade = {.protocol = LINK_PROTOCOL};
    struct stream_hooks own;
    struct link *link = link_new(hooks, &own);
    link->stream = stream_accept(loop, connection, &upgrade, &own);
    if (link->stream != NULL) return link;
    g_rc_box_release(link);
    return NULL;
}

struct link *call_link_adopt(uv_loop_t *loop, const struct stream_socket *socket,
                             const struct link_hooks *hooks)
{
    struct stream_hooks own;
    struct link *link = link_new(hooks, &own);
    link->stream = stream_adopt(loop, socket, &own);
    return link;
}

void call_link_send(struct link *link, const struct link_frame *frame)
{
    link_frame_append(stream_output(link->stream), frame);
    stream_flush(link->stream);
}

bool call_link_is_congested(const struct link *link)
{
    return stream_output(link->stream)->len > CONGESTED_BYTES;
}

bool call_link_is_stalled(const struct link *link)
{
    return stream_is_stalled(link->stream);
}

bool call_link_is_local(const struct link *link)
{
    return stream_is_local(link->stream);
}

void call_link_close(struct link *link)
{
    if (link == NULL) return;
    g_clear_pointer(&link->stream, stream_close);
    g_rc_box_release(link);
}
