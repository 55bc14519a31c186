/* list.h — writes one page of a list, {"items":[…],"next_cursor":…}. HTTP thread only. */
#ifndef BROOD_HTTP_HANDLING_LIST_H
#define BROOD_HTTP_HANDLING_LIST_H

#include "http/core/request.h"

/* A page ends with the item that reaches this size, even if ?limit allows more. */
#define LIST_PAGE_BYTES ((size_t)1024 * 1024)

struct list {
    struct request *request;
    GString *text;
    char *after; /* the name after which the search continues; NULL: from the beginning */
    char *last;  /* the last name that was shown */
    size_t limit, count;
    size_t examined; /* for a handler that calls list_end_early */
    bool more;
};
/* Begins a list that always fits one page. The names of its items may be NULL. */
void list_init(struct list *list, struct request *request);
/* Begins a page. Reads ?limit and ?cursor; false after responding with a problem. */
bool list_open(struct list *list, struct request *request);
/* Puts the items under `key` instead of "items", after a member "name". Before the first item. */
void list_set_key(struct list *list, const char *key, const char *name);
/* Is there room for one more? False also notes that there is more to come. */
bool list_has_capacity(struct list *list);
/* Adds the JSON text of the item called `name`, and frees that text. */
void list_add(struct list *list, const char *name, char *text);
void list_add_message(struct list *list, const char *name, const ProtobufCMessage *message);
/* Ends the page although it has room, so that the next one continues after `after`. */
void list_end_early(struct list *list);
/* Responds, and clears the list. */
void list_respond(struct list *list);
/* The same for request->data, which is a list or begins with one. */
void list_respond_data(struct request *request);
void list_clear(struct list *list);

/* Sets `after` to a copy of `name`. */
void list_advance(struct list *list, const char *name);
/* Opens a page as request->data, fills it by calling `step` in slices, and responds. */
void list_run(struct request *request, slices_step *step);

#endif
