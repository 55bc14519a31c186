/* machines.c — machines: list, remove. */
#include "raft_fsm/store/machines.h"
#include "http/api/handlers.h"
#include "http/api/server_removal.h"
#include "http/api/waiting.h"
#include "http/core/request_input.h"
#include "http/core/response.h"
#include "http/handling/list.h"
#include "http/handling/request_write.h"
#include "lib/base/message.h"

void machines_list(struct request *request)
{
    struct list list;
    if (!list_open(&list, request)) return;
    g_autoptr(GPtrArray) found = g_ptr_array_new_with_free_func(message_free);
    const struct state *state = request_read_lock(request);
    g_autoptr(GPtrArray) names = state_machine_names(state);
    EACH_POINTER (const char, name, names) {
        if (found->len > list.limit) break;
        if (g_strcmp0(name, list.after) > 0) g_ptr_array_add(found, machine_render(state, name));
    }
    request_read_unlock(request);
    EACH_POINTER (const Brood__ClusterMachine, machine, found) {
        if (!list_has_capacity(&list)) break;
        list_add_message(&list, machine->name, &machine->base);
    }
    list_respond(&list);
}

static void remove_done(struct request *request, struct apply_result *result)
{
    if (request->dry_run) response_no_content(request);
    else if (!wait_begin(request, result, MHD_HTTP_OK, NULL))
        response_empty(request, MHD_HTTP_ACCEPTED);
}

static void propose_removal(struct request *request)
{
    bool force = false, dead = false, abandons_data = false;
    if (!request_flag(request, "force", &force)) return;
    if (!request_flag(request, "dead", &dead)) return;
    if (!request_flag(request, "abandon_data", &abandons_data)) return;
    if (dead && !nodes_check_not_renewing(request)) return;
    Brood__RemoveMachine remove = BROOD__REMOVE_MACHINE__INIT;
    remove.name = (char *)request->arguments[0];
    MESSAGE_SET(&remove, server, request->server_id);
    MESSAGE_SET(&remove, force, force);
    MESSAGE_SET(&remove, dead, dead);
    if (abandons_data) MESSAGE_SET(&remove, abandon_data, true);
    request_write(request, COMMAND(REMOVE_MACHINE, .remove_machine = &remove), remove_done);
}

void machines_remove(struct request *request)
{
    if (!request_check_empty(request)) return;
    const struct state *state = request_read_lock(request);
    const Brood__ServerRecord *server = state_machine_server(state, request->arguments[0]);
    request->server_id = server != NULL ? server->id : 0;
    request_read_unlock(request);
    server_removal_check(request, request->server_id, propose_removal);
}
