#include "lib/httpd/exec_codec.h"
#include "lib/model/json/json.h"
#include "lib/model/json/json_tree.h"
#include <gnutls/crypto.h>
#include <string.h>
#include <wslay/wslay.h>

#define MESSAGE_BYTES_MAX (EXEC_PAYLOAD_MAX + 1)
#define JSON_BYTES_MAX 16384

struct exec_codec {
    wslay_event_context_ptr websocket;
    bool is_client;
    GString *output;
    exec_message_handler *received;
    void *data;

    const char *input; /* the unread part of the argument of exec_codec_decode */
    size_t input_size;
    GString *message; /* the fragments so far */
    bool in_control_frame;
    bool is_invalid;
};

/* ------------------------------------------------------------------ wslay's callbacks */

static ssize_t take_input(wslay_event_context_ptr websocket, uint8_t *bytes, size_t size_max,
                          int flags, void *data)
{
    struct exec_codec *codec = data;
    (void)flags;
    size_t size = MIN(size_max, codec->input_size);
    if (size == 0 || codec->is_invalid) {
        wslay_event_set_error(websocket, WSLAY_ERR_WOULDBLOCK);
        return -1;
    }
    memcpy(bytes, codec->input, size);
    codec->input += size;
    codec->input_size -= size;
    return (ssize_t)size;
}

static ssize_t append_output(wslay_event_context_ptr websocket, const uint8_t *bytes, size_t size,
                             int flags, void *data)
{
    struct exec_codec *codec = data;
    (void)websocket, (void)flags;
    g_string_append_len(codec->output, (const char *)bytes, (gssize)size);
    return (ssize_t)size;
}

static int generate_mask(wslay_event_context_ptr websocket, uint8_t *bytes, size_t size, void *data)
{
    (void)websocket, (void)data;
    return gnutls_rnd(GNUTLS_RND_NONCE, bytes, size);
}

static void on_frame_start(wslay_event_context_ptr websocket,
                           const struct wslay_event_on_frame_recv_start_arg *frame, void *data)
{
    struct exec_codec *codec = data;
    (void)websocket;
    codec->in_control_frame = wslay_is_ctrl_frame(frame->opcode);
    if (!codec->in_control_frame && frame->payload_length > MESSAGE_BYTES_MAX - codec->message->len)
        codec->is_invalid = true;
}

static void on_frame_part(wslay_event_context_ptr websocket,
                          const struct wslay_event_on_frame_recv_chunk_arg *part, void *data)
{
    struct exec_codec *codec = data;
    (void)websocket;
    if (codec->in_control_frame || codec->is_invalid) return;
    g_string_append_len(codec->message, (const char *)part->data, (gssize)part->data_length);
}

static bool may_receive(const struct exec_codec *codec, const struct exec_message *message)
{
    switch (message->channel) {
    case EXEC_STDOUT:
    case EXEC_STDERR:
    case EXEC_STATUS: return codec->is_client;
    case EXEC_STDIN:
    case EXEC_RESIZE: return !codec->is_client;
    case EXEC_CLOSE:
        return !codec->is_client && message->size == 1 && message->bytes[0] == EXEC_STDIN;
    }
    return false;
}

static void on_message_end(wslay_event_context_ptr websocket,
                           const struct wslay_event_on_msg_recv_arg *frame, void *data)
{
    struct exec_codec *codec = data;
    GString *text = codec->message;
    (void)websocket;
    if (wslay_is_ctrl_frame(frame->opcode) || codec->is_invalid || text->len == 0) return;
    struct exec_message message = {(uint8_t)text->str[0], text->str + 1, text->len - 1};
    if (may_receive(codec, &message)) codec->received(&message, codec->data);
    else codec->is_invalid = true;
    g_string_truncate(text, 0);
}

/* ------------------------------------------------------------------ frames */

struct exec_codec *exec_codec_new(bool is_client, GString *output, exec_message_handler *received,
                                  void *data)
{
    static const struct wslay_event_callbacks callbacks = {
        .recv_callback = take_input,
        .send_callback = append_output,
        .genmask_callback = generate_mask,
        .on_frame_recv_start_callback = on_frame_start,
        .on_frame_recv_chunk_callback = on_frame_part,
        .on_msg_recv_callback = on_message_end,
    };
    struct exec_codec *codec = g_new(struct exec_codec, 1);
    *codec = (struct exec_codec){
        .is_client = is_client, .output = output, .received = received, .data = data};
    codec->message = g_string_new(NULL);
    int result;
    if (is_client) result = wslay_event_context_client_init(&codec->websocket, &callbacks, codec);
    else result = wslay_event_context_server_init(&codec->websocket, &callbacks, codec);
    g_assert(result == 0);
    /* With one buffer of our own, memory does not depend on the number of fragments. */
    wslay_event_config_set_no_buffering(codec->websocket, 1);
    return codec;
}

void exec_codec_free(struct exec_codec *codec)
{
    wslay_event_context_free(codec->websocket);
    g_string_free(codec->message, TRUE);
    g_free(codec);
}

bool exec_codec_is_closed(const struct exec_codec *codec)
{
    return wslay_event_get_close_received(codec->websocket);
}

bool exec_codec_decode(struct exec_codec *codec, const char *bytes, size_t size)
{
    codec->input = bytes;
    codec->input_size = size;
    while (codec->input_size > 0 && !codec->is_invalid && !exec_codec_is_closed(codec)) {
        int result = wslay_event_recv(codec->websocket);
        /* wslay reports a malformed frame only by ceasing to read. */
        bool has_given_up =
            !wslay_event_want_read(codec->websocket) && !exec_codec_is_closed(codec);
        if (result != 0 || has_given_up) codec->is_invalid = true;
    }
    if (codec->is_invalid)
        wslay_event_queue_close(codec->websocket, WSLAY_CODE_PROTOCOL_ERROR, NULL, 0);
    wslay_event_send(codec->websocket);
    return !codec->is_invalid;
}

static void encode_frame(struct exec_codec *codec, uint8_t opcode, const void *bytes, size_t size)
{
    int result =
        wslay_event_queue_msg(codec->websocket, &(struct wslay_event_msg){opcode, bytes, size});
    g_assert(result == 0 || result == WSLAY_ERR_NO_MORE_MSG);
    wslay_event_send(codec->websocket);
}

void exec_codec_encode(struct exec_codec *codec, const struct exec_message *message)
{
    g_assert(message->size <= EXEC_PAYLOAD_MAX);
    g_autoptr(GString) text = g_string_sized_new(message->size + 1);
    g_string_append_c(text, (char)message->channel);
    g_string_append_len(text, message->bytes, (gssize)message->size);
    encode_frame(codec, WSLAY_BINARY_FRAME, text->str, text->len);
}

/* RFC 6455 defines an unsolicited Pong as a heartbeat that needs no response. */
void exec_codec_encode_heartbeat(struct exec_codec *codec)
{
    encode_frame(codec, WSLAY_PONG, NULL, 0);
}

void exec_codec_encode_close(struct exec_codec *codec)
{
    wslay_event_queue_close(codec->websocket, WSLAY_CODE_NORMAL_CLOSURE, NULL, 0);
    wslay_event_send(codec->websocket);
}

/* ------------------------------------------------------------------ payloads */

static cJSON *parse_payload(const struct exec_message *message)
{
    if (message->size > JSON_BYTES_MAX) return NULL;
    return json_parse(message->bytes, message->size, &(struct fault){0});
}

/* The format is that of Kubernetes' Status object. */
char *exec_status_encode(int exit_code, const char *explanation)
{
    g_autoptr(cJSON) status = cJSON_CreateObject();
    cJSON_AddStringToObject(status, "status", exit_code == 0 ? "Success" : "Failure");
    if (explanation != NULL) {
        g_autofree char *valid = g_utf8_make_valid(explanation, -1);
        cJSON_AddStringToObject(status, "message", valid);
    }
    if (exit_code > 0) {
        g_autofree char *digits = g_strdup_printf("%d", exit_code);
        cJSON *cause = cJSON_CreateObject();
        cJSON_AddStringToObject(cause, "reason", "ExitCode");
        cJSON_AddStringToObject(cause, "message", digits);
        cJSON_AddStringToObject(status, "reason", "NonZeroExitCode");
        cJSON *details = cJSON_AddObjectToObject(status, "details");
        cJSON_AddItemToArray(cJSON_AddArrayToObject(details, "causes"), cause);
    }
    return cJSON_PrintUnformatted(status);
}

int exec_status_decode(const struct exec_message *message, char **explanation)
{
    g_autoptr(cJSON) status = parse_payload(message);
    *explanation = g_strdup(json_string(status, "message"));
    if (json_is(status, "status", "Success")) return 0;
    JSON_EACH (cause, json_member(json_member(status, "details"), "causes")) {
        if (!json_is(cause, "reason", "ExitCode")) continue;
        const char *digits = json_string_or_empty(cause, "message");
        guint64 code = 0;
        if (g_ascii_string_to_unsigned(digits, 10, 1, UINT8_MAX, &code, NULL)) return (int)code;
    }
    return EXEC_NO_EXIT_CODE;
}

char *exec_size_encode(struct exec_size size)
{
    return g_strdup_printf("{\"Width\":%u,\"Height\":%u}", size.columns, size.rows);
}

static bool is_dimension(const cJSON *value)
{
    return value != NULL && cJSON_IsNumber(value) && value->valueint >= 0 &&
           value->valueint <= UINT16_MAX;
}

bool exec_size_decode(const struct exec_message *message, struct exec_size *size)
{
    g_autoptr(cJSON) object = parse_payload(message);
    const cJSON *width = json_member(object, "Width");
    const cJSON *height = json_member(object, "Height");
    if (!is_dimension(width) || !is_dimension(height)) return false;
    *size = (struct exec_size){(uint16_t)width->valueint, (uint16_t)height->valueint};
    return true;
}
