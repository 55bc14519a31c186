/* render.h — records as the JSON that the API shows. Any thread; needs no lock. */
#ifndef BROOD_HTTP_API_RENDER_H
#define BROOD_HTTP_API_RENDER_H

#include "controlplane/controlplane.h"
#include "raft_fsm/state.h"

/* The text is kept in the record where it can be: `*kept` says so, and then it lives as long as the
 * child; otherwise the caller frees it with g_free. `node` is the child's, NULL: it has none. */
const char *render_child(const struct child_record *child, const struct node_record *node,
                         size_t *size, bool *kept);
const char *render_name(const struct child_record *child, const struct node_record *node,
                        size_t *size, bool *kept);
/* New text, for g_free. For lists, which would make every record keep a kilobyte that nobody asks
 * for again. */
char *render_child_text(const struct child_record *child, const struct node_record *node,
                        size_t *size);
char *render_name_text(const struct child_record *child, const struct node_record *node,
                       size_t *size);
char *render_external_name(const struct name_record *record, size_t *size);

/* `state_name` as of state_node_state_name; `trouble` is the reason where the state has none, or
 * NULL; `lease_remaining_ms` -1: not known; `penalty` of all its children together. */
char *render_node(const struct node_record *node, const char *state_name, const char *trouble,
                  size_t child_count, uint32_t penalty, int64_t lease_remaining_ms, size_t *size);
char *render_supervisor(const struct supervisor_record *supervisor,
                        const struct supervisor_counts *counts, size_t *size);
char *render_group(const char *name, size_t members, size_t running, size_t *size);
char *render_event(const struct event *event, size_t *size);

const char *render_child_state(Brood__ChildState state);
/* -1 when there is no such state. */
int render_child_state_from_name(const char *name);

#endif
