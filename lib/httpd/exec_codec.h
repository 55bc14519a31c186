/* exec_codec.h — encodes and decodes the stream of an attached command: WebSocket (RFC 6455) with
 * the channel framing of Kubernetes, in which the first byte of a message names its channel. It
 * does no I/O. A codec belongs to one thread. */
#ifndef BROOD_HTTPD_EXEC_CODEC_H
#define BROOD_HTTPD_EXEC_CODEC_H

#include <glib.h>
#include <stdint.h>

#define EXEC_PROTOCOL "v5.channel.k8s.io"
/* The largest payload of a message, without the byte for the channel. */
#define EXEC_PAYLOAD_MAX (1024 * 1024)

enum exec_channel {
    EXEC_STDIN = 0,
    EXEC_STDOUT = 1,
    EXEC_STDERR = 2,
    EXEC_STATUS = 3,  /* the last message to the client; see exec_status_encode */
    EXEC_RESIZE = 4,  /* see exec_size_encode */
    EXEC_CLOSE = 255, /* one byte: the channel that has reached its end, which is EXEC_STDIN */
};

struct exec_message {
    enum exec_channel channel;
    const char *bytes;
    size_t size; /* may be 0 */
};

/* Borrows the message for the duration of the call. */
typedef void exec_message_handler(const struct exec_message *message, void *data);

struct exec_codec;
/* The codec appends all bytes for the peer to `output`, which must outlive it. `received` gets only
 * the channels that the peer's role may send. It may encode, but must not free the codec. */
struct exec_codec *exec_codec_new(bool is_client, GString *output, exec_message_handler *received,
                                  void *data);
void exec_codec_free(struct exec_codec *codec);

/* Consumes bytes from the peer, passes on complete messages, and answers control frames. Returns
 * false if the peer has violated the protocol; nothing more is decoded then. */
bool exec_codec_decode(struct exec_codec *codec, const char *bytes, size_t size);
/* Whether the peer's Close frame has been decoded. */
bool exec_codec_is_closed(const struct exec_codec *codec);

/* These three do nothing once a Close frame has been encoded. */
void exec_codec_encode(struct exec_codec *codec, const struct exec_message *message);
void exec_codec_encode_heartbeat(struct exec_codec *codec);
void exec_codec_encode_close(struct exec_codec *codec);

#define EXEC_NO_EXIT_CODE (-1)
/* Returns the payload for EXEC_STATUS, for g_free. `exit_code` is 0 to 255 as in a shell (128 plus
 * the signal; 126 or 127 if the program cannot be executed), or EXEC_NO_EXIT_CODE. `explanation` is
 * shown to the user, and is NULL if the command simply exited. */
char *exec_status_encode(int exit_code, const char *explanation);
/* Returns the exit code, or EXEC_NO_EXIT_CODE if there is none or the payload is malformed. Sets
 * `*explanation` to NULL or to a string for g_free. */
int exec_status_decode(const struct exec_message *message, char **explanation);

/* The size of a terminal, in characters. */
struct exec_size {
    uint16_t columns, rows;
};
/* Returns the payload for EXEC_RESIZE, for g_free. */
char *exec_size_encode(struct exec_size size);
/* Returns false if the payload is malformed. */
bool exec_size_decode(const struct exec_message *message, struct exec_size *size);

#endif
