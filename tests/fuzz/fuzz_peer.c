/* fuzz_peer.c — any bytes as a message of the servers' introduction, and as a stream of Raft's:
 * what is read is written again as it was, and a stream is evaluated alike however it is cut. */
#include "controlplane/peers/peer_frame.h"
#include "controlplane/peers/peer_hello.h"
#include "tests/fuzz/fuzz.h"
#include <string.h>

static void try_hello(const uint8_t *data)
{
    struct peer_hello hello;
    uint8_t again[PEER_HELLO_SIZE];
    if (peer_hello_decode(data, &hello) != PEER_ACCEPTED) return;
    peer_hello_encode(&hello, again);
    g_assert(memcmp(data, again, sizeof again) == 0);
}

static void try_reply(const uint8_t *data)
{
    struct peer_reply reply;
    uint8_t again[PEER_REPLY_SIZE];
    if (peer_reply_decode(data, &reply) != PEER_ACCEPTED) return;
    peer_reply_encode(&reply, again);
    g_assert(memcmp(data, again, sizeof again) == 0);
}

static void try_frames(const uint8_t *data, size_t size)
{
    struct peer_frame *whole = g_new0(struct peer_frame, 1), *cut = g_new0(struct peer_frame, 1);
    peer_frame_begin(whole);
    peer_frame_begin(cut);
    bool passes = peer_frame_check(whole, data, size), passes_cut = true;
    size_t step = size > 0 ? 1 + data[0] % 23 : 1;
    for (size_t at = 0; at < size && passes_cut; at += step)
        passes_cut = peer_frame_check(cut, data + at, MIN(step, size - at));
    g_assert(passes == passes_cut);
    g_assert(!passes || (whole->part == cut->part && whole->payload == cut->payload &&
                         whole->gathered == cut->gathered));
    g_free(whole);
    g_free(cut);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size >= PEER_HELLO_SIZE) try_hello(data);
    if (size >= PEER_REPLY_SIZE) try_reply(data);
    try_frames(data, size);
    return 0;
}

static void add(GPtrArray *corpus, const uint8_t *bytes, size_t size)
{
    g_ptr_array_add(corpus, g_bytes_new(bytes, size));
}

static void put(GByteArray *bytes, uint64_t number)
{
    uint64_t little = GUINT64_TO_LE(number);
    g_byte_array_append(bytes, (const uint8_t *)&little, 8);
}

/* Two entries, a snapshot and a vote: a stream that passes. */
static void add_stream(GPtrArray *corpus)
{
    static const uint64_t entries[] = {1, 80, 7, 1, 1, 3, 2, 7, 8ull << 32 | 1, 7, 16ull << 32 | 3,
                                       0, 0,  0, 0};
    static const uint64_t before[] = {5, 88, 7, 1, 1, 1, 32};
    static const uint8_t members[32] = "\1\1\0\0\0\0\0\0\0\2\0\0\0\0\0\0\0127.0.0.1:47\0\1";
    static const uint64_t after[] = {16, 0, 0, 0, 3, 40, 7, 2, 9, 7, 1, 2, 24, 7, 0, 9};
    GByteArray *bytes = g_byte_array_new();
    for (size_t i = 0; i < G_N_ELEMENTS(entries); i++)
        put(bytes, entries[i]);
    for (size_t i = 0; i < G_N_ELEMENTS(before); i++)
        put(bytes, before[i]);
    g_byte_array_append(bytes, members, sizeof members);
    for (size_t i = 0; i < G_N_ELEMENTS(after); i++)
        put(bytes, after[i]);
    struct peer_frame *frame = g_new0(struct peer_frame, 1);
    peer_frame_begin(frame);
    g_assert(peer_frame_check(frame, bytes->data, bytes->len));
    g_assert(frame->part == PEER_FRAME_PREAMBLE);
    g_free(frame);
    add(corpus, bytes->data, bytes->len);
    g_byte_array_unref(bytes);
}

void fuzz_seed(GPtrArray *corpus)
{
    struct peer_hello hello = {.from = 2, .to = 1, .address = "s-1.example.com:4701"};
    struct peer_reply reply = {.cluster = {5}};
    uint8_t bytes[PEER_HELLO_SIZE];
    peer_cluster_digest("cluster", hello.cluster);
    peer_hello_encode(&hello, bytes);
    add(corpus, bytes, PEER_HELLO_SIZE);
    peer_reply_encode(&reply, bytes);
    add(corpus, bytes, PEER_REPLY_SIZE);
    reply.refusal = PEER_REFUSED_CLUSTER;
    peer_reply_encode(&reply, bytes);
    add(corpus, bytes, PEER_REPLY_SIZE);
    add_stream(corpus);
}
