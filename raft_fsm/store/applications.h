/* applications.h — applications and their numbered releases (docs/design/rollouts.md). Pure; the
 * state's lock guards it. Unless stated otherwise, results are borrowed until the state changes.
 *
 * An application consists of the workloads that name it, and then has a supervisor with their
 * restart strategy; or it is a *lone workload*, which names none. A release has an
 * *entry* for each workload that it lists. The *content* of a release consists of its own entries
 * and, for every other workload, the last earlier entry. Only the labels of
 * a release can be changed later: a rollback is a new release whose entries have earlier revisions.
 *
 * A child that a PUT has created has no entry until a release changes it, and its application may
 * have no record. Functions that read a `const struct application *` therefore accept NULL. */
#ifndef BROOD_RAFT_FSM_STORE_APPLICATIONS_H
#define BROOD_RAFT_FSM_STORE_APPLICATIONS_H

#include "raft_fsm/store/revision.h"
#include "raft_fsm/store/state.h"

#define RELEASE_KIND(kind) BROOD__RELEASE_RECORD__KIND__##kind
#define RELEASE_STATUS(status) BROOD__RELEASE_RECORD__STATUS__##status
#define JOB_RESULT(result) BROOD__RELEASE_RECORD__JOB_RESULT__##result
/* In place of a release number: the content that is in force now. */
#define RELEASE_NOW UINT32_MAX

/* A cluster may keep millions, so the fields are narrow. ReleaseRecord in storage.proto describes
 * them. In a stored one, the four texts are shared strings. */
struct release {
    const char *application;
    const char *git_sha, *message, *by, *caller;
    Brood__ApplicationSettings *supervisor;
    uint64_t created_at, create_index, rollout;
    uint32_t number, rolled_back_by, returns_to, origin, size_bytes;
    uint8_t kind, status; /* RELEASE_KIND, RELEASE_STATUS */
    bool worked : 1, partial : 1, changes_supervisor : 1, automatic : 1, repeats : 1;
};

/* What one release says about one workload. It outlives the record of that release for as long as
 * it is part of the content of another. */
struct release_entry {
    char *name;
    struct revision *revision; /* NULL: the workload was removed, or has left */
    const char *git_sha;       /* the commit that its spec comes from, or NULL; a shared string */
    uint64_t rollout;          /* of its release, or 0 */
    /* 0: the workload already existed when it entered this history. If it was moved here, its spec
     * names its former application. */
    uint32_t release;
    /* Of the children that got a checkpoint in it, those that have not been put back; and the
     * children whose data the end of a trial has changed (child/trial_data.h). */
    uint32_t kept, restored;
    uint8_t job;      /* JOB_RESULT; without `changed`, it ran in an earlier release */
    bool changed;     /* false: the release only lists the workload */
    bool moved;       /* to another application; with a revision, from another */
    bool new_secrets; /* it gives the workload other values of secrets */
    bool was_stopped; /* for a removal: the workload returns stopped */
};

/* Like a rollout, it is changed in place unless a snapshot shares it. */
struct application {
    gatomicrefcount references;
    uint32_t n_releases, n_entries;
    struct release **releases; /* oldest first; never empty; may have gaps */
    /* By name and release. They are followed by the same entries, by release and name. */
    struct release_entry **entries;
    char name[];
};

/* The name of the application of the workload `workload` with this spec, borrowed from them. */
const char *application_name(const char *workload, const struct spec *spec);
/* The application of any child, including replicas and surge replicas. Borrowed. */
const char *child_application(const struct child_record *child);
bool application_has_supervisor(const struct state *state, const char *name);
/* Whether it has a supervisor, but no secrets or workloads, and no release that lists any. */
bool application_is_unused(const struct state *state, const char *name);
/* The workload of this name if it is a lone one, or NULL. */
const struct workload *application_lone_workload(const struct state *state, const char *name);
/* The application that `name` means where only an application is expected: the one with this name,
 * or else that of the present or removed workload. `name` itself if it is unknown. */
const char *application_named_by(const struct state *state, const char *name);

/* NULL if no release of it is recorded. */
const struct application *state_application(const struct state *state, const char *name);
/* The application of the workload, or else the one from which it was last removed; or NULL. Cost:
 * O(supervisors) if the workload does not exist. */
const struct application *state_application_of(const struct state *state, const char *workload);
/* The applications that have an entry of this name. The caller unrefs the array. Cost:
 * O(supervisors). */
GPtrArray *applications_listing(const struct state *state, const char *workload);
/* A loop (walk.h) over the recorded ones by name, from the first after `after` (NULL: all). */
#define EACH_APPLICATION(each, state, after)                                                       \
    EACH_RECORD(application, each, walk_applications(state, after))
struct record_walk walk_applications(const struct state *state, const char *after);

/* ---- Releases. These return NULL if there is no such release, or if it is no longer kept. */

const struct release *application_release(const struct application *application, uint64_t number);
/* The current release. It may be unfinished, or may have failed. */
const struct release *application_newest(const struct application *application);
/* The number of the release that introduced the content which this one restores or repeats;
 * otherwise its own. */
uint32_t release_origin(const struct release *release);
/* Whether the release has changed only values of secrets, and has committed them. */
bool release_has_only_set_secrets(const struct release *release);
/* The newest release below the number `below` that has worked, has not been rolled back, and has
 * at least one workload. */
const struct release *application_last_good(const struct application *application, uint64_t below);
/* The default target of a rollback of the current release: the last good release before it, or
 * before the one that it has restored or repeated. The target of a removal need not have worked. A
 * partial or unfinished rollback keeps its own target. */
const struct release *application_rollback_target(const struct application *application);
/* The releases (struct release *) that a rollout carries out, by application. The caller
 * unrefs the array, which borrows them. */
GPtrArray *rollout_releases(const struct state *state, uint64_t rollout);
/* Such as "shop@9", for g_free. */
char *release_name(const struct release *release);

/* ---- Entries. The caller unrefs each array, which borrows its struct release_entry. */

/* The workload's entry in the content of a kept release, or of RELEASE_NOW. NULL if it had none. */
const struct release_entry *application_entry(const struct application *application,
                                              const char *workload, uint64_t number);
/* The whole content, by name, including the entries of removed workloads. Cost: O(entries). */
GPtrArray *application_content(const struct application *application, uint64_t number);
/* The entries that the release itself lists, by name. */
GPtrArray *release_entries(const struct application *application, uint64_t number);
/* All kept entries of a workload, newest first. */
GPtrArray *workload_entries(const struct application *application, const char *workload);

/* The entry's spec, or NULL. Accepts NULL. */
static inline struct spec *entry_spec(const struct release_entry *entry)
{
    return entry != NULL ? revision_spec(entry->revision) : NULL;
}

/* Whether the entry says that its workload has moved to another application. */
static inline bool entry_has_left(const struct release_entry *entry)
{
    return entry->moved && entry->revision == NULL;
}

/* Which release a spec belongs to. */
struct release_label {
    uint64_t number;     /* 0: unknown, or a PUT has added the child to a recorded application */
    const char *git_sha; /* or NULL */
};
/* The last release that has given this spec to the workload, or has listed it and succeeded.
 * `awaits_secrets` is for a child that has yet to get a release's pending values. */
struct release_label workload_release(const struct state *state, const char *workload,
                                      const struct spec *spec, bool awaits_secrets);
/* The same for what the child's node is to run; never 0. It is the only number that users see. */
struct release_label child_release_label(const struct state *state,
                                         const struct child_record *child);
/* Whether a number from child_release_label stands for the child's present spec. */
bool release_has_spec_of(const struct state *state, uint64_t number,
                         const struct child_record *child);

/* ---- Inside raft_fsm/. These invalidate pointers into the applications that they change. */

/* Returns a kept release for editing. */
struct release *release_edit(struct state *state, const struct release *release);
/* Whether the application, or that of `spec`, has removed a workload of this name that is not the
 * present one. `own` is the spec of that, or NULL if there is none. */
bool purge_spares(const struct application *application, const char *workload,
                  const struct spec *own);
bool purge_spares_spec(const struct state *state, const struct spec *spec, const char *workload,
                       const struct spec *own);
/* Deletes the workload's entries from every application that is not spared, except those of
 * rollouts after `last_rollout`. Unless that is UINT64_MAX, an application that had removed the
 * name earlier keeps its entries, because they describe another workload. Cost: O(supervisors). */
void applications_erase_workload(struct state *state, const char *workload, const struct spec *own,
                                 uint64_t last_rollout);

#endif
