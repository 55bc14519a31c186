/* peer_rig.h — two servers' transports on one loop; libraft's part is played by the test. */
#ifndef BROOD_TESTS_INTEGRATION_PEER_RIG_H
#define BROOD_TESTS_INTEGRATION_PEER_RIG_H

#include "controlplane/peers/peer_stream.h"
#include "tests/integration/peer_files.h"
#include "tests/lib/timeout.h"

#include <check.h>

extern char *directory;
extern uv_loop_t loop;
extern GString *said; /* what was logged */

/* One server. */
struct end {
    struct peer_files options;
    struct peer_options opened; /* from those */
    struct peer_stream *stream;
    struct raft_uv_transport *transport;
    char address[64];
    const char *known; /* the other's address, as the configuration has it */
    struct raft_uv_connect request;
    uv_stream_t *in, *out;
    raft_id in_id;
    char in_address[256];
    unsigned ins, answers;
    int status;
    bool closed;
};
extern struct end one, two;

/* Both are without TLS and name the cluster "ours"; a test may change their options before it opens
 * them. */
void peer_set_up(void);
void peer_tear_down(void);
void peer_tear_down_tls(void); /* also after certify */
/* Gives it a certificate. */
void certify(struct end *end, const char *dns, const char *common_name);

/* Listens at a free port of `host`, which it calls `shown`. */
void open_end(struct end *end, raft_id id, const char *host);
void open_both(void);
void connect_to(struct end *from, raft_id id, const struct end *to);
void close_end(struct end *end);
void drop(uv_stream_t **stream);

/* Turns the loop; fails the test after TEST_TIMEOUT_MS. */
void turn_until(bool (*reached)(void));
bool answered(void); /* two has been told how its dialling has ended */
bool met(void);      /* and one has been given a stream; what has failed is dialled again */
void expect_refusal(const char *why);
void expect_meeting(void); /* of two, which has dialled one */

/* A heartbeat of libraft's. */
#define HEARTBEAT_SIZE 64
extern const uint8_t heartbeat[HEARTBEAT_SIZE];
/* `count` of them from two to one, and compares. */
void pass_messages(size_t count);
/* What comes to one is counted, until it ends. */
extern size_t received;
extern GChecksum *received_sum; /* of watch_end: to be freed */
extern bool in_ended;
void watch_end(void);
bool ended(void);

TCase *peer_tls_tests(void);
TCase *peer_stranger_tests(void);
TCase *peer_renewal_tests(void);

#endif
