/* rollouts.c — /v1/rollouts: list, read, pause, resume, promote, abort. */
#include "http/api/rollouts.h"
#include "controlplane/decide/verdict/verdict.h"
#include "http/api/handlers.h"
#include "http/api/log_source.h"
#include "http/api/name_filter.h"
#include "http/api/waiting.h"
#include "http/core/render.h"
#include "http/core/request_input.h"
#include "http/core/response.h"
#include "http/handling/list.h"
#include "http/handling/request_write.h"
#include "http/http_thread.h"
#include "lib/base/message.h"
#include "lib/model/json/json.h"
#include "lib/model/limits.h"
#include "raft_fsm/rollout/canary.h"
#include "raft_fsm/store/runs.h"
#include "raft_fsm/views/release_views.h"
#include "raft_fsm/views/step_records.h"

#define WORKLOADS_NAMED 10
#define RELEASES_NAMED 10
#define TAIL_LINES 20
#define TAIL_BYTES 4096
#define BYTES_PER_STEP 256 /* an estimate of its memory in a message */
#define TAILS_MS 2000      /* for all of one response: a dead node must not hold it up */

/* ------------------------------------------------------------------ rendering */

char *request_rollout_id(struct request *request, uint64_t number)
{
    char *id = rollout_id(request_read_lock_again(request), number);
    request_read_unlock(request);
    return id;
}

uint64_t request_rollout_number(struct request *request, const char *id)
{
    uint64_t number = rollout_number(request_read_lock_again(request), id);
    request_read_unlock(request);
    return number;
}

static Brood__Rollout *summary_of(const struct state *state, const struct rollout *rollout)
{
    Brood__Rollout *message = message_copy(&rollout->head->base);
    MESSAGE_SET(message, outcome, rollout_outcome(state, rollout));
    message->status_text = g_strdup(rollout_status_text(message, message->outcome));
    EACH_IN (const struct change, change, rollout->changes, rollout->change_count) {
        if (!change->unchanged && message->n_workloads < WORKLOADS_NAMED)
            MESSAGE_APPEND(message, workloads, g_strdup(change->name));
    }
    g_autoptr(GPtrArray) releases = rollout_releases(state, rollout->head->create_index);
    EACH_POINTER (const struct release, release, releases)
        if (message->n_releases < RELEASES_NAMED)
            MESSAGE_APPEND(message, releases, label_of_release(release));
    struct step_progress progress = rollout_count_steps(rollout);
    MESSAGE_SET(message, done, (uint32_t)progress.done);
    MESSAGE_SET(message, total, (uint32_t)progress.total);
    return message;
}

/* Lets a client follow the output of a job that the step has started. */
static void add_job(const struct state *state, const struct step *step, Brood__RolloutStep *shown)
{
    const struct rollout *rollout = step->change->rollout;
    const struct spec *spec = revision_spec(step->change->to);
    if (spec == NULL || !spec_is_job(spec) || spec->scheduled) return;
    if (step->state == STEP(WAITING)) return;
    const struct child_record *job = state_child(state, step->name);
    const Brood__Run *run = job != NULL ? child_newest_run(job) : NULL;
    if (run == NULL || run->epoch < rollout->head->create_index) return;
    if (rollout->end_index != 0 && run->create_index > rollout->end_index) return;
    MESSAGE_SET(shown, job_epoch, run->epoch);
    MESSAGE_SET(shown, job_state, job->state);
}

static Brood__Rollout *message_of(const struct state *state, const struct rollout *rollout)
{
    Brood__Rollout *message = summary_of(state, rollout);
    GPtrArray *steps = rollout_describe_steps(state, rollout);
    for (guint i = 0; i < steps->len; i++) {
        Brood__RolloutStep *shown = steps->pdata[i];
        MESSAGE_SET(shown, modify_index, rollout->steps[i].since_index);
        add_job(state, &rollout->steps[i], shown);
    }
    message->n_children = steps->len;
    message->children = (Brood__RolloutStep **)g_ptr_array_free(steps, FALSE);
    return message;
}

/* ------------------------------------------------------------------ one rollout */

struct showing {
    rollout_shown shown;
    void *data; /* for `shown`; or NULL */
    GDestroyNotify data_free;
    Brood__Rollout *message;
    size_t next_tail;  /* an index into its failing children */
    uint64_t until_ms; /* the deadline for reading output */
};

static void showing_free(void *data)
{
    struct showing *showing = data;
    message_free(showing->message);
    if (showing->data != NULL) showing->data_free(showing->data);
    g_free(showing);
}

static void read_next_tail(struct request *request);

static void on_tail(const struct client_response *response, void *data)
{
    struct request *request = data;
    if (g_steal_pointer(&request->wait.call) == NULL) return; /* cancelled */
    const struct showing *showing = request->data;
    size_t size = MIN(response->size, TAIL_BYTES);
    if (response->outcome == CLIENT_RESPONDED && response->status == MHD_HTTP_OK) {
        showing->message->failing[showing->next_tail - 1]->log_tail =
            g_utf8_make_valid(response->body + response->size - size, (gssize)size);
    }
    read_next_tail(request);
}

static void read_next_tail(struct request *request)
{
    struct showing *showing = request->data;
    uint64_t now_ms = http_thread_now_ms(request->thread);
    while (showing->next_tail < showing->message->n_failing && now_ms < showing->until_ms) {
        const Brood__FailingChild *failing = showing->message->failing[showing->next_tail++];
        g_autofree char *escaped = g_uri_escape_string(failing->name, NULL, FALSE);
        g_autofree char *path =
            g_strdup_printf("/v1/children/%s/logs?stream=both&tail=%d&epoch=%" G_GUINT64_FORMAT,
                            escaped, TAIL_LINES, failing->epoch);
        struct client_request call = {.timeout_ms = showing->until_ms - now_ms,
                                      .body_size_max = LIMIT_OUTPUT_CHILD_BYTES,
                                      .done = on_tail};
        if (failing->node != NULL && logs_fetch_from_agent(request, failing->node, path, call))
            return;
    }
    showing->shown(request, showing->message, showing->data);
}

static bool respond_not_found(struct request *request, const char *id)
{
    return response_problem(request, FAULT_NOT_FOUND, "", "rollout '%s' not found", id);
}

void rollout_show(struct request *request, uint64_t number, rollout_shown shown)
{
    const struct state *state = request_read_lock(request);
    const struct rollout *rollout = state_rollout(state, number);
    Brood__Rollout *message = rollout != NULL ? message_of(state, rollout) : NULL;
    request_read_unlock(request);
    if (message == NULL) {
        g_autofree char *id = request_rollout_id(request, number);
        respond_not_found(request, id);
        return;
    }
    struct showing showing = {.shown = shown,
                              .data = g_steal_pointer(&request->data),
                              .data_free = request->data_free,
                              .message = message,
                              .until_ms = http_thread_now_ms(request->thread) + TAILS_MS};
    request_set_data(request, g_memdup2(&showing, sizeof showing), showing_free);
    /* Otherwise any number of responses could be prepared while an agent is slow. */
    admission_hold_response(request, message->n_children * BYTES_PER_STEP);
    read_next_tail(request);
}

static void respond(struct request *request, Brood__Rollout *rollout, void *data)
{
    (void)data;
    response_message(request, MHD_HTTP_OK, &rollout->base);
}

static bool read_number(struct request *request, uint64_t *number)
{
    *number = request_rollout_number(request, request->arguments[0]);
    if (*number != 0) return true;
    return respond_not_found(request, request->arguments[0]);
}

void rollouts_get(struct request *request)
{
    uint64_t number;
    if (read_number(request, &number)) rollout_show(request, number, respond);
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
            message_autofree Brood__Rollout *message = summary_of(state, rollout);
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
