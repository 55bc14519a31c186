#include "controlplane/peers/peer_frame.h"
#include "lib/base/little_endian.h"
#include <glib.h>
#include <string.h>

/* libraft's numbers (peer_pump.c compares them with raft.h). */
enum type { APPEND = 1, APPEND_RESULT, VOTE, VOTE_RESULT, SNAPSHOT, TIMEOUT_NOW };
enum { ENTRY_TYPES = 3, ROLES = 3, MEMBERS_VERSION = 1 };

#define PREAMBLE_SIZE 16
#define COUNT_SIZE 40 /* term, previous index and term, commit index, number of entries */
#define ENTRY_SIZE 16
#define SNAPSHOT_SIZE 48 /* four numbers, the size of the members, the size of the data */
#define REST_SIZE 8      /* libraft counts a leader's id in both headers that it no longer writes */

static void next_part(struct peer_frame *frame, enum peer_frame_part part, size_t wanted)
{
    frame->part = part;
    frame->wanted = wanted;
    frame->gathered = 0;
}

void peer_frame_begin(struct peer_frame *frame)
{
    frame->entries = frame->payload = 0;
    next_part(frame, PEER_FRAME_PREAMBLE, PREAMBLE_SIZE);
}

static void begin_payload(struct peer_frame *frame)
{
    if (frame->payload > 0) next_part(frame, PEER_FRAME_PAYLOAD, 0);
    else peer_frame_begin(frame);
}

static bool check_preamble(struct peer_frame *frame)
{
    frame->type = little_endian_get(frame->bytes, 8);
    frame->header = little_endian_get(frame->bytes + 8, 8);
    size_t size = (size_t)MIN(frame->header, SIZE_MAX);
    switch (frame->type) {
    case APPEND:
        next_part(frame, PEER_FRAME_COUNT, COUNT_SIZE);
        return size >= COUNT_SIZE + REST_SIZE;
    case TIMEOUT_NOW: next_part(frame, PEER_FRAME_WHOLE, size); return size == 24;
    /* libraft 0.18 and later add feature flags, which older ones do not read. */
    case APPEND_RESULT: next_part(frame, PEER_FRAME_WHOLE, size); return size == 24 || size == 32;
    case VOTE: next_part(frame, PEER_FRAME_WHOLE, size); return size == 32 || size == 40;
    case VOTE_RESULT: next_part(frame, PEER_FRAME_WHOLE, size); return size == 16 || size == 24;
    case SNAPSHOT:
        next_part(frame, PEER_FRAME_WHOLE, size);
        return size > SNAPSHOT_SIZE + REST_SIZE && size <= PEER_SNAPSHOT_HEADER_MAX;
    default: return false;
    }
}

static void next_entry(struct peer_frame *frame)
{
    if (frame->entries == 0) next_part(frame, PEER_FRAME_REST, REST_SIZE);
    else next_part(frame, PEER_FRAME_ENTRY, ENTRY_SIZE);
}

static bool check_count(struct peer_frame *frame)
{
    frame->entries = little_endian_get(frame->bytes + 32, 8);
    frame->payload = 0;
    if (frame->entries > PEER_ENTRIES_MAX ||
        frame->header != COUNT_SIZE + ENTRY_SIZE * frame->entries + REST_SIZE) {
        return false;
    }
    next_entry(frame);
    return true;
}

/* A size that is no multiple of 8 would have libraft read past the end of the payload; and where
 * all entries are empty it waits for no payload and leaves pointers unset. */
static bool check_entry(struct peer_frame *frame)
{
    uint64_t size = little_endian_get(frame->bytes + 8, 8) >> 32;
    uint8_t type = frame->bytes[8];
    if (type < 1 || type > ENTRY_TYPES || size == 0 || size % 8 != 0) return false;
    frame->payload += size;
    if (frame->payload > PEER_PAYLOAD_MAX) return false;
    frame->entries--;
    next_entry(frame);
    return true;
}

/* The members: a version, their number, and for each an id, an address that ends with NUL, a role;
 * then zeros up to a multiple of 8. */
static bool check_members(const uint8_t *at, size_t size)
{
    const uint8_t *end = at + size;
    if (size < 9 || size % 8 != 0 || at[0] != MEMBERS_VERSION) return false;
    uint64_t count = little_endian_get(at + 1, 8);
    at += 9;
    for (uint64_t i = 0; i < count; i++) {
        if (end - at < 8 || little_endian_get(at, 8) == 0) return false;
        at += 8;
        const uint8_t *nul = memchr(at, '\0', (size_t)(end - at));
        if (nul == NULL || nul == at || end - nul < 2 || nul[1] >= ROLES) return false;
        at = nul + 2;
    }
    return end - at < 8;
}

static bool check_snapshot(struct peer_frame *frame)
{
    uint64_t members = little_endian_get(frame->bytes + 32, 8);
    if (members != frame->header - SNAPSHOT_SIZE - REST_SIZE ||
        !check_members(frame->bytes + 40, (size_t)members)) {
        return false;
    }
    frame->payload = little_endian_get(frame->bytes + 40 + members, 8);
    if (frame->payload == 0 || frame->payload > PEER_PAYLOAD_MAX) return false;
    begin_payload(frame);
    return true;
}

static bool check_part(struct peer_frame *frame)
{
    switch (frame->part) {
    case PEER_FRAME_PREAMBLE: return check_preamble(frame);
    case PEER_FRAME_COUNT: return check_count(frame);
    case PEER_FRAME_ENTRY: return check_entry(frame);
    case PEER_FRAME_REST: begin_payload(frame); return true;
    case PEER_FRAME_WHOLE:
        if (frame->type == SNAPSHOT) return check_snapshot(frame);
        peer_frame_begin(frame);
        return true;
    case PEER_FRAME_PAYLOAD:
    case PEER_FRAME_BROKEN: break;
    }
    return false;
}

bool peer_frame_check(struct peer_frame *frame, const uint8_t *bytes, size_t size)
{
    while (size > 0 && frame->part != PEER_FRAME_BROKEN) {
        if (frame->part == PEER_FRAME_PAYLOAD) {
            size_t consumed = (size_t)MIN(frame->payload, size);
            frame->payload -= consumed;
            bytes += consumed;
            size -= consumed;
            if (frame->payload == 0) peer_frame_begin(frame);
            continue;
        }
        size_t consumed = MIN(frame->wanted - frame->gathered, size);
        memcpy(frame->bytes + frame->gathered, bytes, consumed);
        frame->gathered += consumed;
        bytes += consumed;
        size -= consumed;
        if (frame->gathered == frame->wanted && !check_part(frame)) frame->part = PEER_FRAME_BROKEN;
    }
    return frame->part != PEER_FRAME_BROKEN;
}
