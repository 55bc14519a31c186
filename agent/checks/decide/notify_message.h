/* notify_message.h — what a daemon sends to its NOTIFY_SOCKET, in systemd's protocol
 * (sd_notify(3)). Pure. */
#ifndef BROOD_AGENT_CHECKS_DECIDE_NOTIFY_MESSAGE_H
#define BROOD_AGENT_CHECKS_DECIDE_NOTIFY_MESSAGE_H

#include <stddef.h>
#include <stdint.h>

#define NOTIFY_MESSAGE_SIZE_MAX 4096 /* a longer one is cut */
#define NOTIFY_TEXT_SIZE 256         /* of a status text: the rest of it is cut */

struct notify_message {
    bool ready;                      /* READY=1 */
    bool reloading;                  /* RELOADING=1; with `ready`, that came afterwards */
    bool stopping;                   /* STOPPING=1 */
    bool alive;                      /* WATCHDOG=1 */
    bool trigger;                    /* WATCHDOG=trigger: it asks to be treated as failed */
    bool has_text;                   /* STATUS= */
    uint64_t extend_ms;              /* EXTEND_TIMEOUT_USEC=; 0: absent */
    int32_t main_pid;                /* MAINPID=; 0: absent or invalid */
    char text[NOTIFY_TEXT_SIZE + 1]; /* valid UTF-8 without control characters */
};

/* Parses one datagram, ignoring unknown lines. */
void notify_message_parse(struct notify_message *message, const char *bytes, size_t size);
/* Like notify_message_parse, but keeps the values in `message` that the datagram does not set. */
void notify_message_merge(struct notify_message *message, const char *bytes, size_t size);
/* A datagram with the same meaning, except for MAINPID=. For g_free; it may be empty. */
char *notify_message_format(const struct notify_message *message);

#endif
