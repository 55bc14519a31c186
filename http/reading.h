/* reading.h — how reads become as current as they ask to be: through the leader, stale, consistent,
 * at a revision, or blocking until something has changed. HTTP thread only. */
#ifndef BROOD_HTTP_READING_H
#define BROOD_HTTP_READING_H

#include "http/request.h"
#include "raft_fsm/state.h"

/* Takes the read through what it asks for, then calls its route's handler; or forwards it; or
 * answers what is wrong. */
void reading_begin(struct request *request);
/* Calls its handler once this server has reached a revision, which the leader has named. */
void reading_reach(struct request *request, uint64_t revision);

/* What stood at this index may have been lost in a recovery (raft_fsm/era.h). Then the request is
 * answered with 409 `conflict`: who asks must begin anew. `field` is the parameter's. */
bool reading_refuses_lost(struct request *request, uint64_t index, const char *field);

/* ---- lists */

struct list {
    struct request *request;
    GString *text;
    char *after; /* the last name of the page before; NULL: from the beginning */
    char *last;  /* the last name that was shown */
    size_t limit, count;
    bool more;
};
/* Reads ?limit and ?cursor; false after the problem has been answered. */
bool list_open(struct list *list, struct request *request);
/* The list stands under `key`, beside the name of what it belongs to, in place of "items". */
void list_set_key(struct list *list, const char *key, const char *name);
/* Is there room for one more? False also notes that there is more to come. */
bool list_has_room(struct list *list);
/* Adds the JSON text of the item called `name`. */
void list_add(struct list *list, const char *name, const char *text, size_t size);
/* Answers, and clears the list. */
void list_answer(struct list *list);
void list_clear(struct list *list);

/* Calls `then` once it is settled that `index` is none that this cluster has yet to reach, or
 * answers 409 `ahead`: nothing would ever come after it. A leader settles it at once; a follower
 * may only be behind, and waits a little. `field` is the parameter's. */
void reading_check_index(struct request *request, uint64_t index, const char *field,
                         void (*then)(struct request *request));

#endif
