/* rollouts.c — /v1/rollouts: list, read, pause, resume, promote, abort. */
#include "http/api/handlers.h"
#include "http/api/name_filter.h"
#include "http/api/rollout_view.h"
#include "http/api/waiting.h"
#include "http/core/request_input.h"
#include "http/core/response.h"
#include "http/handling/list.h"
#include "http/handling/request_write.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"

static void respond(struct request *request, Brood__Rollout *rollout, void *data)
{
    (void)data;
    response_message(request, MHD_HTTP_OK, &rollout->base);
}

void rollouts_get(struct request *request)
{
    uint64_t number = request_rollout_number(request, request->arguments[0]);
    if (number != 0) rollout_show(request, number, respond);
    else rollout_respond_not_found(request, request->arguments[0]);
}

/* ------------------------------------------------------------------ the list */

static int state_from_name(const char *name)
{
    return json_enum_value(&brood__rollout__state__descriptor, name);
}

static bool check_state_filter(struct request *request)
{
    const char *wanted = request_parameter(request, "state");
    if (wanted == NULL || state_from_name(wanted) >= 0) return true;
    return response_problem(request, FAULT_INVALID, "/state",
                            "query parameter 'state' must be running, paused, succeeded, failed, "
                            "rolled_back or aborted");
}

static bool is_listed(const struct request *request, const struct state *state,
                      const struct rollout *rollout)
{
    const char *wanted = request_parameter(request, "state");
    const char *application = request_parameter(request, "application");
    return (wanted == NULL || state_from_name(wanted) == (int)rollout->head->state) &&
           (application == NULL || rollout_concerns(rollout, application)) &&
           selection_has_rollout(request->about, rollout) &&
           access_rollout(state, request->caller.rules, BROOD__RULE__RIGHT__READ,
                          rollout->head->create_index, NULL);
}

static bool list_next(struct request *request)
{
    struct list *list = request->data;
    uint64_t below = list->after != NULL ? g_ascii_strtoull(list->after, NULL, 10) : UINT64_MAX;
    size_t examined = 0;
    const struct state *state = request_read_lock_again(request);
    EACH_ROLLOUT (rollout, state, below) {
        g_autofree char *number =
            g_strdup_printf("%" G_GUINT64_FORMAT, rollout->head->create_index);
        if (is_listed(request, state, rollout)) {
            if (!list_has_capacity(list)) break;
            message_autofree Brood__Rollout *message = rollout_summary(state, rollout);
            list_add_message(list, number, &message->base);
        }
        list_advance(list, number);
        examined += 1 + rollout->change_count + rollout->step_count;
        if (examined >= SLICES_STEP_RECORDS) break;
    }
    request_read_unlock(request);
    return examined >= SLICES_STEP_RECORDS;
}

void rollouts_list(struct request *request)
{
    if (!check_state_filter(request)) return;
    if (name_filter_read(request, ABOUT_HISTORY)) list_run(request, list_next);
}

/* ------------------------------------------------------------------ requests */

static void request_done(struct request *request, struct apply_result *result)
{
    if (!wait_begin(request, result, MHD_HTTP_OK, NULL))
        rollout_show(request, result->rollout, respond);
}

/* How well a release fits a request by name; 0: not at all. Releases that have no workload in
 * common can be in progress together, such as a canary's and the first one of a long job. */
static int rank_of(const struct rollout *rollout, Brood__RolloutRequest__Kind kind)
{
    if (rollout_layer(rollout) != LAYER_RELEASE) return 0;
    if (kind == BROOD__ROLLOUT_REQUEST__KIND__PROMOTE && rollout->head->awaits_promotion) return 3;
    return rollout_only_watches(rollout) ? 1 : 2;
}

/* Sets `command->rollout` to the release in progress of the selected application or workload. */
static bool find_release(const struct state *state, const Brood__Token *token,
                         const struct selection *selection, Brood__RolloutRequest *command,
                         struct fault *fault)
{
    const char *name = selection->name;
    if (!selection_is_readable(selection, state, token, fault)) return false;
    if (!selection_exists(selection, state))
        return fault_set(fault, FAULT_NOT_FOUND, "",
                         "no rollout, application or workload is named '%s'", name);
    const struct rollout *best = NULL, *equal = NULL;
    EACH_ACTIVE_ROLLOUT (rollout, state) {
        if (!selection_has_rollout(selection, rollout) ||
            !access_rollout(state, token, BROOD__RULE__RIGHT__READ, rollout->head->create_index,
                            NULL))
            continue;
        int lead =
            best != NULL ? rank_of(rollout, command->kind) - rank_of(best, command->kind) : 1;
        if (lead >= 0) equal = lead == 0 ? rollout : NULL;
        if (lead > 0) best = rollout;
    }
    if (best == NULL)
        return fault_set(fault, FAULT_CONFLICT, "", "'%s' has no release in progress", name);
    if (rank_of(best, command->kind) == 0)
        return fault_set(fault, FAULT_CONFLICT, "",
                         "'%s' has no release in progress; if you mean %s, give that id", name,
                         best->head->id);
    if (equal != NULL)
        return fault_set(fault, FAULT_CONFLICT, "",
                         "both %s and %s are in progress for '%s'; give the id of one",
                         best->head->id, equal->head->id, name);
    command->rollout = best->head->create_index;
    return true;
}

/* The path has the id of a rollout, or the name of an application or workload. */
static bool read_target(struct request *request, Brood__RolloutRequest *command)
{
    const struct state *state = request_read_lock_again(request);
    struct fault fault;
    command->rollout = rollout_number(state, request->arguments[0]);
    struct selection *selection = selection_new(state, request->arguments[0]);
    bool is_found = command->rollout != 0 ||
                    (selection_check_unambiguous(selection, &fault) &&
                     find_release(state, request->caller.rules, selection, command, &fault));
    selection_free(selection);
    request_read_unlock(request);
    return is_found || response_fault(request, &fault);
}

void rollouts_act(struct request *request)
{
    Brood__RolloutRequest command = BROOD__ROLLOUT_REQUEST__INIT;
    if (!request_check_empty(request)) return;
    command.kind = request->route->action;
    if (!read_target(request, &command)) return;
    request_write(request, COMMAND(ROLLOUT_REQUEST, .rollout_request = &command), request_done);
}
