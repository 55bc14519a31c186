/* generations.c — the specs that a child has had, and the revisions of a service. */
#include "http/api/children.h"
#include "http/api/handlers.h"
#include "http/api/services.h"
#include "http/reading.h"
#include "http/response.h"
#include "lib/base/message.h"
#include "lib/model/spec/spec.h"
#include "raft_fsm/store/deployments.h"
#include "raft_fsm/store/history.h"

/* `child` is NULL for a service. For message_free. */
static Brood__Generation *describe(const struct generation *generation,
                                   const struct child_record *child)
{
    const struct lineage *lineage = &generation->lineage;
    Brood__Generation *message = message_new(&brood__generation__descriptor);
    MESSAGE_SET(message, generation, generation->number);
    if (lineage->at_ms != 0) MESSAGE_SET(message, at, lineage->at_ms);
    if (lineage->deployment != 0) message->deployment = deployment_id(lineage->deployment);
    MESSAGE_SET(message, ran_well, lineage->ran_well);
    if (lineage->returns_to != 0) MESSAGE_SET(message, returns_to, lineage->returns_to);
    message->spec = child != NULL ? child_unpack_spec(child, generation->spec, NULL)
                                  : spec_unpack(generation->spec);
    spec_fill_defaults(message->spec);
    return message;
}

static void respond(struct request *request, struct generation newest,
                    const struct child_record *child, uint64_t number)
{
    g_autoptr(GArray) all = history_list(&newest);
    const struct generation *found = history_find(all, number);
    if (number == 0) {
        struct list list;
        list_init(&list, request);
        for (guint i = 0; i < all->len; i++) {
            message_autofree Brood__Generation *message =
                describe(&g_array_index(all, struct generation, i), child);
            list_add_message(&list, NULL, &message->base);
        }
        list_respond(&list);
    } else if (found != NULL) {
        message_autofree Brood__Generation *message = describe(found, child);
        response_message(request, MHD_HTTP_OK, &message->base);
    } else {
        response_problem(request, FAULT_NOT_FOUND, "/generation",
                         "%s %" G_GUINT64_FORMAT " of '%s' %s; the newest is %" G_GUINT64_FORMAT,
                         child != NULL ? "generation" : "revision", number, request->arguments[0],
                         number > newest.number ? "does not exist" : "is no longer kept",
                         newest.number);
    }
}

void generations_get(struct request *request)
{
    uint64_t number = 0;
    if (!request_number(request, "generation", 1, UINT64_MAX, &number)) return;
    const struct child_record *found =
        state_child(request_read_lock(request), request->arguments[0]);
    struct child_record *child = found != NULL ? child_ref(found) : NULL;
    request_read_unlock(request);
    if (child == NULL) children_respond_not_found(request, request->arguments[0]);
    else respond(request, child_generation(child), child, number);
    child_unref(child);
}

void revisions_get(struct request *request)
{
    uint64_t number = 0;
    if (!request_number(request, "generation", 1, UINT64_MAX, &number)) return;
    const struct service_record *found =
        state_service(request_read_lock(request), request->arguments[0]);
    struct service_record *service = found != NULL ? service_ref(found) : NULL;
    request_read_unlock(request);
    if (service == NULL) services_respond_not_found(request, request->arguments[0]);
    else respond(request, service_generation(service), NULL, number);
    service_unref(service);
}
