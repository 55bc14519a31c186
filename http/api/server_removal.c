#include "http/api/server_removal.h"
#include "http/api/objects/object_probe.h"
#include "http/core/request_input.h"
#include "http/core/request_wait.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"
#include "lib/model/advice.h"
#include "lib/model/limits.h"
#include "raft_fsm/store/machines.h"

struct holder {
    uint64_t id;
    struct server_label label;
    struct object_probe probe;
};

struct removal {
    struct holder holders[2 * LIMIT_SERVERS]; /* including servers that are being replaced */
    size_t count, responses;
    const struct holder *leaving;
    bool abandons_data;
    request_step *proceed;
};

static void clear_probes(struct request *request)
{
    struct removal *removal = request->data;
    for (size_t i = 0; i < removal->count; i++)
        object_probe_cancel(&removal->holders[i].probe);
}

/* One of the servers that the removal has to wait for, or NULL. */
static const struct holder *find_obstacle(const struct removal *removal)
{
    const struct holder *behind = NULL;
    size_t complete = 0;
    EACH_IN (const struct holder, holder, removal->holders, removal->count) {
        if (holder == removal->leaving) continue;
        if (holder->probe.result == PROBE_COMPLETE) complete += 1;
        else behind = holder;
    }
    return complete > (removal->count - 1) / 2 ? NULL : behind;
}

/* The server cannot hand anything over, but its disk may have the only copy of an object. */
static void decide_without_server(struct request *request)
{
    const struct removal *removal = request->data;
    bool is_dispensable = removal->abandons_data;
    EACH_IN (const struct holder, holder, removal->holders, removal->count)
        is_dispensable |= holder != removal->leaving && holder->probe.result == PROBE_COMPLETE;
    if (is_dispensable) {
        removal->proceed(request);
        return;
    }
    struct fault fault;
    fault_set(
        &fault, FAULT_CONFLICT, "/abandon_data",
        "cannot remove %s, which is down and may have the only copy of some saved or pushed files",
        removal->leaving->label.text);
    fault_advise(&fault, ADVICE_ABANDON_DATA, NULL, NULL);
    fault.retryable = true;
    response_fault(request, &fault);
}

static void decide(struct request *request)
{
    const struct removal *removal = request->data;
    bool is_silent = removal->leaving->probe.result == PROBE_SILENT;
    bool is_down =
        is_silent && !server_status_reaches(request->thread->plane->status, removal->leaving->id);
    const struct holder *behind = find_obstacle(removal);
    bool is_copying = behind != NULL && behind->probe.result == PROBE_COPYING;
    struct fault fault;
    request_stop_waiting(request);
    if (is_down) {
        decide_without_server(request);
        return;
    }
    if (behind == NULL) {
        removal->proceed(request);
        return;
    }
    fault_set(&fault, FAULT_CONFLICT, "",
              "cannot remove %s, because too few of the other servers have its blobs and saved "
              "files: %s %s",
              removal->leaving->label.text, behind->label.text,
              is_copying ? "has not copied them yet" : "does not respond");
    fault.retryable = is_silent || is_copying;
    response_fault(request, &fault);
}

static void on_response(struct request *request)
{
    struct removal *removal = request->data;
    if (++removal->responses == removal->count) decide(request);
}

static const struct holder *ask_server(struct request *request, const struct state *state,
                                       const Brood__ServerRecord *server)
{
    struct removal *removal = request->data;
    g_assert(removal->count < G_N_ELEMENTS(removal->holders));
    struct holder *holder = &removal->holders[removal->count++];
    *holder = (struct holder){.id = server->id,
                              .label = state_server_label(state, server->id),
                              .probe.done = on_response};
    object_probe_send(&holder->probe, request, state, server);
    return holder;
}

static bool is_member(const Brood__ServerRecord *server)
{
    return server != NULL && !server->awaited && !server->leaving;
}

void server_removal_check(struct request *request, uint64_t id, request_step *proceed)
{
    bool abandons_data = false;
    if (!request_flag(request, "abandon_data", &abandons_data)) return;
    const struct state *state = request_read_lock(request);
    if (!object_probe_is_needed(state) || !is_member(state_find_server(state, id))) {
        request_read_unlock(request);
        proceed(request);
        return;
    }
    struct removal *removal = g_new0(struct removal, 1);
    removal->proceed = proceed;
    removal->abandons_data = abandons_data;
    request_set_data(request, removal, g_free);
    for (size_t i = 0; i < state_server_count(state); i++) {
        const Brood__ServerRecord *server = state_server(state, i);
        if (server->id == id) removal->leaving = ask_server(request, state, server);
        else if (is_member(server))
            ask_server(request, state, server); /* sent after the lock is released */
    }
    request_read_unlock(request);
    request->wait.cancel = clear_probes;
    request->waited = true;
}
