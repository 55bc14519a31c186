/* witness_packet.h — the UDP datagrams between a node and a witness. Pure; any thread.
 *
 *     0  "BRW1"
 *     4  kind (1 byte), slot (1 byte), straggler (2 bytes, little-endian)
 *     8  sent_ms, little-endian: when the node sent the request, on its own clock
 *    16  nonce
 *    32  request: HMAC-SHA-256 of bytes 0 to 31 with the cluster's request key, then 32 zeros
 *        response: Ed25519 signature (RFC 8032) of bytes 0 to 31 by the witness
 *
 * A response repeats bytes 5 to 31. The nonce is derived from the node's private key, so
 * the node keeps no list of requests, and nobody can obtain a response ahead of time. Only the
 * signature matters for safety; the request key keeps strangers from using the witness. Requests
 * are as long as responses, so that a forged sender address amplifies nothing. */
#ifndef BROOD_AGENT_LEASE_DECIDE_WITNESS_PACKET_H
#define BROOD_AGENT_LEASE_DECIDE_WITNESS_PACKET_H

#include "lib/model/lease_parameters.h"

#define WITNESS_PACKET_BYTES 96

enum witness_packet_kind {
    WITNESS_PROBE = 1, /* request: is the witness reachable? */
    WITNESS_REQUEST,   /* request to vouch */
    WITNESS_DECLINED,  /* response to either */
    WITNESS_VOUCHED,
};

struct witness_packet {
    enum witness_packet_kind kind;
    unsigned slot; /* of the witness, in the parameters of the node that sent the request */
    uint64_t sent_ms;
    unsigned straggler; /* the node's tag if witnesses have made its last extension, otherwise 0 */
};

/* A node's Ed25519 key pair. */
struct witness_keys {
    uint8_t secret[WITNESS_KEY_BYTES], public[WITNESS_KEY_BYTES];
};
/* Derives `public` from `secret`, which may be any random bytes. */
void witness_keys_complete(struct witness_keys *keys);
/* Decodes a key in base64. Returns false if it has another length, or is NULL. */
bool witness_key_decode(const char *text, uint8_t key[WITNESS_KEY_BYTES]);

/* `parameters` must have a request key. */
void witness_packet_write_request(const struct witness_packet *request,
                                  const struct witness_keys *keys,
                                  const Brood__LeaseParameters *parameters,
                                  uint8_t bytes[WITNESS_PACKET_BYTES]);
/* Turns the bytes of a request that witness_packet_read has accepted into its response. */
void witness_packet_respond(bool vouched, const struct witness_keys *keys,
                            uint8_t bytes[WITNESS_PACKET_BYTES]);
/* Accepts a request with the cluster's key, or a response to one of this node's requests that the
 * witness in its slot has signed. Returns false for anything else, and if `parameters` is NULL. */
bool witness_packet_read(const uint8_t *bytes, size_t size, const struct witness_keys *keys,
                         const Brood__LeaseParameters *parameters, struct witness_packet *packet);

#endif
