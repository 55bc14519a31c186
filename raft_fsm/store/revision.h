/* revision.h — what a workload should run: a spec, a count and a policy. Pure.
 *
 * A revision is immutable once stored. The workload, the changes of rollouts and the entries of
 * releases share it. Compare revisions by value: a snapshot does not preserve their identity. */
#ifndef BROOD_RAFT_FSM_STORE_REVISION_H
#define BROOD_RAFT_FSM_STORE_REVISION_H

#include "lib/model/manifest/replica.h"
#include "raft_fsm/store/state.h"

struct revision {
    gatomicrefcount references;
    /* The release that introduced `spec`; 0 until that is recorded. A rollback, or a new count or
     * policy, keeps the number, so the processes and keys that have run the spec stay proven. */
    uint32_t release;
    int32_t count; /* or COUNT_SINGLE, COUNT_PER_NODE, COUNT_ON_DEMAND */
    struct spec *spec;
    /* Never NULL, and shared. It has only `update`, `after`, `keep_count`, and the `count` of the
     * manifest, which differs from the one above after scaling. */
    const Brood__EntryRule *rule;
};
DEFINE_RECORD_REF(revision_ref, struct revision)
/* Accepts NULL. */
void revision_unref(struct revision *revision);
typedef struct revision revision_scope;
G_DEFINE_AUTOPTR_CLEANUP_FUNC(revision_scope, revision_unref)

/* Borrows its arguments. `rule` may be NULL. If the revision `like`, which may be NULL too, has an
 * equal rule, the two share it. */
struct revision *revision_new(const struct spec *spec, int32_t count, const Brood__EntryRule *rule,
                              const struct revision *like);
/* Returns a reference to the same with another count. */
struct revision *revision_with_count(const struct revision *revision, int32_t count);
/* Replaces the reference in `*place`. Either may be NULL. */
void revision_set(struct revision **place, const struct revision *revision);

/* NULL and 0 if `revision` is NULL. */
static inline struct spec *revision_spec(const struct revision *revision)
{
    return revision != NULL ? revision->spec : NULL;
}

static inline int32_t revision_count(const struct revision *revision)
{
    return revision != NULL ? revision->count : 0;
}

/* Whether the revision has what the rule, which may be NULL, specifies. */
bool revision_has_rule(const struct revision *revision, const Brood__EntryRule *rule);
/* Compares everything but `release`. */
bool revision_equal(const struct revision *a, const struct revision *b);
/* Compares by value, so that a default that is written out equals one that is left out. */
bool revision_has_update(const struct revision *revision, const Brood__UpdatePolicy *update);
/* The same for both update policies, and `keep_count`. */
bool revision_has_policy_of(const struct revision *revision, const struct revision *other);
/* Whether update.start_first applies. Accepts NULL. */
bool revision_starts_first(const struct revision *revision);

#endif
