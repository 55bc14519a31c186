/* fuzz_witness.c — any bytes as a datagram of a node or a witness, and as the note of a lease. No
 * datagram is accepted but those that were made with the keys. */
#include "agent/lease/decide/vouches.h"
#include "agent/lease/lease_holder.h"
#include "tests/fuzz/fuzz.h"
#include "tests/lib/lease_parameters.h"
#include <string.h>

#define NOW_MS 100000
#define SIGNED_REQUEST_BYTES 64 /* the rest is padding */

static struct witness_keys keys; /* of the node, which is also the first witness */
static Brood__LeaseParameters *parameters;
static uint8_t request[WITNESS_PACKET_BYTES], response[WITNESS_PACKET_BYTES];

static void prepare(void)
{
    if (parameters != NULL) return;
    parameters = parameters_new(7500, "abc", "bcdef");
    witness_keys_complete(&keys);
    Brood__Witness *first = lease_parameters_witness(parameters, 0);
    g_free(first->key);
    first->key = g_base64_encode(keys.public, WITNESS_KEY_BYTES);
    witness_packet_write_request(&(struct witness_packet){WITNESS_REQUEST, 0, NOW_MS, 0}, &keys,
                                 parameters, request);
    memcpy(response, request, sizeof response);
    witness_packet_respond(true, &keys, response);
}

static void read_datagram(const uint8_t *data, size_t size)
{
    struct witness_packet packet;
    bool is_genuine =
        size == WITNESS_PACKET_BYTES &&
        (memcmp(data, request, SIGNED_REQUEST_BYTES) == 0 || memcmp(data, response, size) == 0);
    g_assert(witness_packet_read(data, size, &keys, parameters, &packet) == is_genuine);
}

/* What an agent does with the lease that it inherits. */
static void read_note(const uint8_t *data, size_t size)
{
    struct warden_lease message = {.end_ms = NOW_MS + 1000, .note_size = (uint32_t)size};
    if (size > 0) memcpy(message.note, data, MIN(size, sizeof message.note));
    message_autofree Brood__LeaseNote *note = lease_note_unpack(&message);
    struct lease lease = lease_of_message(&message);
    g_assert(lease.end_ms == (note != NULL ? message.end_ms : 0));
    if (note == NULL) return;

    struct vouches vouches = {0};
    struct witness_packet packet;
    uint8_t secret[WITNESS_KEY_BYTES];
    witness_key_decode(note->witness_secret, secret);
    witness_packet_read(request, sizeof request, &keys, note->parameters, &packet);
    lease_renew_at_ms(&lease, size);
    vouches_change_parameters(&vouches, parameters, note->parameters);
    for (unsigned slot = 0; slot < WITNESS_SLOTS; slot++) {
        vouches.slots[slot].sent_ms = NOW_MS;
        vouches_record_response(&vouches, slot, NOW_MS, true);
        g_assert(vouches_next(&vouches, slot, &lease, NOW_MS).at_ms >= NOW_MS);
    }
    g_assert(vouches_unreachable(&vouches, note->parameters, NOW_MS) == 0);
    if (lease_vouched(&lease, vouches_quorum_ms(&vouches, note->parameters), NOW_MS)) {
        g_assert(witness_set_size(note->parameters->witnesses) > 0);
        g_assert(lease.end_ms <= NOW_MS + (uint64_t)note->parameters->longest->lease_ms);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    prepare();
    read_datagram(data, size);
    read_note(data, size);
    return 0;
}

void fuzz_seed(GPtrArray *corpus)
{
    prepare();
    Brood__LeaseNote note = BROOD__LEASE_NOTE__INIT;
    size_t size;
    note.parameters = parameters;
    note.witness_secret = lease_parameters_witness(parameters, 1)->key;
    MESSAGE_SET(&note, granted_ms, NOW_MS - 6500);
    MESSAGE_SET(&note, witness_port, 4701);
    uint8_t *packed = message_pack(&note.base, &size);
    g_ptr_array_add(corpus, g_bytes_new_take(packed, size));
    g_ptr_array_add(corpus, g_bytes_new_static(request, sizeof request));
    g_ptr_array_add(corpus, g_bytes_new_static(response, sizeof response));
}
