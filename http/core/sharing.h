/* sharing.h — lets blocking queries for the same thing share one rendering of the response.
 *
 * Two requests share only if they have the same route, path and filters, and either the same
 * credentials or equal rights that include reading everything. A request never gets a rendering
 * that is older than the state that it would have rendered itself. Each HTTP thread has its own
 * renderings. */
#ifndef BROOD_HTTP_CORE_SHARING_H
#define BROOD_HTTP_CORE_SHARING_H

#include <glib.h>
#include <stdint.h>

struct request;

/* A member of each thread, private to sharing.c. It starts with all zeros. */
struct renderings {
    GHashTable *by_key;
    size_t bytes; /* added since the table was last emptied */
};

/* A member of each request, private to sharing.c. */
struct sharing {
    char *key;      /* NULL: the request does not share */
    uint64_t index; /* the oldest index that it accepts */
};

enum sharing_step { SHARING_RENDER, SHARING_WAIT, SHARING_REUSE };

/* Lets a read that is about to be answered take part, if it may. */
void sharing_enter(struct request *request);
/* Returns whether to call the handler, to ask again soon, or to respond with the borrowed `*body`.
 * In the last case, it has set the index and the ETag of the response. */
enum sharing_step sharing_next(struct request *request, GBytes **body);
/* Offers the JSON body of a 200 response to other requests. May take a reference to it. */
void sharing_offer(struct request *request, GBytes *body);
/* Must be called when any request ends. */
void sharing_leave(struct request *request);
/* Frees the renderings of a thread that has no requests left. */
void renderings_clear(struct renderings *renderings);

#endif
