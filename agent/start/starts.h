/* starts.h — takes the start of a process from the manager's EFFECT_START to the warden. Loop
 * thread only; the steps that may block run in other threads.
 *
 * A start passes through the states below in their order, and skips those that it does not need.
 * Then its ports are chosen, its record is written, and it is sent to the warden. A start that
 * fails or is cancelled before that becomes a struct failed_start. A child has at most one start.
 */
#ifndef BROOD_AGENT_START_STARTS_H
#define BROOD_AGENT_START_STARTS_H

#include "agent/artifacts/artifact_refs.h"
#include "agent/exposure/exposure.h"
#include "agent/exposure/port_filter.h"
#include "agent/launch/api_files.h"
#include "agent/launch/launch.h"
#include "agent/life/child_records.h"
#include "agent/messages/states.h"
#include "agent/saves/saves.h"
#include "agent/start/start_admission.h"

#define STARTS_PER_BATCH 32 /* the starts of a batch share one wait for the disk thread */
#define STARTS_POLL_MS 5    /* see starts_send_batch */

enum start_state {
    START_NOT_WAITING,
    START_AWAITS_CLEANUP, /* of an earlier start, or the removal of the child's files */
    START_AWAITS_ARTIFACTS,
    START_AWAITS_USER,         /* the lookup of the user in its spec */
    START_AWAITS_DEFAULT_USER, /* one lookup, shared by all starts as the agent's user */
    START_AWAITS_FILES,        /* its saved files are being verified or restored */
    START_AWAITS_OWNER,        /* its data directory is being given to its new user */
    START_AWAITS_ADMISSION,    /* the node's processors are busy with other starts */
    START_AWAITS_BATCH,        /* it is part of a burst of starts */
};

/* Whether a start in this state has a place in the queue from which batches are taken. */
static inline bool start_state_is_queued(enum start_state state)
{
    return state == START_AWAITS_DEFAULT_USER || state == START_AWAITS_BATCH;
}

struct failed_start {
    char *name;
    uint64_t epoch;
    uint32_t incarnation;
    struct start_failure failure;
};

/* Borrowed until starts_free. */
struct starts_options {
    uv_loop_t *loop;
    struct manager *manager;
    const struct warden_facts *warden;
    bool secured; /* as in data_directory.h */
    /* What a start may wait for. */
    struct cleanups *cleanups;
    const struct child_directories *directories;
    struct artifact_refs *artifacts;
    struct saves *saves;
    struct start_admission *admission;
    /* What it then needs. */
    struct child_records *records;
    struct launch *launch;
    const struct states *states;
    struct exposed_ports *exposure;
    struct port_filter *port_filter;
    struct api_files *api_files;
    void *data;
    /* A wait has ended, so there may be a batch to send or a failure to take. */
    void (*progressed)(void *data);
    /* The child's start has been in START_AWAITS_ADMISSION for a while. */
    void (*changed)(const char *name, void *data);
};

struct starts;
struct starts *starts_open(struct starts_options options);
/* Abandons the jobs of other threads. Accepts NULL. */
void starts_close(struct starts *starts);
/* Call it after the loop has ended. Accepts NULL. */
void starts_free(struct starts *starts);

/* Carries out an EFFECT_START, immediately if there is nothing to wait for. */
void starts_begin(struct starts *starts, const struct manager_effect *effect);
/* Continues the start of `name` if it is in START_AWAITS_CLEANUP. Otherwise returns false. */
bool starts_resume(struct starts *starts, const char *name);
/* Makes the waiting start of `name` fail. Returns false if there is none. */
bool starts_cancel(struct starts *starts, const char *name);
/* Call it when the manager may have changed the child, whose start may then make room for another.
 */
void starts_review(struct starts *starts, const char *name);

/* What the start of `name` is waiting for. */
enum start_state starts_state(const struct starts *starts, const char *name);
/* Whether `name` has a start that is waiting, or whose failure has not been taken. */
bool starts_is_unsent(const struct starts *starts, const char *name);

/* A burst lasts while more than a batch of assignments or starts is being handled. All of its
 * starts wait for a batch. */
void starts_set_burst(struct starts *starts, bool is_in_burst);
bool starts_are_in_burst(const struct starts *starts);
/* Whether any start is waiting only for its batch. */
bool starts_have_batch(const struct starts *starts);
/* The same, but also true while the warden is behind with reading what it was sent. */
bool starts_have_backlog(const struct starts *starts);
/* Admits the starts for which there is room, and sends one batch, if one is due. A busy warden may
 * send no message that wakes the loop, so call this every STARTS_POLL_MS while starts_have_batch is
 * true. */
void starts_send_batch(struct starts *starts);

bool starts_have_failures(const struct starts *starts);
/* Removes the oldest failure, which must exist. The caller passes it to the manager, and frees it.
 */
struct failed_start *starts_take_failure(struct starts *starts);
void failed_start_free(struct failed_start *failed);

#endif
