/* revisions.c — the specs that a workload has had. */
#include "http/api/handlers.h"
#include "http/api/services.h"
#include "http/list.h"
#include "http/render.h"
#include "http/response.h"
#include "lib/base/message.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/store/deployments.h"
#include "raft_fsm/store/workload.h"

/* Free the result with message_free. */
static Brood__Revision *describe(const struct generation *generation)
{
    const struct lineage *lineage = &generation->lineage;
    Brood__Revision *message = message_new(&brood__revision__descriptor);
    MESSAGE_SET(message, revision, generation->number);
    if (lineage->at_ms != 0) MESSAGE_SET(message, at, lineage->at_ms);
    if (lineage->deployment != 0) message->deployment = deployment_id(lineage->deployment);
    MESSAGE_SET(message, ran_well, lineage->ran_well);
    if (lineage->returns_to != 0) MESSAGE_SET(message, returns_to, lineage->returns_to);
    message->spec = spec_unpack(generation->spec);
    spec_fill_defaults(message->spec);
    return message;
}

static void respond(struct request *request, struct generation newest, uint64_t number)
{
    g_autoptr(GArray) all = history_list(&newest);
    const struct generation *found = history_find(all, number);
    if (number == 0) {
        struct list list;
        list_init(&list, request);
        for (guint i = 0; i < all->len; i++) {
            message_autofree Brood__Revision *message =
                describe(&g_array_index(all, struct generation, i));
            if (i + 1 < all->len) {
                message_autofree Brood__Revision *older =
                    describe(&g_array_index(all, struct generation, i + 1));
                message->diff = render_diff(older->spec, message->spec);
            }
            list_add_message(&list, NULL, &message->base);
        }
        list_respond(&list);
    } else if (found != NULL) {
        message_autofree Brood__Revision *message = describe(found);
        response_message(request, MHD_HTTP_OK, &message->base);
    } else {
        response_problem(
            request, FAULT_NOT_FOUND, "/revision",
            "revision %" G_GUINT64_FORMAT " of '%s' %s; the newest is %" G_GUINT64_FORMAT, number,
            request->arguments[0], number > newest.number ? "does not exist" : "is no longer kept",
            newest.number);
    }
}

void revisions_get(struct request *request)
{
    uint64_t number = 0;
    if (!request_number(request, "revision", 1, UINT64_MAX, &number)) return;
    struct workload workload;
    bool exists = state_workload(request_read_lock(request), request->arguments[0], &workload);
    struct generation newest = workload.newest;
    if (exists) spec_ref(newest.spec);
    history_ref(newest.lineage.history);
    request_read_unlock(request);
    if (exists) respond(request, newest, number);
    else services_respond_not_found(request, request->arguments[0]);
    history_unref(newest.lineage.history);
    spec_unref(newest.spec);
}
