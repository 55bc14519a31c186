/* http_peer.h — a small HTTP server in a thread of its own, for trying the client.
 * /missing is 404, and /vanishing, too, after a first unknown_outcome; /long streams
 * HTTP_PEER_LONG_BODY letters, a to z in turns; /cut begins a good response and is lost before its
 * first byte; /v1/children/late is a job whose output is known at the third request for it, is cut
 * within its second line, and goes on from there when it is asked to; then it has completed;
 * /v1/children/mute is one whose agent cannot be reached; /leaderless is 503 no_leader; /busy is a
 * retryable 409; /stale is a group from a server that has lost its leader; anything else echoes the
 * request. */
#ifndef BROOD_TESTS_UNIT_CLIENT_HTTP_PEER_H
#define BROOD_TESTS_UNIT_CLIENT_HTTP_PEER_H

#define HTTP_PEER_LONG_BODY (1024 * 1024)

void http_peer_open(void);
void http_peer_close(void);
unsigned http_peer_port(void);

#endif
