/* fuzz_exec.c — any bytes as the stream of an attached command, at either end. The result does not
 * depend on how the bytes are divided, and the bytes also survive as the payload of a message. */
#include "lib/httpd/exec_codec.h"
#include "tests/fuzz/fuzz.h"
#include <string.h>

static void record(const struct exec_message *message, void *data)
{
    GString *transcript = data;
    g_assert(message->size <= EXEC_PAYLOAD_MAX);
    g_string_append_c(transcript, (char)message->channel);
    g_string_append_len(transcript, message->bytes, (gssize)message->size);
    g_autofree char *explanation = NULL;
    int exit_code = exec_status_decode(message, &explanation);
    g_assert(exit_code >= EXEC_NO_EXIT_CODE && exit_code <= UINT8_MAX);
    exec_size_decode(message, &(struct exec_size){0});
}

static GString *decode(bool is_client, const char *bytes, size_t size, size_t step)
{
    GString *transcript = g_string_new(NULL);
    g_autoptr(GString) output = g_string_new(NULL);
    struct exec_codec *codec = exec_codec_new(is_client, output, record, transcript);
    for (size_t at = 0; at < size; at += step)
        exec_codec_decode(codec, bytes + at, MIN(step, size - at));
    exec_codec_free(codec);
    return transcript;
}

static GString *encode(bool is_client, const struct exec_message *message)
{
    GString *output = g_string_new(NULL);
    struct exec_codec *codec = exec_codec_new(is_client, output, NULL, NULL);
    exec_codec_encode_heartbeat(codec);
    exec_codec_encode(codec, message);
    exec_codec_encode_close(codec);
    exec_codec_free(codec);
    return output;
}

static void check_end(bool is_client, const char *bytes, size_t size)
{
    g_autoptr(GString) whole = decode(is_client, bytes, size, size);
    g_autoptr(GString) divided = decode(is_client, bytes, size, 3);
    g_assert(g_string_equal(whole, divided));

    struct exec_message message = {is_client ? EXEC_STDIN : EXEC_STDOUT, bytes,
                                   MIN(size, EXEC_PAYLOAD_MAX)};
    g_autoptr(GString) sent = encode(is_client, &message);
    g_autoptr(GString) received = decode(!is_client, sent->str, sent->len, sent->len);
    g_assert(received->len == message.size + 1);
    g_assert(size == 0 || memcmp(received->str + 1, bytes, message.size) == 0);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    check_end(true, (const char *)data, size);
    check_end(false, (const char *)data, size);
    return 0;
}

void fuzz_seed(GPtrArray *corpus)
{
    /* A mask of zeros keeps the payload readable, and the seed the same in every run. */
    static const char from_client[] = "\x02\x83\0\0\0\0\0ls" /* a first fragment */
                                      "\x89\x80\0\0\0\0"     /* Ping */
                                      "\x80\x81\0\0\0\0\n"   /* the last fragment */
                                      "\x82\x99\0\0\0\0\4{\"Width\":80,\"Height\":24}"
                                      "\x82\x82\0\0\0\0\xff\0"
                                      "\x88\x80\0\0\0\0";
    g_ptr_array_add(corpus, g_bytes_new_static(from_client, sizeof from_client - 1));
    g_autofree char *status = exec_status_encode(127, "not found");
    struct exec_message message = {EXEC_STATUS, status, strlen(status)};
    g_ptr_array_add(corpus, g_string_free_to_bytes(encode(false, &message)));
}
