/* slices.h — runs a long read in slices of about 10 ms of CPU time, between which the thread serves
 * other requests. HTTP thread only.
 *
 * A handler keeps its progress in request->data. The state may change between two steps, so they
 * lock it with request_read_lock_again: the response then has the index at which the read began,
 * and a blocking query that continues from there misses nothing. */
#ifndef BROOD_HTTP_CORE_SLICES_H
#define BROOD_HTTP_CORE_SLICES_H

#include <glib.h>

struct request;

/* How many records a step should examine while it holds the read lock. */
#define SLICES_STEP_RECORDS 1000

/* Does a small part of the work, and returns whether more remains. */
typedef bool slices_step(struct request *request);
/* Appends the next part of a body, which may be empty, and returns whether more remains. A part of
 * a JSON body must not end inside a string. */
typedef bool slices_writer(struct request *request, GString *out);

/* A member of each request, private to slices.c. */
struct slices {
    slices_step *step;
    void (*then)(struct request *request);

    slices_writer *write; /* NULL once the body is complete */
    const char *type;
    GString *buffer;
    size_t sent_bytes; /* of the buffer */
    size_t depth;      /* of the indentation, for ?pretty */
};

/* Calls `step` until it returns false, and then calls `then`, unless a step has responded. The work
 * is dropped if the client disconnects. */
void slices_run(struct request *request, slices_step *step, void (*then)(struct request *request));

/* Responds with 200 and the body that `write` produces. A large body is produced only as fast as
 * the client reads it. `type` is a static content type. */
void slices_respond(struct request *request, const char *type, slices_writer *write);

/* Frees the memory of a request that has ended. */
void slices_clear(struct slices *slices);

#endif
