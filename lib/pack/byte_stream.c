#include "lib/pack/byte_stream.h"
#include "lib/base/error.h"
#include "lib/base/little_endian.h"
#include <string.h>

/* ---------------------------------------------------------------- input */

/* Large reads bypass the buffer. */
static ssize_t read_some(struct byte_source *source, void *bytes, size_t size, GError **error)
{
    if (source->start == source->end) {
        if (size >= sizeof source->buffer) return source->read(source->data, bytes, size, error);
        ssize_t count = source->read(source->data, source->buffer, sizeof source->buffer, error);
        if (count <= 0) return count;
        source->start = 0;
        source->end = (size_t)count;
    }
    size = MIN(size, source->end - source->start);
    memcpy(bytes, source->buffer + source->start, size);
    source->start += size;
    return (ssize_t)size;
}

bool byte_source_read(struct byte_source *source, void *bytes, size_t size, GError **error)
{
    for (size_t done = 0; done < size;) {
        ssize_t count = read_some(source, (uint8_t *)bytes + done, size - done, error);
        if (count < 0) return false;
        if (count == 0) return error_set(error, ERROR_INVALID, "the data is truncated");
        done += (size_t)count;
    }
    return true;
}

bool byte_source_number(struct byte_source *source, size_t size, uint64_t *number, GError **error)
{
    uint8_t bytes[sizeof *number] = {0};
    g_assert(size <= sizeof bytes);
    if (!byte_source_read(source, bytes, size, error)) return false;
    *number = little_endian_get(bytes, size);
    return true;
}

bool byte_source_expect_end(struct byte_source *source, GError **error)
{
    uint8_t byte;
    ssize_t count = read_some(source, &byte, 1, error);
    if (count > 0) return error_set(error, ERROR_INVALID, "the data continues after its end");
    return count == 0;
}

ssize_t byte_range_read(void *data, void *bytes, size_t size, G_GNUC_UNUSED GError **error)
{
    struct byte_range *range = data;
    size = MIN(size, range->size);
    if (size == 0) return 0;
    memcpy(bytes, range->bytes, size);
    range->bytes += size;
    range->size -= size;
    return (ssize_t)size;
}

/* ---------------------------------------------------------------- output */

static void write_through(struct byte_sink *sink, const void *bytes, size_t size)
{
    if (sink->error == NULL && size > 0) sink->write(sink->data, bytes, size, &sink->error);
}

void byte_sink_write(struct byte_sink *sink, const void *bytes, size_t size)
{
    if (size > sizeof sink->buffer - sink->size) {
        write_through(sink, sink->buffer, sink->size);
        sink->size = 0;
    }
    if (size >= sizeof sink->buffer) {
        write_through(sink, bytes, size);
    } else if (size > 0) {
        memcpy(sink->buffer + sink->size, bytes, size);
        sink->size += size;
    }
}

void byte_sink_number(struct byte_sink *sink, size_t size, uint64_t number)
{
    uint8_t bytes[sizeof number];
    g_assert(size <= sizeof bytes);
    little_endian_put(bytes, number, size);
    byte_sink_write(sink, bytes, size);
}

bool byte_sink_flush(struct byte_sink *sink, GError **error)
{
    write_through(sink, sink->buffer, sink->size);
    sink->size = 0;
    if (sink->error == NULL) return true;
    g_propagate_error(error, g_steal_pointer(&sink->error));
    return false;
}

bool byte_array_write(void *data, const void *bytes, size_t size, G_GNUC_UNUSED GError **error)
{
    g_byte_array_append(data, bytes, (guint)size);
    return true;
}
