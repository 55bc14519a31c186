/* saves_internal.h — what the files behind saves.h share. Loop thread only.
 *
 * A copy has at most one operation, whose job holds the record and the index meanwhile. Whatever
 * happens to a copy only changes its fields and its due time; copy_operations.c then chooses the
 * next operation. */
#ifndef BROOD_AGENT_SAVES_SAVES_INTERNAL_H
#define BROOD_AGENT_SAVES_SAVES_INTERNAL_H

#include "agent/saves/copy_job.h"
#include "agent/saves/saves.h"
#include "lib/base/deadline.h"

#define COPY_NOT_DUE UINT64_MAX

/* Slow checks and large restores have threads of their own, so that small ones never wait for them.
 */
enum copy_lane { LANE_SMALL, LANE_LARGE, LANES };

struct save_waiter {
    saves_done *done;
    void *data;
};

struct start_wait {
    void (*ready)(void *data);
    void *data;
    struct ownership ownership;
    bool has_job; /* the copy's job was begun for this start */
    struct copy_failures failures;
    char *error; /* of the last attempt */
};

struct copy {
    struct saves *saves;
    char *name;                /* of its record */
    Brood__CopyRecord *record; /* as of the last operation; NULL: there is none */
    struct copy_memory memory;
    enum copy_phase phase;
    struct copy_job *job;  /* NULL in COPY_IDLE */
    enum copy_lane lane;   /* of that job, or of the last one */
    struct freeze *freeze; /* from COPY_FREEZING to COPY_CAPTURING */
    uint64_t frozen_us;    /* when that was requested */
    uint64_t due_ms;       /* in COPY_IDLE; see copy_set_due */
    uint64_t retry_ms;     /* in COPY_FLUSHING: when the failed save is repeated */
    GList queue_link;      /* in COPY_QUEUED */
    uint64_t pooled_bytes; /* its part of saves->indexes.bytes */
    GList cache_link;      /* in saves->cached while `data` is set */

    struct start_wait *start;    /* NULL: no start is waiting */
    GSList *waiters;             /* struct save_waiter that need a later look at the directory */
    GSList *served;              /* those whom the current save will satisfy */
    enum copy_action removal;    /* COPY_KEEP, or what to do instead of a save */
    Brood__FilesVersion *newest; /* with COPY_DISPOSE; may be NULL */
    struct copy_failures failures;
    uint64_t started_ms; /* of the epoch's first start */
    uint64_t check_ms;   /* when the next periodic check is due; 0: not chosen yet */
    unsigned checks;     /* since the last start */
    char *set_aside;     /* what a start has displaced */
    uint64_t kept_index; /* a sweep_index at which its files had not been erased */

    bool is_fenced;   /* the last save was refused for its token */
    bool needs_doubt; /* the servers need a save, or may have lost its version */
    bool hides_aside; /* `set_aside` has a former child's files, which may have been deleted */
    bool holds_end;   /* a report waits for the final save */
    bool owes_sweep;  /* it must be reported once its child has left the node */
};

struct save_lane {
    struct job_pool *checks, *restores;
};

struct save_counts {
    uint64_t saves, save_failures, saved_bytes;
    uint64_t freezes, frozen_us;
    uint64_t restores, restore_failures, restored_bytes;
    uint64_t evictions;
};

enum saves_stage {
    SAVES_LOADED, /* it is not known yet which processes are alive */
    SAVES_WORKING,
    SAVES_CUT_OFF, /* a leave has taken too long: copies are only flushed */
    SAVES_CLOSED,
};

/* Whether the servers have been told in this session that all copies were reported. */
enum sweep_completion { SWEEP_COMPLETE_NONE, SWEEP_COMPLETE_OWED, SWEEP_COMPLETE_SENT };

#define INDEX_CLASSES 4 /* see index_pool_class */

struct saves {
    struct saves_options options;
    struct copy_node *node;
    enum saves_stage stage;
    GHashTable *copies; /* name, borrowed from the value → struct copy */
    GTree *due;         /* struct copy, earliest first */
    GQueue cached;      /* struct copy that are saved, the least recently used first */
    GSList *refused;    /* struct save_waiter for whom there is no copy */
    size_t in_use;      /* copies that a leave waits for */
    unsigned removals;  /* in progress */
    bool has_set_aside; /* a copy, since saves_on_leave */
    struct deadline timer;
    /* While the timer fires: the earliest time to set it to. Set to now, it starves the loop. */
    uint64_t next_turn_ms;
    uint64_t era_id; /* in which the records' versions were committed */
    struct job_pool *starts, *uploads, *removers;
    struct save_lane lanes[LANES];
    GQueue queued[SAVE_SIZES]; /* struct copy in COPY_QUEUED, by the slot that they wait for */
    uint64_t queue_review_ms;  /* when to look for long waits in them, or COPY_NOT_DUE */
    struct {
        GList *holders; /* struct copy with pooled_bytes */
        uint64_t bytes;
        unsigned turns[INDEX_CLASSES]; /* jobs that have one */
        GQueue queued[INDEX_CLASSES];  /* struct copy in COPY_QUEUED that wait for one */
    } indexes;
    struct save_counts counts;
    struct {
        struct deadline next;
        GHashTable *names; /* of the copies to report */
        GPtrArray *sent;   /* struct swept, of the request in flight; else NULL */
        enum sweep_completion completes;
        bool is_for_recovery;   /* until then, the sweeps list everything: see `wants_files` */
        unsigned listings;      /* of the keys' directories, in progress */
        GPtrArray *directories; /* Brood__FilesCopy that those have found; not reported yet */
        guint directories_sent; /* the first ones are in the request in flight */
        uint64_t all_due_ms;    /* when to report all again */
        uint64_t all_ms;        /* when that was last begun */
        uint64_t index;         /* the last sweep_index */
        uint64_t erasing_index; /* the one that is confirmed next; 0: all have been */
        struct deadline confirmation;
    } sweep;
};

/* copy_table.c */
/* Takes ownership of `record`, which may be NULL. The name must be new. */
struct copy *copy_add(struct saves *saves, const char *name, Brood__CopyRecord *record);
/* NULL if there is none. */
struct copy *copy_find(const struct saves *saves, const char *name);
/* The copy that this epoch has started with, unless its files are local; or NULL. */
struct copy *copy_find_used(const struct saves *saves, const char *name, uint64_t epoch);
/* Frees an idle copy without a record. */
void copy_remove(struct copy *copy);
void copy_free(void *copy);
/* Takes ownership of `record`, which may be NULL. */
void copy_set_record(struct copy *copy, Brood__CopyRecord *record);
/* Puts it into saves->cached if it is saved. copy_set_record does that too. */
void copy_cache(struct copy *copy);
/* Takes it out again. */
void copy_uncache(struct copy *copy);
void copy_set_due(struct copy *copy, uint64_t due_ms);
/* Makes an idle copy due now. One that is not idle is reviewed when its operation ends. */
void copy_wake(struct copy *copy);
/* The same, but keeps the short pauses between attempts that somebody is already waiting for. */
void copy_save_soon(struct copy *copy);
int copy_compare_due(const void *one, const void *other);
/* Sets the timer for the copy that is due first. */
void saves_set_timer(struct saves *saves);
/* Whether it may have changes that the agent should save. */
bool copy_is_unsaved(const struct copy *copy);
/* Whether it is unsaved, not flushed, and trusted. */
bool copy_is_in_use(const struct copy *copy);
/* Whether the epoch that has last used it cannot have another process. */
bool copy_is_over(const struct copy *copy);
/* Whether the end of that epoch must wait for it. */
bool copy_awaits_final_save(const struct copy *copy);
/* Calls and frees a list of struct save_waiter. */
void save_waiters_finish(GSList *waiters, const char *error);

/* copy_sweep.c */
void sweep_open(struct saves *saves);
void sweep_close(struct saves *saves);
/* Schedules the periodic sweep, which pauses while the node has no copies. */
void sweep_resume(struct saves *saves);
/* Reports the copy soon, or else when its child has left the node. */
void sweep_add(struct copy *copy);

/* index_pool.c */
/* The largest index that a job may read without a turn. */
uint64_t index_pool_room_bytes(const struct saves *saves);
/* Which turns the job needs or has. Each class is for indexes four times as large as the last. */
unsigned index_pool_class(const struct copy_job *job);
/* Gives the copy's job a turn, and returns true, if one is free. */
bool index_pool_take_turn(struct copy *copy);
/* Call it after each step of the copy's job. */
void index_pool_count(struct copy *copy);
/* Call it when the copy has become idle, and has what it keeps of the memory of its `job`. Ends the
 * job's turn, and frees indexes. */
void index_pool_settle(struct copy *copy, struct copy_job *job);

/* copy_operations.c */
/* Names the largest holder of the slots or turns for which a save has been waiting for long. */
void copy_review_queues(struct saves *saves);
/* Begins the next operation of an idle copy that is due, or sets its due time. May free it. */
void copy_advance(struct copy *copy);
/* Makes the current operation end soon. */
void copy_interrupt(struct copy *copy);

#endif
