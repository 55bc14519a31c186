/* copy_rules.h — decides what happens to a node's copy of a child's saved files: whether a start
 * may use it, how its record changes, when it is saved, and when it may be deleted
 * (docs/design/files.md#copies). Pure; any thread. Times are in milliseconds.
 *
 * In a record, `copy.unsaved` means that the copy is *in doubt*: the newest version may be another
 * one than `copy.version`, so the next save uploads even if nothing has changed. */
#ifndef BROOD_AGENT_SAVES_DECIDE_COPY_RULES_H
#define BROOD_AGENT_SAVES_DECIDE_COPY_RULES_H

#include "lib/base/resources.h"
#include "lib/model/schema/agent.pb-c.h"

#define COPY_STATE(name) BROOD__COPY_RECORD__STATE__##name

/* Returns 0 for NULL. */
uint64_t copy_version_number(const Brood__FilesVersion *version);
/* Whether both, which may be NULL, have the same number and content. */
bool copy_versions_equal(const Brood__FilesVersion *one, const Brood__FilesVersion *other);
/* Whether the record, which may be NULL, was made under the token of `files`. */
bool copy_has_token(const Brood__CopyRecord *record, const Brood__FilesAssignment *files);
/* Whether the store has lost `newest`, which may be NULL, and the copy has not been saved since. */
bool copy_must_replace(const Brood__CopyRecord *record, const Brood__FilesVersion *newest);
/* Whether the record has a later version than `newest`, which may be NULL. A recovered cluster has
 * then lost that version. */
bool copy_is_ahead(const Brood__CopyRecord *record, const Brood__FilesVersion *newest);
/* Whether the versions of `files_id`, of which `newest` may be NULL, have every change of the copy
 * that a response has revealed. */
bool copy_has_only_unseen_changes(const Brood__CopyRecord *record, uint64_t era_id,
                                  uint64_t files_id, const Brood__FilesVersion *newest);
/* False if a loss of power may have damaged the copy since it was last written or verified. */
bool copy_is_trusted(const Brood__CopyRecord *record, const char *boot_id);

/* ---------------------------------------------------------------- starts */

enum copy_directory { COPY_DIRECTORY_MISSING, COPY_DIRECTORY_EMPTY, COPY_DIRECTORY_FILLED };

/* All pointers are borrowed. */
struct copy_start {
    const Brood__CopyRecord *record; /* NULL: there is none */
    enum copy_directory directory;
    const char *boot_id;
    const Brood__FilesAssignment *files;
    uint64_t epoch, era_id;
    bool is_durable; /* the spec has durable responses */
    bool is_restart; /* a process of this epoch may have run */
    bool is_local;   /* the spec has `files: local` */
    bool has_asked;  /* `files->version` is what the leader has just named as the newest */
};

enum copy_plan {
    COPY_USE,     /* as it is */
    COPY_VERIFY,  /* use it if it equals `files->version` or its own later one; else replace it */
    COPY_ADOPT,   /* the directory becomes the copy, although no version describes it */
    COPY_REPLACE, /* dispose of it, and restore `files->version` if there is one */
    COPY_WAIT,    /* changes that only this node had are missing */
};
enum copy_plan copy_plan_start(const struct copy_start *start);
/* Whether that plan must not rely on the assignment's version, because the node may have saved a
 * later one. The caller then asks the leader first. */
bool copy_must_ask(const struct copy_start *start);
/* A record with only the name, for message_free. */
Brood__CopyRecord *copy_record_new(const char *name);
/* The record for the start, for message_free. `plan` is the one that was carried out; a failed
 * verification counts as COPY_REPLACE. */
Brood__CopyRecord *copy_record_start(const struct copy_start *start, const char *name,
                                     enum copy_plan plan);

/* ---------------------------------------------------------------- saves */

/* Gives the record a copy of the spec's `saves`. Returns whether it had others. */
bool copy_record_follow_spec(Brood__CopyRecord *record, const Brood__Saves *saves);
/* The directory is equal to `version`, or to the record's own if that is NULL. `is_final`: no
 * process can write to it any more. */
void copy_record_saved(Brood__CopyRecord *record, const Brood__FilesVersion *version,
                       bool is_final);
/* The newest version is `newest`, or none if that is NULL, and the directory may differ from it. */
void copy_record_doubt(Brood__CopyRecord *record, const Brood__FilesVersion *newest);

/* Whether the directory must be flushed between a capture and its upload. An error binds the child
 * to this copy even after a loss of power, and an upload can be committed without releasing it. */
bool copy_must_flush_capture(const Brood__CopyRecord *record);

/* When to look for changes next. Until there is a version, a child that has run for `age_ms` is
 * examined sooner. Times are rounded down, so that many children share a wake-up. */
uint64_t copy_next_check_ms(uint64_t now_ms, uint64_t interval_ms, uint64_t age_ms,
                            bool has_version);

/* A series of failed saves or restores. All zero: the last one has succeeded. */
struct copy_failures {
    unsigned count;
    uint64_t since_ms;
    bool is_reported; /* those who wait get the error, and so do the servers */
};
/* Long enough for an election. */
#define COPY_PATIENCE_MS 8000
/* Counts a failure, and returns when to try again. */
uint64_t copy_count_failure(struct copy_failures *failures, bool is_temporary, uint64_t now_ms);

/* ---------------------------------------------------------------- removal */

enum copy_disposal {
    COPY_DELETE,
    COPY_COMPARE,   /* delete it if it equals the record's version, and otherwise set it aside */
    COPY_SET_ASIDE, /* it may have changes that exist nowhere else */
};
/* For a directory with files that is no longer the valid copy. `record` may be NULL. `newest` is
 * the newest version of `files_id` in the era `era_id`, or NULL. */
enum copy_disposal copy_plan_disposal(const Brood__CopyRecord *record, const char *boot_id,
                                      uint64_t era_id, uint64_t files_id,
                                      const Brood__FilesVersion *newest);

/* The error of the last save, for the child's status; borrowed, or NULL. A copy that is not
 * trusted has none, because an error could bind the child to files that may be damaged. */
char *copy_reported_error(const Brood__CopyRecord *record, const char *boot_id);
/* What a sweep says about the copy. It borrows from `record`. */
Brood__FilesCopy copy_describe(const Brood__CopyRecord *record);
/* The same for a cluster that has asked with AgentRegistered.wants_files. */
Brood__FilesCopy copy_describe_for_recovery(const Brood__CopyRecord *record, const char *boot_id);

enum copy_action {
    COPY_KEEP,
    COPY_SAVE,       /* it is valid, and has unsaved changes */
    COPY_SAVE_AGAIN, /* the store or a recovery has lost its version */
    COPY_DISPOSE,
    COPY_ERASE,
};
/* What to do about the servers' `response` for a copy whose child is not on the node. */
enum copy_action copy_follow_verdict(const Brood__CopyRecord *record,
                                     const Brood__FilesCopy *response);

/* What evictions should free. Both are 0 unless the disk is short. */
struct copy_shortage {
    uint64_t bytes, inodes;
};
struct copy_shortage copy_measure_shortage(struct supply bytes, struct supply inodes);

/* ---------------------------------------------------------------- operations */

/* What the agent is doing with a copy. A save passes from CHECKING to UPLOADING. */
enum copy_phase {
    COPY_IDLE,
    COPY_PREPARING, /* for a start */
    COPY_SETTLING,  /* verifying a copy that was in use when the machine crashed */
    COPY_CHECKING,
    COPY_QUEUED, /* it waits for a slot for its changes, or for a turn to read its index */
    COPY_FREEZING,
    COPY_CAPTURING,
    COPY_THAWING,
    COPY_UPLOADING,
    COPY_FLUSHING, /* after a save has failed */
    COPY_REMOVING,
    COPY_PHASES,
};
bool copy_phase_may_follow(enum copy_phase from, enum copy_phase to);

#endif
