#include "http/core/request.h"

#include "http/core/batch_format.h"
#include "http/core/thread_state.h"

const char *request_header(const struct request *request, const char *name)
{
    if (request->batch.item != NULL) return batch_item_header(request->batch.item, name);
    return MHD_lookup_connection_value(request->connection, MHD_HEADER_KIND, name);
}

const char *request_parameter(const struct request *request, const char *name)
{
    return target_parameter(&request->target, name);
}

void request_set_data(struct request *request, void *data, GDestroyNotify data_free)
{
    g_assert(request->data == NULL && data != NULL && data_free != NULL);
    request->data = data;
    request->data_free = data_free;
}

void request_clear_data(struct request *request)
{
    g_clear_pointer(&request->data, request->data_free);
    request->data_free = NULL;
}

void request_set_name(struct request *request, const char *name)
{
    g_assert(request->owned_name == NULL);
    request->arguments[0] = request->owned_name = g_strdup(name);
}

uint64_t request_age_ms(const struct request *request)
{
    return (uv_hrtime() - request->started_ns) / 1000000;
}

const struct state *request_read_lock_again(struct request *request)
{
    const struct state *state = shared_state_read(request->thread->plane->state);
    if (request->caller.admitted) request->caller.watch(request, state);
    return state;
}

const struct state *request_read_lock(struct request *request)
{
    const struct state *state = request_read_lock_again(request);
    request->response.shown_index = state_index(state);
    return state;
}

void request_read_unlock(struct request *request)
{
    shared_state_done(request->thread->plane->state);
}

uint64_t request_state_index(struct request *request)
{
    uint64_t index = state_index(request_read_lock(request));
    request_read_unlock(request);
    return index;
}

void request_set_suspended(struct request *request, bool suspended, bool lingers)
{
    struct http_thread *thread = request->thread;
    thread->suspended_count = thread->suspended_count - request->suspension.active + suspended;
    thread->lingering_count = thread->lingering_count - request->suspension.lingers + lingers;
    request->suspension.active = suspended;
    request->suspension.lingers = lingers;
}

void request_upgrade(struct request *request)
{
    g_assert(request->wait.cancel != NULL);
    request->response.status = MHD_HTTP_SWITCHING_PROTOCOLS;
    request->response.streaming = true;
    request_suspend(request);
}

void request_suspend(struct request *request)
{
    if (request->suspension.active && !request->suspension.lingers) return;
    request_set_suspended(request, true, false);
    MHD_suspend_connection(request->connection);
}

void request_resume(struct request *request)
{
    if (!request->suspension.active || request->batch.carrier != NULL) return;
    if (!request->suspension.lingers) MHD_resume_connection(request->connection);
    request_set_suspended(request, false, false);
    http_driver_wake(request->thread->driver);
}
