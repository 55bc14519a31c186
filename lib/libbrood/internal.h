/* internal.h — what the files of libbrood share. The shared library does not export them, and their
 * names begin with "libbrood_" so that they cannot collide with those of a program that links
 * statically. */
#ifndef BROOD_LIBBROOD_INTERNAL_H
#define BROOD_LIBBROOD_INTERNAL_H

#include "lib/libbrood/brood.h"
#include <stddef.h>

/* A growing string. After an allocation has failed, it ignores what is added. */
struct text {
    char *bytes;
    size_t size, capacity;
    bool has_failed;
};

/* A set, in any order. */
struct ids {
    uint64_t *items;
    size_t count, capacity;
};

/* What has been read. An event is removed from the socket only when it is returned, so that the
 * socket is readable while another is waiting, and a call that the program never saw goes to the
 * next process. */
struct input {
    struct text text; /* from `start` on: the removed part of a line, and then what was peeked at */
    size_t start, removed;
    bool is_skipping; /* the line that is coming is too long */
};

/* Changes of the alarm and the key, and further objects of a line, each after a comma. */
struct changes {
    bool has_alarm, deletes_key;
    bool has_message; /* that is stored */
    int64_t alarm_at_ms;
    struct text objects;
    size_t object_count;
    bool is_too_large;
};

struct brood {
    int fd;
    struct input input;
    bool awaits_state; /* it has been announced */
    char *sender;      /* of the last event, or NULL */
    /* The lines that need a reply, and that the agent does not know to be answered or begun. */
    struct ids open_calls;
    struct ids awaited; /* of the program's own calls, whose outcome a new agent may repeat */

    /* What the program is preparing. */
    char *new_state; /* or NULL */
    struct changes prepared;
    struct text error; /* of the next reply; empty: none */

    /* What it has completed, and the next line will have. */
    char *state; /* or NULL */
    bool state_is_unsent;
    bool knows_alarm;
    int64_t alarm_at_ms;
    struct changes batch;
    struct text begun_calls;   /* ids, each after a comma */
    bool batch_is_plain_reply; /* its only object is a reply without an error */

    /* During brood_step. */
    bool is_batching, has_discarded_state;
    bool has_failed;                        /* the current callback has used brood_set_error */
    const struct brood_event *current_call; /* NULL: none, or it has been deferred */
};

/* ---- text.c */

/* Makes room for `size` more bytes and a terminator. */
bool libbrood_text_reserve(struct text *text, size_t size);
void libbrood_text_add_bytes(struct text *text, const char *bytes, size_t size);
void libbrood_text_add(struct text *text, const char *string);
void libbrood_text_add_number(struct text *text, const char *label, uint64_t number);
/* Adds `label` and at most `limit` bytes of `string` as JSON, unless that is NULL. */
void libbrood_text_add_string(struct text *text, const char *label, const char *string,
                              size_t limit);

/* ---- brood.c */

long long libbrood_now_us(void);
/* Returns false if out of memory. */
bool libbrood_ids_add(struct ids *ids, uint64_t id);
bool libbrood_ids_contain(const struct ids *ids, uint64_t id);
/* Returns whether it was there. */
bool libbrood_ids_remove(struct ids *ids, uint64_t id);
/* The error in the value of BROOD_UNDELIVERED, for free; NULL if out of memory. */
char *libbrood_copy_error(char *notice);
/* Whether a whole line has been seen in the socket. */
bool libbrood_has_line(const struct brood *brood);

/* ---- send.c */

/* Discards the prepared changes. */
void libbrood_discard_changes(struct brood *brood);
/* Completes the prepared changes, as a reply would. */
void libbrood_complete(struct brood *brood);
/* Writes the completed changes. Returns as brood_reply. */
int libbrood_flush(struct brood *brood);

#endif
