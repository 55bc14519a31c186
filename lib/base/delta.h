/* delta.h — delta encoding of a byte string against a similar one. Pure; any thread.
 *
 * A delta is a sequence of: a size, that many literal bytes, and the size and offset of a run to
 * copy from the base; numbers are varints. Deltas are replicated state, so every server must
 * compute identical ones, which no compression library guarantees across its versions. */
#ifndef BROOD_BASE_DELTA_H
#define BROOD_BASE_DELTA_H

#include <glib.h>
#include <stdint.h>

/* Returns the delta that turns `base` into `wanted`; the caller unrefs it. Linear time. */
GByteArray *delta_make(const uint8_t *base, size_t base_size, const uint8_t *wanted,
                       size_t wanted_size);
/* Returns the result of applying `delta` to `base`; the caller unrefs it. NULL if the delta is
 * corrupt, or the result exceeds `size_max` bytes. */
GByteArray *delta_apply(const uint8_t *base, size_t base_size, const uint8_t *delta,
                        size_t delta_size, size_t size_max);

#endif
