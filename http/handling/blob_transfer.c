#include "http/handling/blob_transfer.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"

static void transfer_free(void *data)
{
    struct transfer *transfer = data;
    if (transfer->clear != NULL) transfer->clear(transfer);
    if (transfer->caller != NULL)
        blob_store_end_transfer(transfer->store, transfer->kind, transfer->caller);
    g_free(transfer->caller);
    g_free(transfer);
}

static void transfer_unref(void *data)
{
    struct transfer *transfer = data;
    if (g_atomic_int_dec_and_test(&transfer->references))
        blob_store_run(transfer->store, transfer_free, transfer);
}

static void transfer_release(void *data)
{
    struct transfer *transfer = data;
    if (transfer->cancel != NULL) {
        transfer->cancel(transfer);
        /* The client's next request must not be refused because of the clean-up. */
        blob_store_end_transfer(transfer->store, transfer->kind, transfer->caller);
        g_clear_pointer(&transfer->caller, g_free);
    }
    transfer_unref(transfer);
}

void *transfer_begin(struct request *request, enum blob_transfer kind, const char *sum, size_t size,
                     struct fault *fault)
{
    struct blob_store *store = request->thread->server->blobs;
    bool named = request->caller.record != NULL || request->certificate.role != TLS_NOBODY;
    g_autofree char *caller = g_strdup(named ? request->caller.name : request->caller.from);
    if (sum != NULL && !sha256_check(sum, "/sha256", fault)) return NULL;
    if (!blob_store_begin_transfer(store, kind, caller, fault)) return NULL;
    struct transfer *transfer = g_malloc0(size);
    transfer->store = store;
    transfer->kind = kind;
    transfer->caller = g_steal_pointer(&caller);
    transfer->references = 1;
    if (sum != NULL) g_strlcpy(transfer->sum, sum, sizeof transfer->sum);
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
    blob_store_run(transfer->store, run_step, transfer);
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
