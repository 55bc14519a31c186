/* render.h — records as the JSON that the API shows. Any thread. */
#ifndef BROOD_HTTP_CORE_RENDER_H
#define BROOD_HTTP_CORE_RENDER_H

#include "raft_fsm/store/state.h"

/* References to a child and its node, which can be rendered after the read lock is released. */
struct child_view {
    struct child_record *child;
    struct node_record *node;     /* NULL: it has none */
    Brood__ReleaseLabel *release; /* or NULL */
};
/* With the read lock held. A NULL child gives an empty view. */
struct child_view child_view_acquire(const struct state *state, const struct child_record *child);
/* The same with the child's release, which is needed to render it as a Child. */
struct child_view child_view_acquire_whole(const struct state *state,
                                           const struct child_record *child);
/* Whether its release has changed since the child got its spec, which does not change the record.
 */
bool child_view_outruns_record(const struct child_view *view);
void child_view_clear(struct child_view *view);
/* An empty array of views, which clears them when they are removed. */
GArray *child_views_new(void);

/* With `*cached` the text is cached in the record and lives as long as that; otherwise the caller
 * frees it with g_free. */
typedef const char *child_renderer(const struct child_view *view, bool *cached);
child_renderer render_child, render_name;
/* New text, for g_free. For lists, which would otherwise leave a kilobyte cached in every record.
 */
char *render_child_text(const struct child_view *view);
char *render_name_text(const struct child_view *view);
/* An item of a list, for g_free. Without `with_spec`, it has only a summary of its spec. */
char *render_listed_child(const struct child_view *view, bool with_spec);
/* A child with a key as a Worker, for g_free. The caller holds the read lock. */
char *render_worker(const struct state *state, const struct child_record *child);
char *render_external_name(const struct name_record *record);

/* With the read lock held. `stall` is the reason where the state has none, or NULL;
 * `refusal` is appended to the reason, or NULL; `resources` NULL and `lease_remaining_ms` -1: not
 * known. */
char *render_node(const struct state *state, const struct node_record *node, const char *stall,
                  const char *refusal, const Brood__MachineResources *resources,
                  int64_t lease_remaining_ms);
char *render_group(const char *name, size_t members, size_t running);
char *render_event(const struct event *event);

/* The results of the next three are for message_free. This one is spec_diff as a field's value. */
Brood__JsonValue *render_diff(const Brood__ChildSpec *from, const Brood__ChildSpec *to);
/* A copy of the step, with its `diff`. */
Brood__PlanStep *render_plan_step(const Brood__PlanStep *step);
/* An array of such steps; NULL if `plan` is NULL. */
Brood__JsonValue *render_plan(const GPtrArray *plan);

const char *render_child_state(Brood__ChildState state);

#endif
