/* archive_transfer.h — what downloading and replacing a child's files have in common. HTTP thread
 * only, except for archive_transfer_load. */
#ifndef BROOD_HTTP_API_OBJECTS_ARCHIVE_TRANSFER_H
#define BROOD_HTTP_API_OBJECTS_ARCHIVE_TRANSFER_H

#include "controlplane/objects/version_archive.h"
#include "http/handling/transfer_body.h"
#include "lib/model/saved_files.h"

/* The first member of a handler's own struct. */
struct archive_transfer {
    struct inbound inbound; /* only an upload uses more than its `transfer` */
    struct version_archive *archive;
    enum unpacker_mode mode; /* in which a stored version is read */
    uint64_t at_ms;          /* unless 0, it selects that version in place of a number */
    /* The stored version that is read, once archive_transfer_select has found it. */
    char *source;
    uint64_t files_id;
    struct version version; /* also the newest one has its `alarm_at` */
    char *state;            /* NULL: none */

    /* Private. */
    bool has_document;
    request_step *selected;
    struct {
        const char *child;
        uint64_t epoch; /* whose agent was asked; 0: none */
        char *error;
        const char *field, *advice;
        request_step *then;
    } save;
};

/* As transfer_begin. `clear` must be or call archive_transfer_clear. */
void *archive_transfer_begin(struct request *request, size_t size, void (*clear)(void *transfer),
                             struct fault *fault);
void archive_transfer_clear(void *transfer);

/* Returns the query parameter `path` in the form that an entry has, for g_free. The top directory
 * is "". NULL after responding with a problem. */
char *archive_transfer_read_path(struct request *request);

/* Calls `then` once the newest version of `child` has all that its processes wrote before this
 * call. If it cannot have that, responds with 409, which names `field` and ends with `advice`. The
 * strings must last as long as the request. */
void archive_transfer_save(struct request *request, const char *child, const char *field,
                           const char *advice, request_step *then);

/* After that: the epoch whose agent has confirmed the save, or 0 if none has. */
uint64_t archive_transfer_saved_epoch(const struct archive_transfer *transfer);

/* Finds a version of `child`, which needs the right `operate`, and calls `then`; or responds with a
 * problem. A `number` of 0 means the present data, for which a running child saves first. */
void archive_transfer_select(struct request *request, const char *child, uint64_t number,
                             request_step *then);
/* A step: begins to read that version, or sets the transfer's fault. */
void archive_transfer_load(void *transfer);
/* Sets the transfer's fault for an error in reading that version. Any thread. */
void archive_transfer_fail(struct archive_transfer *transfer, const GError *error);

#endif
