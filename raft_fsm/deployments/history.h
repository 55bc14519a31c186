/* history.h — the earlier generations of a child's spec: at most LIMIT_GENERATIONS, in at most
 * LIMIT_HISTORY_BYTES. They go with the child. Pure; any thread. */
#ifndef BROOD_RAFT_FSM_DEPLOYMENTS_HISTORY_H
#define BROOD_RAFT_FSM_DEPLOYMENTS_HISTORY_H

#include "model/spec/artifact.h"
#include "raft_fsm/state.h"

/* A blob that a history names, and its newest generation that does. */
struct history_blob {
    uint64_t generation;
    char sum[SHA256_DIGITS + 1];
};

/* A packed Brood__History. Immutable, and meaningful only with the spec that it leads back from. */
struct history {
    gatomicrefcount references;
    uint32_t size;
    GArray *blobs; /* struct history_blob, so that they are known without unpacking; or NULL */
    bool has_plain_secrets; /* in any of its generations */
    uint8_t packed[];
};
/* Copies the bytes. NULL is the empty history, which all of these accept. */
struct history *history_new(const uint8_t *packed, size_t size);
struct history *history_ref(struct history *history);
void history_unref(struct history *history);
/* The history that `child` has once `next` is its spec. */
struct history *history_extend(const struct child_record *child, const struct spec *next);
/* Fills `blobs` of a history that history_new has made for this child. */
void history_find_blobs(const struct child_record *child);

struct generation {
    uint64_t number;
    uint64_t at_ms, deployment; /* as in struct lineage */
    struct spec *spec;
};
/* struct generation: the current one, then those that are kept, newest first. The caller unrefs the
 * array, which owns the specs. */
GArray *child_generations(const struct child_record *child);

#endif
