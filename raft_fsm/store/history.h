/* history.h — the earlier generations of a child's spec, or revisions of a service's template: at
 * most LIMIT_GENERATIONS, in at most LIMIT_HISTORY_BYTES. The one that a rollback would return to
 * is kept beyond both limits. A replica has no history of its own. Pure; any thread.
 *
 * The history of a workload without a count can end with *pending* revisions, which its child has
 * not been given yet (child_pending_revision). It is still encoded against the child's spec. */
#ifndef BROOD_RAFT_FSM_STORE_HISTORY_H
#define BROOD_RAFT_FSM_STORE_HISTORY_H

#include "lib/model/spec/artifact.h"
#include "raft_fsm/store/services.h"

/* A blob that a history refers to, and the newest generation that refers to it. */
struct history_blob {
    uint64_t generation;
    char sum[SHA256_DIGITS + 1];
};

/* A packed Brood__History. Immutable, and meaningful only together with the spec that follows
 * it. */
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

struct generation {
    uint64_t number;
    struct spec *spec;
    struct lineage lineage; /* of an earlier generation without `history` */
};
/* The generation that each record's history is encoded against; it borrows from the record. A
 * child's is numbered as if it followed the pending revisions. */
struct generation child_generation(const struct child_record *child);
struct generation service_generation(const struct service_record *service);

/* Returns the last pending revision, or else `newest`, with its history. For generation_release. */
struct generation generation_latest(const struct generation *newest);
/* Replaces such a generation, which may be zeroed, by its successor. `origin` has no history. */
void generation_advance(struct generation *latest, const struct spec *spec, struct lineage origin);
void generation_release(struct generation *latest);
typedef struct generation generation_scope;
G_DEFINE_AUTO_CLEANUP_CLEAR_FUNC(generation_scope, generation_release)

/* The history that follows `newest` once `next` has taken its place. A new reference, or NULL. */
struct history *history_extend(const struct generation *newest, const struct spec *next);
/* Fills `blobs` of a history that history_new has made. */
void history_find_blobs(const struct generation *newest);
/* Returns the spec that takes the place of `spec`, or `spec` itself. The result is borrowed, and
 * names the same blobs. */
typedef struct spec *(*spec_mapper)(struct spec *spec, void *data);
/* The history of `newest` once `map` has replaced the spec of every generation, that of `newest`
 * included. A new reference, to the same history if no spec is replaced; or NULL. */
struct history *history_map(const struct generation *newest, spec_mapper map, void *data);

/* struct generation: any pending ones, `newest`, then those that are kept, newest first. Their
 * numbers may have a gap before the last. The caller unrefs the array, which owns the specs. */
GArray *history_list(const struct generation *newest);
/* The generation of that number in such a list, or NULL. Borrowed. */
const struct generation *history_find(const GArray *list, uint64_t number);
/* The newest one in the list that ran well and has not been rolled back, or NULL. With `unlike`,
 * also skips those that differ from that spec only in secrets. Borrowed. */
const struct generation *history_last_good(const GArray *list, const struct spec *unlike);

#endif
