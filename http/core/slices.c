#include "http/core/slices.h"

#include "http/core/request_wait.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"
#include "lib/base/clock.h"
#include "lib/model/json/json_text.h"

#include <string.h>

#define SLICE_MS 10
#define PIECE_BYTES ((size_t)32 * 1024)
#define BYTES_PER_CHILD 200 /* what a stream may keep for each child until it has written it */

/* ------------------------------------------------------------------ steps */

static void resume(struct request *request);

static void run_slice(struct request *request)
{
    uint64_t end_ms = clock_read_ms(CLOCK_THREAD_CPUTIME_ID) + SLICE_MS;
    while (request->slices.step(request)) {
        if (clock_read_ms(CLOCK_THREAD_CPUTIME_ID) < end_ms) continue;
        bool waited = request->waited;
        /* Before version 1.45, libuv runs a timer of 0 ms without polling first. */
        request_pause(request, 1, resume);
        request->waited = waited; /* this pause counts towards its duration in the metrics */
        return;
    }
    if (request->response.status == 0) request->slices.then(request);
}

static void resume(struct request *request)
{
    if (request->disconnected) {
        response_problem(request, FAULT_UNAVAILABLE, "", "the client has disconnected");
        return;
    }
    run_slice(request);
}

void slices_run(struct request *request, slices_step *step, void (*then)(struct request *request))
{
    request->slices.step = step;
    request->slices.then = then;
    run_slice(request);
}

/* ------------------------------------------------------------------ bodies */

/* Replaces the buffer with the next piece of the body. Only the last piece can be empty. */
static void write_piece(struct request *request)
{
    struct slices *slices = &request->slices;
    GString *buffer = g_string_truncate(slices->buffer, 0);
    slices->sent_bytes = 0;
    while (slices->write != NULL && buffer->len < PIECE_BYTES)
        if (!slices->write(request, buffer)) slices->write = NULL;
    if (!request->pretty || strcmp(slices->type, "application/json") != 0) return;
    slices->buffer = g_string_new(NULL);
    json_text_indent_part(slices->buffer, buffer->str, buffer->len, &slices->depth);
    if (slices->write == NULL) g_string_append_c(slices->buffer, '\n');
    g_string_free(buffer, TRUE);
}

static ssize_t read_body(void *data, uint64_t position, char *out, size_t size_max)
{
    struct request *request = data;
    struct slices *slices = &request->slices;
    (void)position;

    if (request->disconnected || request->thread->closing) return MHD_CONTENT_READER_END_WITH_ERROR;
    if (slices->sent_bytes == slices->buffer->len && slices->write != NULL) write_piece(request);
    size_t size = MIN(size_max, slices->buffer->len - slices->sent_bytes);
    if (size == 0) return MHD_CONTENT_READER_END_OF_STREAM;
    memcpy(out, slices->buffer->str + slices->sent_bytes, size);
    slices->sent_bytes += size;
    return (ssize_t)size;
}

void slices_respond(struct request *request, const char *type, slices_writer *write)
{
    struct slices *slices = &request->slices;
    slices->write = write;
    slices->type = type;
    slices->buffer = g_string_new(NULL);
    write_piece(request);
    size_t children = state_child_count(request_read_lock_again(request));
    request_read_unlock(request);
    /* A denial replaces an ordinary response, but not a stream. */
    if (slices->write != NULL && request->caller.denial == NULL) {
        request_hold_response(request, slices->buffer->allocated_len + children * BYTES_PER_CHILD);
        response_stream(request, type, PIECE_BYTES, read_body);
        return;
    }
    char *text = g_string_free(g_steal_pointer(&slices->buffer), FALSE);
    response_text(request, MHD_HTTP_OK, type, text);
}

void slices_clear(struct slices *slices)
{
    if (slices->buffer != NULL) g_string_free(g_steal_pointer(&slices->buffer), TRUE);
}
