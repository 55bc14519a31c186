/* placement_warnings.h — warns when a spec requires something that the cluster does not have, which
 * is usually a typo. Pure. A cluster without nodes gives no warnings about nodes. */
#ifndef BROOD_RAFT_FSM_VIEWS_PLACEMENT_WARNINGS_H
#define BROOD_RAFT_FSM_VIEWS_PLACEMENT_WARNINGS_H

#include "raft_fsm/store/state.h"

/* What the nodes offer. It is gathered once, in O(nodes), for the first spec that needs it. Set
 * `state`, which must not change meanwhile, and zero the rest. */
struct node_survey {
    const struct state *state;
    /* Names that the same request creates: a set of char *, borrowed; or NULL. */
    GHashTable *planned;
    GHashTable *labels;
    GPtrArray *lacking_limits;    /* some of the nodes that lack a cgroup controller */
    GPtrArray *lacking_quotas;    /* some of those that lack quotas */
    GPtrArray *lacking_isolation; /* some of those that do not isolate by default */
    uint64_t most_memory_bytes;
};
void node_survey_clear(struct node_survey *survey);

/* Sentences about labels and node names in `require` and `prefer` that no node has, each once. For
 * g_strfreev. */
char **placement_unknown_labels(struct node_survey *survey, const Brood__ChildSpec *spec);
/* Whether the labels and node names in `require` all exist, but no node satisfies all of its
 * constraints. O(nodes). */
bool placement_matches_no_node(struct node_survey *survey, const Brood__ChildSpec *spec);
/* The sentences of placement_unknown_labels, and others about a limit above every node's memory or
 * not enforced, a lack of isolation, a target that does not exist, a shared or dropped state
 * directory, and a container that no node can end. Adds them to the repeated field of a message.
 * `is_key` is as in isolation_is_wanted. */
void placement_warnings(struct node_survey *survey, const Brood__ChildSpec *spec, bool is_key,
                        char ***warnings, size_t *count);

#endif
