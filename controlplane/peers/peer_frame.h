/* peer_frame.h — validates what a peer sends, before it reaches libraft, whose parser trusts every
 * length that it is sent. Pure; keeps no more than one header of a snapshot. */
#ifndef BROOD_CONTROLPLANE_PEERS_PEER_FRAME_H
#define BROOD_CONTROLPLANE_PEERS_PEER_FRAME_H

#include <stddef.h>
#include <stdint.h>

/* The limit for the payload of one message. libraft sends all entries that a peer lacks, or a whole
 * snapshot, in a single message. With a lower limit, a lagging server of a large cluster could
 * never catch up. */
#define PEER_PAYLOAD_MAX (1024ull * 1024 * 1024)
/* In one message: the largest --snapshot-threshold plus --snapshot-trailing. */
#define PEER_ENTRIES_MAX (2u * 1000 * 1000)
#define PEER_SNAPSHOT_HEADER_MAX (16u * 1024) /* room for the addresses of 60 members */

enum peer_frame_part {
    PEER_FRAME_PREAMBLE,
    PEER_FRAME_WHOLE,   /* a header that is examined in one piece */
    PEER_FRAME_COUNT,   /* the fixed part of entries' header */
    PEER_FRAME_ENTRY,   /* one entry's header */
    PEER_FRAME_REST,    /* the rest of the header */
    PEER_FRAME_PAYLOAD, /* opaque to libraft's parser */
    PEER_FRAME_BROKEN
};

struct peer_frame {
    enum peer_frame_part part;
    uint64_t type, header;     /* of the message */
    uint64_t entries, payload; /* still to come */
    size_t wanted, gathered;
    uint8_t bytes[PEER_SNAPSHOT_HEADER_MAX];
};

void peer_frame_begin(struct peer_frame *frame);
/* Checks the next `size` bytes of the stream. Returns false if they complete an invalid header, or
 * if the stream was already broken; then pass none of them to libraft. Bytes accepted earlier are
 * harmless. */
bool peer_frame_check(struct peer_frame *frame, const uint8_t *bytes, size_t size);

#endif
