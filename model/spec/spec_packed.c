#include "model/spec/spec_packed.h"
#include <string.h>

/* Of ChildSpec. A field's number never changes. */
enum { FIELD_COMMAND = 4, FIELD_ENV = 5, FIELD_PLACEMENT = 20 };

struct span {
    const uint8_t *bytes;
    size_t size;
};

static uint64_t take_varint(struct span *rest)
{
    uint64_t number = 0;
    for (unsigned shift = 0; shift < 64 && rest->size > 0; shift += 7) {
        uint8_t byte = *rest->bytes++;
        rest->size -= 1;
        number |= (uint64_t)(byte & 0x7f) << shift;
        if (byte < 0x80) break;
    }
    return number;
}

/* Takes the next field whose number is from `first` to `last`, and returns that number; 0: there is
 * none. protobuf-c packs fields in the order of their numbers. */
static uint64_t take_field(struct span *rest, unsigned first, unsigned last, struct span *value)
{
    while (rest->size > 0) {
        uint64_t tag = take_varint(rest), number = tag >> 3, size = 0;
        switch (tag & 7) {
        case PROTOBUF_C_WIRE_TYPE_VARINT: take_varint(rest); break;
        case PROTOBUF_C_WIRE_TYPE_32BIT: size = 4; break;
        case PROTOBUF_C_WIRE_TYPE_64BIT: size = 8; break;
        default: size = take_varint(rest); break;
        }
        if (number > last || size > rest->size) break;
        *value = (struct span){rest->bytes, size};
        *rest = (struct span){rest->bytes + size, rest->size - size};
        if (number >= first) return number;
    }
    return 0;
}

bool spec_packed_program_differs(const uint8_t *a, size_t a_size, const uint8_t *b, size_t b_size)
{
    struct span a_rest = {a, a_size}, b_rest = {b, b_size}, x = {a, 0}, y = {b, 0};
    for (;;) {
        uint64_t number = take_field(&a_rest, FIELD_COMMAND, FIELD_ENV, &x);
        if (number != take_field(&b_rest, FIELD_COMMAND, FIELD_ENV, &y)) return true;
        if (number == 0) return false;
        if (x.size != y.size || memcmp(x.bytes, y.bytes, x.size) != 0) return true;
    }
}

Brood__Placement *spec_packed_placement(const uint8_t *packed, size_t size,
                                        ProtobufCAllocator *allocator)
{
    struct span rest = {packed, size}, value;
    if (take_field(&rest, FIELD_PLACEMENT, FIELD_PLACEMENT, &value) == 0) return NULL;
    return brood__placement__unpack(allocator, value.size, value.bytes);
}
