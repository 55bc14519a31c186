/* spec_packed.h — questions to a packed spec that cost less than unpacking all of it.
 *
 * The answers hold for bytes that protobuf-c has packed. Other bytes are never read beyond their
 * end. Pure; any thread. */
#ifndef BROOD_MODEL_SPEC_SPEC_PACKED_H
#define BROOD_MODEL_SPEC_SPEC_PACKED_H

#include "model/brood.pb-c.h"
#include <stdbool.h>

/* Whether two specs differ in `command` or `env`. */
bool spec_packed_program_differs(const uint8_t *a, size_t a_size, const uint8_t *b, size_t b_size);

/* Unpacks only `placement`, with `allocator`. NULL: the spec has none. */
Brood__Placement *spec_packed_placement(const uint8_t *packed, size_t size,
                                        ProtobufCAllocator *allocator);

#endif
