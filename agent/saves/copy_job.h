/* copy_job.h — the blocking steps of the operations on one copy of saved files. A job may outlive
 * the agent, so it owns all that it uses. The loop thread fills it in, and reads it between the
 * steps; each step runs in a thread of a pool, and takes the job as its argument.
 *
 * In the agent's data directory, a copy is data/FILE, and its index is copies/FILE+index. A copy
 * that was set aside is data/FILE@NUMBER. Unfinished restores are in data/.scratch. */
#ifndef BROOD_AGENT_SAVES_COPY_JOB_H
#define BROOD_AGENT_SAVES_COPY_JOB_H

#include "agent/saves/copy_records.h"
#include "agent/saves/decide/copy_rules.h"
#include "agent/saves/freeze.h"
#include "agent/saves/save_client.h"
#include "agent/saves/save_slots.h"
#include "lib/base/files/ownership.h"

/* What all jobs share. Its fields are constant, and it is counted by g_atomic_rc_box_acquire. */
struct copy_node {
    char *data_dir, *boot_id, *unpacker;
    char *scratch; /* this agent's own directory in data/.scratch; created when it is needed */
    struct copy_records *records;
    struct save_client *client;
    struct file_watcher *watcher;
    struct save_slots slots;
};
void copy_node_unref(struct copy_node *node);
/* A job's step: removes what earlier agents have left in data/.scratch. */
void copy_node_clean(void *node);

/* What the agent remembers of a copy in use, from one job to the next. */
struct copy_memory {
    struct file_index *index; /* NULL: it has not been read yet, or has given way */
    uint64_t index_bytes;     /* of memory, as of the last step */
    struct file_watch *watch; /* for that index; NULL until the first check */
    struct held_files held;   /* as of the last step; its arrays are NULL before the first */
    uint64_t check_us;        /* of CPU time for a check that finds no change; 0: there was none */
};
void copy_memory_clear(struct copy_memory *memory);

enum copy_outcome {
    OUTCOME_FAILED, /* see `error` */
    OUTCOME_DONE,
    OUTCOME_CHANGED,    /* a check or a capture has found changes */
    OUTCOME_CROWDED,    /* a capture needs a slot of `wanted_size`, and none was free */
    OUTCOME_NEEDS_TURN, /* a check would have to read an index that exceeds `index_room_bytes` */
    OUTCOME_FENCED,
};

struct copy_job {
    struct copy_node *node;
    char *name;                /* of the record */
    Brood__CopyRecord *record; /* each step keeps it up to date; NULL: there is none */
    struct copy_memory memory;
    atomic_bool cancelled;
    void *owner;     /* for the loop thread */
    bool is_durable; /* for starts and checks: the child has durable responses */

    /* For requests. */
    char **servers, *cluster_id;
    uint64_t era_id;
    unsigned failures;

    /* For starts, and for copy_job_settle and copy_job_dispose. */
    Brood__Assignment *assignment; /* only `files`, the epoch and what describes the key */
    bool is_restart, is_local;
    Brood__Saves *saves;
    struct ownership ownership;
    bool guards_owner; /* files of other users are neither used nor moved */

    /* For saves. */
    struct child_processes *processes; /* whose files to list, or NULL */
    bool is_final;                     /* no process can write to the copy any more */
    bool is_unassigned;
    bool has_new_saves; /* the record's `saves` have changed since the last job */
    enum save_size slot, wanted_size;
    uint64_t changed_bytes;      /* that the capture has found so far */
    uint64_t queued_ms;          /* since when it waits for a slot */
    uint64_t index_room_bytes;   /* see index_pool.c */
    uint64_t unread_index_bytes; /* the estimate by which it has got in line for a turn */
    bool has_index_turn;
    uint64_t freeze_ms, thaw_ms; /* when it was frozen, if it was */
    struct file_capture *capture;

    /* Results. */
    enum copy_outcome outcome;
    GError *error;
    uint64_t transferred_bytes;
    bool has_restored;
    char *aside_name; /* what was set aside, with its record; else NULL */
    Brood__CopyRecord *aside_record;
};

/* Copies `record`, which may be NULL. */
struct copy_job *copy_job_new(struct copy_node *node, const char *name,
                              const Brood__CopyRecord *record);
void copy_job_free(struct copy_job *job);

/* copy_start.c */
/* Makes the directory the valid copy for `assignment`, and records that it is in use. If that has
 * no `files`, the directory ceases to be a copy. */
void copy_job_prepare(void *job);
/* Verifies a copy that is not trusted. It is then trusted, gone, or left for a start to replace. */
void copy_job_settle(void *job);
/* Deletes a stale copy, or sets it aside. `assignment` has the newest version. */
void copy_job_dispose(void *job);
/* Deletes a copy, whatever it holds. */
void copy_job_erase(void *job);

/* copy_save.c */
void copy_job_check(void *job);
void copy_job_capture(void *job);
void copy_job_upload(void *job);
/* Makes what the copy has now survive a loss of power. With `is_final`, its record says so. */
void copy_job_flush(void *job);
/* Only the first half of that. A failure is logged. */
void copy_job_flush_directory(const struct copy_job *job, bool is_in_use);
/* The same for all copies in the agent's data directory, and for their records. */
void copy_flush_all(const char *data_dir);

/* key_directories.c. Keys with local files have no records, so only their directories show them. */
struct key_listing {
    void *owner; /* for the loop thread */
    char *data_dir;
    bool flushes;     /* it also calls copy_flush_all */
    GPtrArray *found; /* Brood__FilesCopy */
};
/* A job's step: adds each key that has files in its data directory, or in a declared one. */
void key_listing_run(void *listing);

/* copy_job.c, for the steps. The paths are for g_free. */
char *copy_job_directory(const struct copy_job *job);
char *copy_job_index_path(const struct copy_job *job);
/* Writes `record`, which may be NULL, and makes it the job's if that succeeds. Takes ownership. */
bool copy_job_replace_record(struct copy_job *job, Brood__CopyRecord *record, GError **error);
/* Creates node->scratch unless it exists. */
bool copy_job_make_scratch(const struct copy_job *job, GError **error);
/* Brings the index's file up to date, and `index_bytes`. A failure costs only a larger save. */
void copy_job_store_index(struct copy_job *job);
/* Both borrow from the job. */
struct save_request copy_job_request(const struct copy_job *job, const Brood__FilesCopy *copy);
struct capture_options copy_job_options(const struct copy_job *job);

#endif
