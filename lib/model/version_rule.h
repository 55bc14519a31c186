/* version_rule.h — adds versions to a child's list, and decides how long each is kept
 * (docs/reference/versions.md). Pure; any thread.
 *
 * The time for which a version is kept follows from the longest *mark* that passed while it was the
 * newest: five minutes, an hour or a day, in UTC. It counts from its replacement, in steady time,
 * so neither a long sleep nor a wrong clock deletes anything.
 *
 * Functions that return a list return a new one, and need a `files` that is not NULL. `stored` is
 * the state of the list's newest version, and may be NULL. */
#ifndef BROOD_MODEL_VERSION_RULE_H
#define BROOD_MODEL_VERSION_RULE_H

#include "lib/model/saved_files.h"
#include "lib/model/stored_state.h"

/* For how long the version that a request replaces is held, and the newest checkpoint. */
#define VERSION_HOLD_MS (24 * 60 * 60 * UINT64_C(1000))
#define VERSION_KEEP_ALL UINT64_MAX

/* What applies to one list now. */
struct version_rule {
    uint64_t keep_ms;     /* saves.keep, or VERSION_KEEP_ALL */
    uint64_t files_bytes; /* the space for the files of all versions */
    uint64_t state_bytes; /* for the states of the earlier versions */
    uint64_t pinned;      /* the number of a version that a restore waits for, or 0 */
    uint64_t date_ms, steady_ms;
};

/* The next version of a list. Without files, it has an empty directory. */
struct version_change {
    Brood__FilesVersion__Origin origin;
    uint64_t release;
    uint64_t files_number, content_id, size_bytes; /* as in struct version */
    Brood__ChainLink *const *links;                /* that the content needs besides the list's */
    size_t link_count;
    uint64_t saved_at;             /* 0: now */
    bool begins_anew;              /* it is the first of a new key with the name of a removed one */
    uint64_t held_ms, replaced_by; /* for the version that it replaces */
};

/* A change that leaves the files as they are. */
struct version_change version_change_of_state(const struct saved_files *files, uint64_t release);
/* Adds the version, and drops those that have expired or must give way. Returns NULL as
 * saved_files_relink does. */
struct saved_files *versions_add(const struct saved_files *files, const struct stored_state *stored,
                                 const struct version_change *change,
                                 const struct version_rule *rule);
/* The child's program replaces `stored`. Whether the newest version just takes the new state, as it
 * does within one second, unless a restore `is_waiting`. `files` may be NULL. Cost: O(1). */
bool versions_absorb_state(const struct saved_files *files, const struct stored_state *stored,
                           uint64_t date_ms, bool is_waiting);
/* Otherwise the change completes the version of a save that has just preceded it, or makes one. */
struct saved_files *versions_follow_state(const struct saved_files *files,
                                          const struct stored_state *stored, uint64_t release,
                                          const struct version_rule *rule);
/* Makes the newest version, which must exist, the checkpoint of the release. */
struct saved_files *versions_checkpoint(const struct saved_files *files, uint64_t release);
/* The reverse, for a child that has none of the release's writes. */
struct saved_files *versions_forget_release(const struct saved_files *files, uint64_t release);
/* A removed key has been brought back, so the versions from before `begins_anew` are its own. */
struct saved_files *versions_rejoin(const struct saved_files *files);
/* Whether the versions that cannot give way are at most `count_max`, and take at most twice the
 * space. One restore is therefore always possible, however large the two versions are. */
bool versions_can_be_held(const struct saved_files *files, const struct version_rule *rule,
                          size_t count_max);

/* Drops the versions that have expired or must give way. Returns NULL if there are none. */
struct saved_files *versions_expire(const struct saved_files *files,
                                    const struct version_rule *rule);
/* Drops the oldest version with other files that can give way. Those in the chain of the newest one
 * come last, and only if the caller `will_merge` a chain that has waste, because they free nothing
 * otherwise. Returns NULL if there is none. */
struct saved_files *versions_without_oldest(const struct saved_files *files,
                                            const struct version_rule *rule, bool will_merge);

/* The age at which the version at this position of saved_files_list expires; UINT64_MAX: never. */
uint64_t version_kept_ms(const GArray *versions, size_t at, uint64_t keep_ms);
/* Like saved_files_list, but with at most `limit` versions, of which the newest is completed from
 * `stored`. Cost: O(1) for a limit of 1. */
GArray *versions_list(const struct saved_files *files, const struct stored_state *stored,
                      size_t limit);
/* Whether it is the checkpoint of this release. */
bool version_is_checkpoint(const struct saved_files *files, const struct version *version,
                           uint64_t release);

#endif
