/* start_admission.h — the shell around start_queue.h: tells it what the node's processors and the
 * starting processes are doing. Loop thread only; /proc is read in another thread. */
#ifndef BROOD_AGENT_START_START_ADMISSION_H
#define BROOD_AGENT_START_START_ADMISSION_H

#include "agent/life/decide/manager.h"
#include "agent/processes/warden_link.h"

/* Borrowed until start_admission_close. */
struct start_admission_options {
    uv_loop_t *loop;
    const struct manager *manager;
    const struct warden_facts *warden;
    void *data;
    /* Both are called from the loop. */
    void (*delayed)(const char *name, uint64_t lost_ms, void *data); /* as in start_review */
    void (*progressed)(void *data); /* start_admission_take may have a start */
};

struct start_admission;
struct start_admission *start_admission_open(const struct start_admission_options *options);
/* Freed by the loop's next turn. Accepts NULL. */
void start_admission_close(struct start_admission *admission);

/* Returns whether the child's start may begin now; otherwise start_admission_take returns it later.
 * A child without a readiness check never waits. */
bool start_admission_request(struct start_admission *admission, const char *name);
/* The name of a start that has waited and may begin now, or NULL. Borrowed until it ends. */
const char *start_admission_take(struct start_admission *admission);
/* The child's start, if it has one, has failed or is replaced by another. */
void start_admission_cancel(struct start_admission *admission, const char *name);
/* The child's start is no longer waiting, and may have become ready, have ended, or have been
 * adopted from an earlier agent. */
void start_admission_review(struct start_admission *admission, const char *name);
/* See start_queue_await. */
bool start_admission_await(struct start_admission *admission, const char *name, uint32_t *position);

#endif
