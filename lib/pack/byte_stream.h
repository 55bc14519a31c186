/* byte_stream.h — buffered input and output through a callback, which may block. One thread at a
 * time for each stream. */
#ifndef BROOD_PACK_BYTE_STREAM_H
#define BROOD_PACK_BYTE_STREAM_H

#include <glib.h>
#include <stdint.h>
#include <sys/types.h>

#define BYTE_STREAM_BUFFER_BYTES 16384

/* Set `read` and `data`, and zero the rest. */
struct byte_source {
    /* Returns 1 to `size` bytes, 0 at the end, or -1 with an error. */
    ssize_t (*read)(void *data, void *bytes, size_t size, GError **error);
    void *data;
    size_t start, end; /* of the unread part of the buffer */
    uint8_t buffer[BYTE_STREAM_BUFFER_BYTES];
};

/* Reads exactly `size` bytes. An early end is ERROR_INVALID. */
bool byte_source_read(struct byte_source *source, void *bytes, size_t size, GError **error);
/* Reads a little-endian number of 1 to 8 bytes. */
bool byte_source_number(struct byte_source *source, size_t size, uint64_t *number, GError **error);
/* Fails with ERROR_INVALID if more bytes follow. */
bool byte_source_expect_end(struct byte_source *source, GError **error);

/* A `read` whose data is a `struct byte_range`, which it consumes. */
struct byte_range {
    const uint8_t *bytes;
    size_t size;
};
ssize_t byte_range_read(void *data, void *bytes, size_t size, GError **error);

/* Set `write` and `data`, and zero the rest. After an error, further output is discarded, so the
 * result need only be examined by byte_sink_flush, and by loops that should stop early. */
struct byte_sink {
    bool (*write)(void *data, const void *bytes, size_t size, GError **error); /* all of them */
    void *data;
    GError *error;
    size_t size;
    uint8_t buffer[BYTE_STREAM_BUFFER_BYTES];
};

void byte_sink_write(struct byte_sink *sink, const void *bytes, size_t size);
void byte_sink_number(struct byte_sink *sink, size_t size, uint64_t number);
/* Writes the buffer, and hands over the first error. It must be the last call on every sink. */
bool byte_sink_flush(struct byte_sink *sink, GError **error);

/* A `write` whose data is a GByteArray. */
bool byte_array_write(void *data, const void *bytes, size_t size, GError **error);

#endif
