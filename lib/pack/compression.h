/* compression.h — zstd as the callbacks of byte_stream.h. One thread at a time for each stream. */
#ifndef BROOD_PACK_COMPRESSION_H
#define BROOD_PACK_COMPRESSION_H

#include "lib/pack/byte_stream.h"

struct compressor;
/* Writes one frame with a checksum to `write`. `expected_bytes` only selects the size of the
 * buffers; 0 means a large stream. */
struct compressor *compressor_new(int level, uint64_t expected_bytes,
                                  bool (*write)(void *data, const void *bytes, size_t size,
                                                GError **error),
                                  void *data);
/* A `write` whose data is a compressor. */
bool compressor_write(void *compressor, const void *bytes, size_t size, GError **error);
/* Ends the frame. */
bool compressor_finish(struct compressor *compressor, GError **error);
void compressor_free(struct compressor *compressor);

struct decompressor;
/* Reads one frame from `read`. Only brood-unpack may use it, since the frame can be hostile. It is
 * never freed. */
struct decompressor *
decompressor_new(ssize_t (*read)(void *data, void *bytes, size_t size, GError **error), void *data);
/* A `read` whose data is a decompressor. It returns 0 only after the right checksum. */
ssize_t decompressor_read(void *decompressor, void *bytes, size_t size, GError **error);

#endif
