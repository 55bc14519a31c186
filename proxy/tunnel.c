#include "proxy/tunnel.h"
#include "lib/httpd/problem.h"
#include <errno.h>

#define CHANNELS_MAX 32768 /* as many as a proxy has visitors */
/* No data is queued beyond this, whatever the peer has credited. */
#define CONGESTED_BYTES ((size_t)1024 * 1024)
/* Only a peer that sends requests without reading the responses can cause this much output. */
#define OUTPUT_BYTES_MAX (4 * CONGESTED_BYTES)

/* Reference-counted: by its owner, by each channel, and while it calls back. */
struct tunnel {
    uv_loop_t *loop;
    struct stream *stream; /* NULL: closed */
    struct tunnel_hooks hooks;
    bool is_of_relay, is_retired;
    GHashTable *channels; /* id → struct channel */
    GQueue congested;     /* struct channel: it has a backlog and credit */
    uint32_t last_id;
};

struct channel {
    struct tunnel *tunnel;
    struct tcp_socket *tcp;
    uint32_t id;
    bool is_open;              /* it is in the tunnel's table */
    uint32_t credit;           /* how much more may be sent */
    uint32_t uncredited;       /* received, and consumed since the last TUNNEL_CREDIT */
    GString *backlog;          /* what could not be sent yet; NULL: nothing */
    bool owes_end;             /* after the backlog */
    enum tunnel_reason reason; /* for its TUNNEL_CLOSE */
    GList congestion;          /* its data is set while it is in tunnel->congested */
};

static const int errors[TUNNEL_REASONS] = {[TUNNEL_RESET] = ECONNRESET,
                                           [TUNNEL_REFUSED] = ECONNREFUSED,
                                           [TUNNEL_TIMED_OUT] = ETIMEDOUT,
                                           [TUNNEL_NOT_OFFERED] = ESTALE};

static void tunnel_clear(void *data)
{
    struct tunnel *tunnel = data;
    stream_close(tunnel->stream);
    g_hash_table_unref(tunnel->channels);
}

static void tunnel_unref(struct tunnel *tunnel)
{
    g_rc_box_release_full(tunnel, tunnel_clear);
}

static void send_frame(struct tunnel *tunnel, const struct tunnel_frame *frame)
{
    tunnel_frame_append(stream_output(tunnel->stream), frame);
    stream_flush(tunnel->stream);
}

static void send_signal(const struct channel *channel, enum tunnel_kind kind, uint32_t value)
{
    if (!channel->is_open) return;
    send_frame(channel->tunnel,
               &(struct tunnel_frame){.kind = kind, .channel = channel->id, .value = value});
}

/* ------------------------------------------------------------------ sending */

/* Returns how many of the bytes it has sent. */
static size_t send_data(struct channel *channel, const char *bytes, size_t size)
{
    struct tunnel *tunnel = channel->tunnel;
    size_t sent = 0;
    while (sent < size && channel->credit > 0) {
        if (stream_output(tunnel->stream)->len >= CONGESTED_BYTES) {
            if (channel->congestion.data != NULL) break;
            channel->congestion.data = channel;
            g_queue_push_tail_link(&tunnel->congested, &channel->congestion);
            break;
        }
        uint32_t part = (uint32_t)MIN(size - sent, MIN(channel->credit, TUNNEL_DATA_MAX));
        send_frame(tunnel, &(struct tunnel_frame){.kind = TUNNEL_DATA,
                                                  .channel = channel->id,
                                                  .value = part,
                                                  .data = bytes + sent});
        channel->credit -= part;
        sent += part;
    }
    return sent;
}

static void drop_backlog(struct channel *channel)
{
    if (channel->backlog != NULL) g_string_free(g_steal_pointer(&channel->backlog), true);
    channel->tcp->pending_writes = 0;
}

/* May close the channel. */
static void send_backlog(struct channel *channel)
{
    GString *backlog = channel->backlog;
    if (backlog == NULL) return;
    g_string_erase(backlog, 0, (gssize)send_data(channel, backlog->str, backlog->len));
    if (backlog->len > 0) return;
    drop_backlog(channel);
    if (channel->owes_end) send_signal(channel, TUNNEL_END, 0);
    tcp_socket_notify(channel->tcp);
}

static void leave_congestion(struct channel *channel)
{
    if (g_steal_pointer(&channel->congestion.data) != NULL)
        g_queue_unlink(&channel->tunnel->congested, &channel->congestion);
}

/* ------------------------------------------------------------------ channels as sockets */

static void remove_channel(struct channel *channel)
{
    if (channel->is_open)
        g_hash_table_remove(channel->tunnel->channels, GUINT_TO_POINTER(channel->id));
    channel->is_open = false;
    leave_congestion(channel);
    drop_backlog(channel);
}

static void on_consumed(void *data, size_t size)
{
    struct channel *channel = data;
    channel->uncredited += (uint32_t)size;
    if (channel->uncredited < TUNNEL_WINDOW / 4) return;
    send_signal(channel, TUNNEL_CREDIT, channel->uncredited);
    channel->uncredited = 0;
}

static void on_write(void *data, const char *bytes, size_t size)
{
    struct channel *channel = data;
    size_t sent = channel->backlog == NULL ? send_data(channel, bytes, size) : 0;
    if (sent == size) return;
    if (channel->backlog == NULL) channel->backlog = g_string_new(NULL);
    g_string_append_len(channel->backlog, bytes + sent, (gssize)(size - sent));
    channel->tcp->pending_writes = 1;
}

static void on_shut_down(void *data)
{
    struct channel *channel = data;
    if (channel->backlog == NULL) send_signal(channel, TUNNEL_END, 0);
    else channel->owes_end = true;
}

static void on_closed(void *data)
{
    g_autofree struct channel *channel = data;
    send_signal(channel, TUNNEL_CLOSE, channel->reason);
    remove_channel(channel);
    tunnel_unref(channel->tunnel);
}

static struct channel *channel_new(struct tunnel *tunnel, uint32_t id)
{
    static const struct tcp_carrier carrier = {on_consumed, on_write, on_shut_down, on_closed};
    struct channel *channel = g_new(struct channel, 1);
    *channel = (struct channel){.tunnel = g_rc_box_acquire(tunnel),
                                .tcp = tcp_socket_new_carried(tunnel->loop, &carrier, channel),
                                .id = id,
                                .is_open = true,
                                .credit = TUNNEL_WINDOW};
    g_hash_table_insert(tunnel->channels, GUINT_TO_POINTER(id), channel);
    return channel;
}

struct tcp_socket *tunnel_connect(struct tunnel *tunnel, uint64_t pass, uint64_t timeout_ms)
{
    do
        tunnel->last_id += 1;
    while (tunnel->last_id == 0 ||
           g_hash_table_contains(tunnel->channels, GUINT_TO_POINTER(tunnel->last_id)));
    struct channel *channel = channel_new(tunnel, tunnel->last_id);
    send_frame(tunnel, &(struct tunnel_frame){
                           .kind = TUNNEL_CONNECT, .channel = channel->id, .pass = pass});
    tcp_socket_set_timeout(channel->tcp, timeout_ms);
    return channel->tcp;
}

void tunnel_accept(struct tcp_socket *tcp)
{
    tcp->is_connected = true;
    send_signal(tcp->carrier_data, TUNNEL_CONNECTED, 0);
}

void tunnel_refuse(struct tcp_socket *tcp, int error)
{
    struct channel *channel = tcp->carrier_data;
    for (enum tunnel_reason reason = 0; reason < TUNNEL_REASONS; reason++)
        if (errors[reason] == error) channel->reason = reason;
    tcp_socket_close(tcp);
}

/* ------------------------------------------------------------------ receiving */

/* May close the channel. */
static void fail_channel(struct channel *channel, int error)
{
    struct tcp_socket *tcp = channel->tcp;
    remove_channel(channel);
    tcp->has_ended = tcp->has_failed = true;
    tcp->error = error;
    tcp_socket_notify(tcp);
}

void tunnel_break(struct tunnel *tunnel, const char *reason)
{
    g_rc_box_acquire(tunnel);
    if (!tunnel->is_retired) tunnel->hooks.broken(reason, tunnel->hooks.data);
    /* A callback may close other channels. */
    g_autoptr(GList) ids = g_hash_table_get_keys(tunnel->channels);
    for (const GList *id = ids; id != NULL; id = id->next) {
        struct channel *channel = g_hash_table_lookup(tunnel->channels, id->data);
        if (channel != NULL) fail_channel(channel, ECONNRESET);
    }
    g_clear_pointer(&tunnel->stream, stream_close);
    tunnel_unref(tunnel);
}

static bool take_connect(struct tunnel *tunnel, const struct tunnel_frame *frame)
{
    if (!tunnel->is_of_relay) return false;
    struct tcp_socket *tcp = channel_new(tunnel, frame->channel)->tcp;
    if (tunnel->is_retired) tunnel_refuse(tcp, ESTALE);
    else if (g_hash_table_size(tunnel->channels) > CHANNELS_MAX) tunnel_refuse(tcp, ECONNRESET);
    else tunnel->hooks.requested(tcp, frame->pass, tunnel->hooks.data);
    return true;
}

/* Returns false if the frame violates the protocol. */
static bool take_frame(struct tunnel *tunnel, const struct tunnel_frame *frame)
{
    struct channel *channel =
        g_hash_table_lookup(tunnel->channels, GUINT_TO_POINTER(frame->channel));
    if (frame->kind == TUNNEL_CONNECTED && tunnel->is_of_relay) return false;
    if (frame->kind == TUNNEL_CONNECTED && frame->channel == 0 && !tunnel->is_retired)
        tunnel->hooks.opened(tunnel->hooks.data);
    if (frame->kind == TUNNEL_CONNECT) return channel == NULL && take_connect(tunnel, frame);
    if (channel == NULL) return true; /* this end has closed it meanwhile */

    struct tcp_socket *tcp = channel->tcp;
    switch (frame->kind) {
    case TUNNEL_CREDIT:
        channel->credit += frame->value;
        if (channel->credit > TUNNEL_WINDOW) return false;
        send_backlog(channel);
        return true;
    case TUNNEL_CLOSE: fail_channel(channel, errors[frame->value]); return true;
    case TUNNEL_DATA:
        if (tcp->has_ended || tcp->input->len + frame->value > TUNNEL_WINDOW) return false;
        g_string_append_len(tcp->input, frame->data, frame->value);
        break;
    case TUNNEL_END: tcp->has_ended = true; break;
    default: tcp->is_connected = true;
    }
    tcp_socket_notify(tcp);
    return true;
}

static size_t on_received(const char *bytes, size_t size, void *data)
{
    struct tunnel *tunnel = g_rc_box_acquire(data);
    size_t used = 0;
    while (tunnel->stream != NULL) {
        struct tunnel_frame frame;
        ssize_t frame_size = tunnel_frame_decode(bytes + used, size - used, &frame);
        if (frame_size == 0) break;
        if (stream_output(tunnel->stream)->len > OUTPUT_BYTES_MAX)
            tunnel_break(tunnel, "it does not read");
        else if (frame_size < 0 || !take_frame(tunnel, &frame))
            tunnel_break(tunnel, "it sent an invalid frame");
        else used += (size_t)frame_size;
    }
    tunnel_unref(tunnel);
    return used;
}

static void on_drained(void *data)
{
    struct tunnel *tunnel = g_rc_box_acquire(data);
    while (tunnel->congested.length > 0 && stream_output(tunnel->stream)->len < CONGESTED_BYTES) {
        struct channel *channel = g_queue_peek_head(&tunnel->congested);
        leave_congestion(channel);
        send_backlog(channel);
    }
    tunnel_unref(tunnel);
}

static void on_ended(const char *reason, void *tunnel)
{
    tunnel_break(tunnel, reason);
}

static void on_responded(const struct http_reader *response, const char *body, void *tunnel)
{
    if (response->status == HTTP_SWITCHING_PROTOCOLS) return;
    g_autofree char *reason = problem_describe_refusal(response->status, body);
    tunnel_break(tunnel, reason);
}

/* ------------------------------------------------------------------ opening and closing */

static struct tunnel *tunnel_new(uv_loop_t *loop, const struct tunnel_hooks *hooks,
                                 struct stream_hooks *stream_hooks)
{
    struct tunnel *tunnel = g_rc_box_new(struct tunnel);
    *tunnel =
        (struct tunnel){.loop = loop, .hooks = *hooks, .channels = g_hash_table_new(NULL, NULL)};
    *stream_hooks = (struct stream_hooks){tunnel, on_responded, on_received, on_drained, on_ended};
    return tunnel;
}

struct tunnel *tunnel_dial_agent(uv_loop_t *loop, const struct stream_agent *agent,
                                 const struct stream_upgrade *upgrade,
                                 const struct tunnel_hooks *hooks)
{
    struct stream_hooks own;
    struct tunnel *tunnel = tunnel_new(loop, hooks, &own);
    tunnel->stream = stream_dial_agent(loop, agent, upgrade, &own);
    return tunnel;
}

struct tunnel *tunnel_adopt(uv_loop_t *loop, const struct stream_socket *socket,
                            const struct tunnel_hooks *hooks)
{
    struct stream_hooks own;
    struct tunnel *tunnel = tunnel_new(loop, hooks, &own);
    tunnel->is_of_relay = true;
    tunnel->stream = stream_adopt(loop, socket, &own);
    send_frame(tunnel, &(struct tunnel_frame){.kind = TUNNEL_CONNECTED});
    return tunnel;
}

bool tunnel_is_stalled(const struct tunnel *tunnel)
{
    return stream_is_stalled(tunnel->stream);
}

void tunnel_retire(struct tunnel *tunnel)
{
    tunnel->is_retired = true;
    tunnel_unref(tunnel);
}
