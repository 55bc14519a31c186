/* job_pool.h — runs blocking jobs in threads of their own.
 *
 * A short job goes to libuv's pool, with uv_queue_work. That pool has four threads, which Raft's
 * writes and the starts of children wait for, and its loop cannot close while a job runs. A job
 * that may take long or hang goes to a pool like this one, which has neither limit. */
#ifndef BROOD_BASE_THREADS_JOB_POOL_H
#define BROOD_BASE_THREADS_JOB_POOL_H

#include <stdint.h>
#include <uv.h>

enum {
    JOB_POOL_UNLIMITED = -1,
    JOB_POOL_DEDICATED = 0, /* one thread that always exists, for jobs whose latency matters */
};
#define JOB_POOL_FOREVER (-1)

struct job_pool;
/* Threads are started as needed, up to `threads_max`; jobs begin in order. With a `loop`, the pool
 * is used from that loop's thread only, and unfinished jobs keep the loop alive. With NULL it can
 * be used from any thread, and jobs have no `done`. */
struct job_pool *job_pool_open(uv_loop_t *loop, int threads_max);

/* Calls `run(data)` in a thread of the pool, and then `done(data, false)` from the loop. If the
 * pool is closed first, it is `done(data, true)` instead, from any thread, and that only frees
 * `data`. */
void job_pool_submit(struct job_pool *pool, void (*run)(void *data),
                     void (*done)(void *data, bool abandoned), void *data);

/* Blocks until every submitted job has returned from `run`. False after `timeout_ms`. */
bool job_pool_wait(struct job_pool *pool, int64_t timeout_ms);

/* Does not wait: submitted jobs still run. Accepts NULL. */
void job_pool_close(struct job_pool *pool);

#endif
