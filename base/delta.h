/* delta.h — bytes as their difference from similar bytes. Pure; any thread.
 *
 * A delta is a sequence of: a size, that many literal bytes, and the size and offset of a run to
 * copy from the base; numbers are varints. Deltas are replicated state, so every server must make
 * the same one, which no compression library promises across its versions. */
#ifndef BROOD_BASE_DELTA_H
#define BROOD_BASE_DELTA_H

#include <glib.h>
#include <stdint.h>

/* What turns `base` into `wanted`; the caller unrefs it. Linear time. */
GByteArray *delta_make(const uint8_t *base, size_t base_size, const uint8_t *wanted,
                       size_t wanted_size);
/* What `delta` turns `base` into; the caller unrefs it. NULL if the delta is damaged, or gives more
 * than `size_max` bytes. */
GByteArray *delta_apply(const uint8_t *base, size_t base_size, const uint8_t *delta,
                        size_t delta_size, size_t size_max);

#endif
