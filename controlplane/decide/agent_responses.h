/* agent_responses.h — what a server sends to an agent, from its own state. Pure. */
#ifndef BROOD_CONTROLPLANE_DECIDE_AGENT_RESPONSES_H
#define BROOD_CONTROLPLANE_DECIDE_AGENT_RESPONSES_H

#include "raft_fsm/store/era.h"
#include "raft_fsm/store/state.h"

/* A node's assignments that changed after `index` (0: all). Collect them under the state's lock;
 * they are references, so the response can be built without it. */
struct agent_assignments {
    bool known;               /* there is such a node */
    struct node_record *node; /* a reference; NULL unless `known` */
    bool has_changed;         /* an assignment changed after `after`, even if it has ended since */
    uint64_t session, index, after;
    uint64_t sweep_index;
    struct era era;
    uint64_t *create_indexes; /* for each child: see Assignment */
    GPtrArray *releases;      /* for each child: Brood__ReleaseLabel * */
    char *uid_key;            /* see state_uid_key */
    char *proxy_url;          /* this and the next: see state_proxy */
    bool proxy_has_key_header;
    GPtrArray *children;   /* struct child_record * */
    GPtrArray *inbox_news; /* likewise, those whose inboxes have changed; NULL if `after` is 0 */
    GHashTable *secrets;   /* child → GPtrArray of its Brood__SecretRecord * */
    GHashTable *shadowed;  /* the set of children for which host_claims_shadow_key holds */
    GPtrArray *strays;     /* Brood__Stray * */
    Brood__Downloads *downloads; /* see state_node_downloads */
};
void agent_assignments_collect(struct agent_assignments *collected, const struct state *state,
                               const char *node, uint64_t index);
void agent_assignments_clear(struct agent_assignments *collected);
/* The response, with all defaults of the specs filled in. For message_free. */
Brood__Assignments *agent_assignments_response(const struct agent_assignments *collected);

/* A server sends new assignments at once, until it has used up a burst of responses. From then on
 * they are spaced, so that each response, and the report that follows it, carries several children.
 */
#define RESPONSE_BURST 500
#define RESPONSE_GAP_MS 4
struct response_budget {
    uint64_t full_at_ms; /* when the whole burst is available again */
};
/* Counts one response, and returns for how long to hold it back: at most `max_ms`. */
uint64_t response_budget_spend(struct response_budget *budget, uint64_t now_ms, uint64_t max_ms);

#endif
