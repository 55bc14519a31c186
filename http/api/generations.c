/* generations.c — GET /v1/children/{name}/generations: the specs that a child has had. */
#include "base/message.h"
#include "http/api/children.h"
#include "http/api/handlers.h"
#include "http/reading.h"
#include "http/response.h"
#include "model/spec/spec.h"
#include "raft_fsm/deployments/deployments.h"
#include "raft_fsm/deployments/history.h"

/* For message_free. */
static Brood__Generation *generation_at(const GArray *all, guint position)
{
    const struct generation *generation = &g_array_index(all, struct generation, position);
    Brood__Generation *message = message_new(&brood__generation__descriptor);
    MESSAGE_SET(message, generation, generation->number);
    if (generation->lineage.at_ms != 0) MESSAGE_SET(message, at, generation->lineage.at_ms);
    if (generation->lineage.deployment != 0)
        message->deployment = deployment_id(generation->lineage.deployment);
    message->spec = spec_unpack(generation->spec);
    spec_fill_defaults(message->spec);
    return message;
}

static void respond(struct request *request, const struct child_record *child, uint64_t number)
{
    struct generation newest = child_generation(child);
    g_autoptr(GArray) all = history_list(&newest);
    uint64_t oldest = child->generation + 1 - all->len;
    if (number == 0) {
        struct list list;
        list_init(&list, request);
        for (guint i = 0; i < all->len; i++) {
            message_autofree Brood__Generation *generation = generation_at(all, i);
            list_add_message(&list, NULL, &generation->base);
        }
        list_respond(&list);
    } else if (number >= oldest && number <= child->generation) {
        message_autofree Brood__Generation *generation =
            generation_at(all, (guint)(child->generation - number));
        response_message(request, MHD_HTTP_OK, &generation->base);
    } else {
        response_problem(request, FAULT_NOT_FOUND, "/generation",
                         "of '%s' the generations %" G_GUINT64_FORMAT " to %" G_GUINT64_FORMAT
                         " are kept",
                         child->name, oldest, child->generation);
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
    else respond(request, child, number);
    child_unref(child);
}
