/* children.h — what the files about children share. HTTP thread only. */
#ifndef BROOD_HTTP_API_CHILDREN_H
#define BROOD_HTTP_API_CHILDREN_H

#include "http/request.h"
#include "http/writing.h"
#include "raft_fsm/state.h"

/* References to a child and its node (NULL: it has none); NULL when there is no such child. */
struct child_record *children_take(struct request *request, const char *name,
                                   struct node_record **node);
/* Answers that there is no such child, and what may have been meant. */
void children_answer_none(struct request *request, const char *name);
/* Answers with a child as it is now. */
void children_answer(struct request *request, unsigned status, const char *name);
/* Answers with the child as a write has left it, not as others may have changed it since: what it
 * shows, its ETag and its index belong to that write. */
void children_answer_result(struct request *request, unsigned status,
                            const struct apply_result *result);
/* A reference to the node that a record names; NULL: none, or it has gone. */
struct node_record *children_node(struct request *request, const struct child_record *child);
/* The body as a checked, canonical spec; its name may be left to the path's `name` (NULL: it must
 * be there), and so may its supervisor (NULL: the path names none). NULL after the problem has been
 * answered. */
Brood__ChildSpec *children_decode(struct request *request, const char *name,
                                  const char *supervisor);
/* Answers what a put would do, after it was tried. */
void children_answer_plan(struct request *request, const struct apply_result *result);
void children_set_supervisor(Brood__ChildSpec *spec, const char *supervisor);
/* Proposes a request about the child in the path, under If-Match. */
void children_request(struct request *request, Brood__ChildRequest__Kind kind, const char *node,
                      const char *signal, write_done done);

#endif
