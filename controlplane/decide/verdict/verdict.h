/* verdict.h — decides whether a write has achieved what it was meant to. docs/reference/outcomes.md
 * has the rules. Pure; any thread, with the state's read lock held.
 *
 * Nothing is stored for a wait. An expectation describes the write completely, so any server can
 * continue a wait that another one has begun. */
#ifndef BROOD_CONTROLPLANE_DECIDE_VERDICT_VERDICT_H
#define BROOD_CONTROLPLANE_DECIDE_VERDICT_VERDICT_H

#include "lib/model/outcome.h"
#include "raft_fsm/store/rollouts.h"

/* What a request waits for. The pointers are borrowed. */
struct expectation {
    enum goal goal;
    const char *name;        /* a child or service; for some goals a node or supervisor; or NULL */
    GPtrArray *names;        /* char *: several workloads instead of `name`; or NULL */
    uint64_t rollout;        /* that must succeed first; 0: none */
    uint64_t since;          /* the index of the write */
    bool same_spec;          /* a spec that is stored after the write supersedes it */
    uint64_t run;            /* that the write began or joined; 0: the newest */
    uint64_t stable_ms;      /* how long a process without a readiness check must have run */
    uint64_t server;         /* the id of the server that joins or leaves */
    bool has_parameters;     /* the write gave new ones to a worker */
    bool server_votes;       /* now, in Raft's configuration, which is not part of the state */
    bool server_has_objects; /* on its disk, which is not part of the state either */
    const Brood__Token *token; /* the verdict mentions only what this token may read */
};

/* Some outcomes count only after they have lasted for a while. This is what the earlier calls of
 * one wait have seen; it starts zeroed. Times are on the caller's monotonic clock. */
struct observation {
    bool has_begun;
    Brood__Verdict__Outcome outcome;
    uint64_t processes; /* changes when a process is replaced */
    uint64_t due_ms;    /* when the outcome becomes final if nothing changes; UINT64_MAX: never */
};

/* Returns the verdict, for message_free, and updates `seen`. `now_ms` is monotonic, and `steady_ms`
 * is the steady time. Cost: O(children concerned); for a drained node, O(all children). */
Brood__Verdict *verdict_evaluate(const struct state *state, const struct expectation *expected,
                                 struct observation *seen, uint64_t now_ms, uint64_t steady_ms);

/* The outcome of a rollout for whoever began it. Cost: O(its entries). */
Brood__Verdict__Outcome rollout_outcome(const struct state *state, const struct rollout *rollout);
/* Its state for people, such as "rolling back". Static. */
const char *rollout_status_text(const Brood__Rollout *head, Brood__Verdict__Outcome outcome);

#endif
