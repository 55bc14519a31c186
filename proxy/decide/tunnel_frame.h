/* tunnel_frame.h — the frames of a tunnel (tunnel.h). Pure.
 *
 * A frame has a header of little-endian numbers, and two kinds have a payload:
 *
 *     kind:1  channel:4  value:4
 *     CONNECT: pass:8
 *     DATA:    `value` bytes */
#ifndef BROOD_PROXY_DECIDE_TUNNEL_FRAME_H
#define BROOD_PROXY_DECIDE_TUNNEL_FRAME_H

#include <glib.h>
#include <stdint.h>
#include <sys/types.h>

#define TUNNEL_DATA_MAX (64u * 1024)
/* How many bytes of a channel may be sent but not yet credited, in each direction. */
#define TUNNEL_WINDOW (256u * 1024)

/* The numbers are part of ROUTE_TUNNEL_PROTOCOL. */
enum tunnel_kind {
    TUNNEL_CONNECT,   /* from the proxy: opens a channel */
    TUNNEL_CONNECTED, /* from the relay. Channel 0 stands for the tunnel itself */
    TUNNEL_DATA,
    TUNNEL_CREDIT, /* the receiver has taken `value` further bytes */
    TUNNEL_END,    /* no further data follows */
    TUNNEL_CLOSE,  /* the channel is gone; `value` is a tunnel_reason */
    TUNNEL_KINDS
};

enum tunnel_reason {
    TUNNEL_RESET,
    TUNNEL_REFUSED,
    TUNNEL_TIMED_OUT,
    TUNNEL_NOT_OFFERED,
    TUNNEL_REASONS
};

struct tunnel_frame {
    enum tunnel_kind kind;
    uint32_t channel, value;
    uint64_t pass;    /* of TUNNEL_CONNECT: that of the agent's offer */
    const char *data; /* of TUNNEL_DATA; borrowed */
};

void tunnel_frame_append(GString *output, const struct tunnel_frame *frame);
/* Decodes the first frame in `bytes`, which are untrusted. Returns the frame's size, 0 if it is
 * incomplete, or -1 if it is invalid. */
ssize_t tunnel_frame_decode(const char *bytes, size_t size, struct tunnel_frame *frame);

#endif
