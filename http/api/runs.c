/* runs.c — the retained runs of a child. */
#include "raft_fsm/store/runs.h"
#include "http/api/children.h"
#include "http/api/handlers.h"
#include "http/core/request_input.h"
#include "http/core/response.h"
#include "http/handling/list.h"
#include "raft_fsm/store/keys.h"

static void respond_all(struct request *request, const struct child_record *child)
{
    struct list list;
    list_init(&list, request);
    for (size_t i = child->rare->n_runs; i > 0; i--)
        list_add_message(&list, NULL, &child->rare->runs[i - 1]->base);
    list_respond(&list);
}

static void respond_one(struct request *request, const struct child_record *child, uint64_t number)
{
    const Brood__Run *run = child_run(child, number);
    if (run != NULL) {
        response_message(request, MHD_HTTP_OK, &run->base);
        return;
    }
    size_t count = child->rare->n_runs;
    bool was_dropped = count > 0 && number < child->rare->runs[count - 1]->number;
    response_problem(request, FAULT_NOT_FOUND, "/run", "run %" G_GUINT64_FORMAT " of '%s' %s",
                     number, child->name,
                     was_dropped ? "is no longer kept (keep_runs)" : "does not exist");
}

void runs_get(struct request *request)
{
    uint64_t number = 0;
    if (!request_number(request, "run", 1, UINT64_MAX, &number)) return;
    g_autoptr(child_scope) child =
        state_child_or_sleeper(request_read_lock(request), request->arguments[0]);
    request_read_unlock(request);
    if (child == NULL) children_respond_not_found(request, request->arguments[0]);
    else if (number == 0) respond_all(request, child);
    else respond_one(request, child, number);
}
