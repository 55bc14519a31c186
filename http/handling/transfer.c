#include "http/handling/transfer.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"
#include "lib/base/clock.h"
#include "lib/base/lock_scope.h"
#include "lib/base/threads/job_pool.h"
#include "lib/model/limits.h"

/* Most are small, and someone waits for them. */
#define OBJECT_TRANSFERS (4 * LIMIT_BLOB_TRANSFERS)
#define ARCHIVE_TRANSFERS 16 /* each has a process that compresses */
/* The log counts as busy at this many commands per window. A rollout alone produces fewer. */
#define BUSY_COMMANDS 10
#define BUSY_WINDOW_MS 250
#define PIECE_PAUSE_US 8000

/* ------------------------------------------------------------------ the pool */

struct transfer_pool {
    struct shared_state *state;
    struct job_pool *jobs; /* not libuv's pool, in which Raft writes; the transfers bound it */

    GMutex mutex; /* protects the members below */
    bool is_closed;
    GQueue callers[TRANSFER_KINDS];   /* of each transfer, borrowed */
    uint64_t window_ms, window_index; /* at which the current window began */
    bool log_is_busy;
};

struct transfer_pool *transfer_pool_open(struct shared_state *state)
{
    struct transfer_pool *pool = g_new0(struct transfer_pool, 1);
    pool->state = state;
    pool->jobs = job_pool_open(NULL, JOB_POOL_UNLIMITED);
    g_mutex_init(&pool->mutex);
    return pool;
}

void transfer_pool_close(struct transfer_pool *pool)
{
    g_mutex_lock(&pool->mutex);
    pool->is_closed = true;
    g_mutex_unlock(&pool->mutex);
    job_pool_wait(pool->jobs, JOB_POOL_FOREVER);
}

void transfer_pool_free(struct transfer_pool *pool)
{
    job_pool_close(pool->jobs);
    g_mutex_clear(&pool->mutex);
    g_free(pool);
}

static void run_in_pool(struct transfer *transfer, void (*task)(void *transfer))
{
    struct transfer_pool *pool = transfer->pool;
    g_mutex_lock(&pool->mutex);
    bool is_closed = pool->is_closed;
    if (!is_closed) job_pool_submit(pool->jobs, task, NULL, transfer);
    g_mutex_unlock(&pool->mutex);
    if (is_closed) task(transfer);
}

/* ------------------------------------------------------------------ limits */

static bool admit(struct transfer_pool *pool, enum transfer_kind kind, char *caller,
                  struct fault *fault)
{
    GQueue *callers = &pool->callers[kind];
    bool of_blobs = kind == BLOB_RECEIVE || kind == BLOB_SEND;
    unsigned limit = of_blobs ? LIMIT_BLOB_TRANSFERS : OBJECT_TRANSFERS, own = 0;
    if (kind == ARCHIVE_FILTER) limit = ARCHIVE_TRANSFERS;
    LOCK_SCOPE(&pool->mutex);
    EACH_LINKED (const char, other, callers->head)
        own += g_str_equal(other, caller);
    bool is_full = callers->length >= limit;
    if (is_full || (kind != OBJECT_COPY && own >= limit / 4))
        return fault_set(fault, FAULT_THROTTLED, "",
                         "too many %s transfers: %u%s are already in progress",
                         of_blobs ? "blob" : "object", is_full ? limit : limit / 4,
                         is_full ? "" : " from this client");
    g_queue_push_tail(callers, caller);
    return true;
}

static void leave_limits(struct transfer *transfer)
{
    LOCK_SCOPE(&transfer->pool->mutex);
    g_queue_remove(&transfer->pool->callers[transfer->kind], transfer->caller);
    g_clear_pointer(&transfer->caller, g_free);
}

bool transfer_should_yield(struct transfer *transfer)
{
    struct transfer_pool *pool = transfer->pool;
    if (!transfer->is_background) return false;
    uint64_t index = state_index(shared_state_read(pool->state));
    shared_state_done(pool->state);
    LOCK_SCOPE(&pool->mutex);
    uint64_t elapsed_ms = clock_boot_ms() - pool->window_ms;
    uint64_t windows = MAX(elapsed_ms / BUSY_WINDOW_MS, 1);
    bool many = index >= pool->window_index + windows * BUSY_COMMANDS;
    if (many || elapsed_ms >= BUSY_WINDOW_MS) {
        pool->window_ms += elapsed_ms;
        pool->window_index = index;
        pool->log_is_busy = many;
    }
    return pool->log_is_busy;
}

void transfer_yield(struct transfer *transfer, size_t bytes)
{
    if (transfer_should_yield(transfer)) g_usleep(PIECE_PAUSE_US * bytes / TRANSFER_PIECE_BYTES);
}

/* ------------------------------------------------------------------ transfers */

static void transfer_free(void *data)
{
    struct transfer *transfer = data;
    if (transfer->clear != NULL) transfer->clear(transfer);
    if (transfer->caller != NULL) leave_limits(transfer);
    g_free(transfer);
}

static void transfer_unref(void *data)
{
    struct transfer *transfer = data;
    if (g_atomic_int_dec_and_test(&transfer->references)) run_in_pool(transfer, transfer_free);
}

static void transfer_release(void *data)
{
    struct transfer *transfer = data;
    if (transfer->cancel != NULL) {
        transfer->cancel(transfer);
        /* The client's next request must not be refused because of the clean-up. */
        leave_limits(transfer);
    }
    transfer_unref(transfer);
}

void *transfer_begin(struct request *request, enum transfer_kind kind, size_t size,
                     struct fault *fault)
{
    struct transfer_pool *pool = request->thread->server->transfers;
    bool named = request->caller.record != NULL || request->certificate.role != TLS_NOBODY;
    g_autofree char *caller = g_strdup(named ? request->caller.name : request->caller.from);
    if (!admit(pool, kind, caller, fault)) return NULL;
    struct transfer *transfer = g_malloc0(size);
    transfer->pool = pool;
    transfer->kind = kind;
    transfer->caller = g_steal_pointer(&caller);
    transfer->references = 1;
    request_set_data(request, transfer, transfer_release);
    request->waited = true;
    return transfer;
}

static void run_step(void *data)
{
    struct transfer *transfer = data;
    transfer->step(transfer);
    transfer->operation->done(transfer->operation);
    transfer_unref(transfer);
}

void transfer_step(struct request *request, void (*step)(void *transfer),
                   operation_finished finished)
{
    struct transfer *transfer = request->data;
    g_atomic_int_inc(&transfer->references);
    transfer->step = step;
    transfer->operation = request_start_operation(request, finished);
    run_in_pool(transfer, run_step);
}

static void on_tried(struct request *request, struct operation *operation)
{
    const struct transfer *transfer = request->data;
    (void)operation;
    if (transfer->fault.code == FAULT_NONE) transfer->then(request);
    else response_fault(request, &transfer->fault);
}

void transfer_try(struct request *request, void (*step)(void *transfer), request_step *then)
{
    struct transfer *transfer = request->data;
    transfer->then = then;
    transfer_step(request, step, on_tried);
}
