#include "agent/lease/decide/witness_packet.h"
#include "lib/base/little_endian.h"
#include <glib.h>
#include <gnutls/crypto.h>
#include <gnutls/gnutls.h>
#include <nettle/eddsa.h>
#include <string.h>

enum { AT_KIND = 4, AT_SLOT = 5, AT_STRAGGLER = 6, AT_SENT = 8, AT_NONCE = 16, AT_PROOF = 32 };
#define NONCE_BYTES (AT_PROOF - AT_NONCE)
#define MAC_BYTES 32
static_assert(AT_PROOF + ED25519_SIGNATURE_SIZE == WITNESS_PACKET_BYTES);
static_assert(WITNESS_KEY_BYTES == ED25519_KEY_SIZE);

static const uint8_t magic[AT_KIND] = {'B', 'R', 'W', '1'};

void witness_keys_complete(struct witness_keys *keys)
{
    ed25519_sha512_public_key(keys->public, keys->secret);
}

bool witness_key_decode(const char *text, uint8_t key[WITNESS_KEY_BYTES])
{
    gsize size = 0;
    g_autofree guchar *bytes = text != NULL ? g_base64_decode(text, &size) : NULL;
    if (size != WITNESS_KEY_BYTES) return false;
    memcpy(key, bytes, size);
    return true;
}

static void compute_mac(const void *key, size_t key_size, const uint8_t *text, size_t size,
                        uint8_t mac[MAC_BYTES])
{
    int code = gnutls_hmac_fast(GNUTLS_MAC_SHA256, key, key_size, text, size, mac);
    g_assert(code == 0);
}

/* Computes the MAC of slot, straggler and sent_ms. The nonce is its first NONCE_BYTES. */
static void compute_nonce(const uint8_t *bytes, const struct witness_keys *keys,
                          uint8_t mac[MAC_BYTES])
{
    compute_mac(keys->secret, sizeof keys->secret, bytes + AT_SLOT, AT_NONCE - AT_SLOT, mac);
}

void witness_packet_write_request(const struct witness_packet *request,
                                  const struct witness_keys *keys,
                                  const Brood__LeaseParameters *parameters,
                                  uint8_t bytes[WITNESS_PACKET_BYTES])
{
    uint8_t nonce[MAC_BYTES];
    memset(bytes, 0, WITNESS_PACKET_BYTES);
    memcpy(bytes, magic, sizeof magic);
    bytes[AT_KIND] = (uint8_t)request->kind;
    bytes[AT_SLOT] = (uint8_t)request->slot;
    little_endian_put(bytes + AT_STRAGGLER, request->straggler, AT_SENT - AT_STRAGGLER);
    little_endian_put(bytes + AT_SENT, request->sent_ms, sizeof request->sent_ms);
    compute_nonce(bytes, keys, nonce);
    memcpy(bytes + AT_NONCE, nonce, NONCE_BYTES);
    compute_mac(parameters->request_key, strlen(parameters->request_key), bytes, AT_PROOF,
                bytes + AT_PROOF);
}

void witness_packet_respond(bool vouched, const struct witness_keys *keys,
                            uint8_t bytes[WITNESS_PACKET_BYTES])
{
    bytes[AT_KIND] = vouched ? WITNESS_VOUCHED : WITNESS_DECLINED;
    ed25519_sha512_sign(keys->public, keys->secret, AT_PROOF, bytes, bytes + AT_PROOF);
}

static bool request_is_authentic(const uint8_t *bytes, const char *request_key)
{
    uint8_t mac[MAC_BYTES];
    if (request_key == NULL) return false;
    compute_mac(request_key, strlen(request_key), bytes, AT_PROOF, mac);
    return gnutls_memcmp(mac, bytes + AT_PROOF, sizeof mac) == 0;
}

/* The nonce comes first, because checking a signature costs a hundred times as much. */
static bool response_is_authentic(const uint8_t *bytes, const struct witness_keys *keys,
                                  const Brood__Witness *witness)
{
    uint8_t nonce[MAC_BYTES], key[WITNESS_KEY_BYTES];
    compute_nonce(bytes, keys, nonce);
    return gnutls_memcmp(nonce, bytes + AT_NONCE, NONCE_BYTES) == 0 && witness != NULL &&
           witness_key_decode(witness->key, key) &&
           ed25519_sha512_verify(key, AT_PROOF, bytes, bytes + AT_PROOF);
}

bool witness_packet_read(const uint8_t *bytes, size_t size, const struct witness_keys *keys,
                         const Brood__LeaseParameters *parameters, struct witness_packet *packet)
{
    if (parameters == NULL || size != WITNESS_PACKET_BYTES ||
        memcmp(bytes, magic, sizeof magic) != 0)
        return false;
    *packet = (struct witness_packet){
        .kind = bytes[AT_KIND],
        .slot = bytes[AT_SLOT],
        .straggler = (unsigned)little_endian_get(bytes + AT_STRAGGLER, AT_SENT - AT_STRAGGLER),
        .sent_ms = little_endian_get(bytes + AT_SENT, sizeof packet->sent_ms),
    };
    switch (packet->kind) {
    case WITNESS_PROBE:
    case WITNESS_REQUEST: return request_is_authentic(bytes, parameters->request_key);
    case WITNESS_DECLINED:
    case WITNESS_VOUCHED:
        return response_is_authentic(bytes, keys,
                                     lease_parameters_witness(parameters, packet->slot));
    }
    return false;
}
