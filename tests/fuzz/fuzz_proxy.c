/* fuzz_proxy.c — any bytes as a request to the proxy, and as a response to it. What is forwarded
 * does not depend on how the bytes are split, and is exactly one message with the same body. The
 * bytes are also tried as the frames of a tunnel, and as a ticket. */
#include "lib/model/auth/proxy_ticket.h"
#include "proxy/decide/forwarding.h"
#include "proxy/decide/tunnel_frame.h"
#include "tests/fuzz/fuzz.h"
#include <string.h>

#define PLAIN_REQUEST "GET / HTTP/1.1\r\nHost: web.localhost\r\n\r\n"

struct message {
    struct http_reader reader;
    GString *body;
    size_t used;
};

static void message_free(struct message *message)
{
    http_reader_clear(&message->reader);
    g_string_free(message->body, true);
    g_free(message);
}
typedef struct message Message;
G_DEFINE_AUTOPTR_CLEANUP_FUNC(Message, message_free)

static size_t read_body(Message *message, const char *bytes, size_t size, bool may_skip,
                        bool as_chunks)
{
    if (!may_skip || !http_reader_skip_content(&message->reader, size))
        return http_reader_read_body(&message->reader, bytes, size, as_chunks, message->body);
    g_string_append_len(message->body, bytes, (gssize)size);
    return size;
}

static Message *read_message(enum message_role role, const char *bytes, size_t size, size_t step,
                             bool as_chunks)
{
    Message *message = g_new0(Message, 1);
    struct http_reader *reader = &message->reader;
    message->body = g_string_new(NULL);
    http_reader_begin(reader, role);
    while (message->used < size && reader->stage <= READING_BODY) {
        const char *at = bytes + message->used;
        size_t part = MIN(step, size - message->used);
        if (reader->stage == READING_HEAD) message->used += http_reader_read_head(reader, at, part);
        else message->used += read_body(message, at, part, step == 1 && !as_chunks, as_chunks);
    }
    http_reader_end(reader, as_chunks, message->body);
    return message;
}

static void check_role(enum message_role role, const char *bytes, size_t size)
{
    g_autoptr(Message) whole = read_message(role, bytes, size, SIZE_MAX, false);
    g_autoptr(Message) split = read_message(role, bytes, size, 1, false);
    g_assert(whole->reader.stage == split->reader.stage);
    if (whole->reader.stage == READING_FAILED) return;
    g_assert(whole->used == split->used && g_string_equal(whole->body, split->body));

    g_autoptr(GString) sent = g_string_new(NULL);
    bool as_chunks = whole->reader.framing == FRAMING_CHUNKED;
    if (role == ROLE_REQUEST) {
        struct destination destination;
        if (!forwarding_read_destination(&whole->reader, "X-User", &destination)) return;
        forwarding_write_request(&whole->reader, &destination, "::1", size % 2 == 0, sent);
    } else {
        g_autoptr(Message) request =
            read_message(ROLE_REQUEST, PLAIN_REQUEST, strlen(PLAIN_REQUEST), SIZE_MAX, false);
        as_chunks = forwarding_uses_chunks(&request->reader, &whole->reader);
        forwarding_write_response(&request->reader, &whole->reader, true, sent);
    }
    g_autoptr(Message) encoded = read_message(role, bytes, size, 7, as_chunks);
    g_string_append_len(sent, encoded->body->str, (gssize)encoded->body->len);

    g_autoptr(Message) again = read_message(role, sent->str, sent->len, SIZE_MAX, false);
    if (again->reader.is_too_large) return; /* the proxy adds headers */
    g_assert(again->reader.stage == READING_DONE && again->used == sent->len);
    g_assert(g_string_equal(whole->body, again->body));
}

static void check_tunnel_frames(const char *bytes, size_t size)
{
    struct tunnel_frame frame;
    for (ssize_t used; (used = tunnel_frame_decode(bytes, size, &frame)) > 0;
         bytes += used, size -= (size_t)used) {
        g_assert((size_t)used <= size);
        g_assert(tunnel_frame_decode(bytes, (size_t)used - 1, &(struct tunnel_frame){0}) == 0);
        g_autoptr(GString) encoded = g_string_new(NULL);
        tunnel_frame_append(encoded, &frame);
        g_assert(encoded->len == (size_t)used);
    }
}

static void check_ticket(const char *bytes, size_t size)
{
    struct ticket_verifier verifier = {0};
    ticket_verifier_record_grant(&verifier, "another key", 1, 1);
    g_autofree char *ticket = size > 0 ? g_strndup(bytes, size) : g_strdup("");
    char holder[PROXY_TICKET_HOLDER_SIZE + 1];
    proxy_ticket_holder(ticket, holder);
    g_assert(!ticket_verifier_accepts(&verifier, ticket));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    check_role(ROLE_REQUEST, (const char *)data, size);
    check_role(ROLE_RESPONSE, (const char *)data, size);
    check_role(ROLE_RESPONSE_TO_HEAD, (const char *)data, size);
    check_tunnel_frames((const char *)data, size);
    check_ticket((const char *)data, size);
    return 0;
}

void fuzz_seed(GPtrArray *corpus)
{
    static const char *const seeds[] = {
        PLAIN_REQUEST,
        "QUERY * HTTP/1.1\r\nHost: a\r\nConnection: upgrade\r\nUpgrade: h2c, b/1\r\n\r\n",
        "PUT http://a:80/x?y HTTP/1.0\r\nHost: a:80\r\nX-User: b\r\nContent-Length: 2\r\n\r\nhi",
        "POST / HTTP/1.1\r\nHost: [::1]\r\nTransfer-Encoding: "
        "chunked\r\n\r\n2;a=b\r\nhi\r\n0\r\nA: b\r\n\r\n",
        "GET / HTTP/1.1\r\nHost: a\r\nConnection: upgrade, b\r\nB:\r\nUpgrade: "
        "websocket\r\nX-Forwarded-For: ::2\r\n\r\n",
        "HTTP/1.1 100 Continue\r\n\r\n",
        "HTTP/1.0 200 OK\r\nContent-Type: text/plain\r\n\r\nhello",
        "HTTP/1.1 200\r\nContent-Length: 2\r\nConnection: close\r\n\r\nhi",
        "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n0\r\n\r\n",
    };
    for (size_t i = 0; i < G_N_ELEMENTS(seeds); i++)
        g_ptr_array_add(corpus, g_bytes_new_static(seeds[i], strlen(seeds[i])));

    char *ticket = proxy_ticket_new("key", "token", 1, PROXY_SCOPE_ALL);
    g_ptr_array_add(corpus, g_bytes_new_take(ticket, strlen(ticket)));
    GString *frames = g_string_new(NULL);
    for (enum tunnel_kind kind = 0; kind < TUNNEL_KINDS; kind++)
        tunnel_frame_append(frames, &(struct tunnel_frame){kind, 1, 2, 3, "hi"});
    g_ptr_array_add(corpus, g_string_free_to_bytes(frames));
}
