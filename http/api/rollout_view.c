#include "http/api/rollout_view.h"

#include "controlplane/decide/release_data.h"
#include "controlplane/decide/verdict/verdict.h"
#include "http/agents/agent_calls.h"
#include "http/core/response.h"
#include "http/core/thread_state.h"
#include "lib/base/message.h"
#include "lib/model/limits.h"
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

Brood__Rollout *rollout_summary(const struct state *state, const struct rollout *rollout)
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
    g_autoptr(GPtrArray) all_data = rollout_release_data(state, rollout, NULL);
    EACH_POINTER (const Brood__ReleaseData, data, all_data)
        MESSAGE_APPEND(message, data, message_copy(&data->base));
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
    Brood__Rollout *message = rollout_summary(state, rollout);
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
    size_t next_tail;  /* for failure_at */
    uint64_t until_ms; /* the deadline for reading output */
};

static void showing_free(void *data)
{
    struct showing *showing = data;
    message_free(showing->message);
    if (showing->data != NULL) showing->data_free(showing->data);
    g_free(showing);
}

/* Its failing children, and then its failed keys; NULL after the last. */
static Brood__FailingChild *failure_at(const Brood__Rollout *message, size_t position)
{
    if (position < message->n_failing) return message->failing[position];
    position -= message->n_failing;
    return position < message->n_failed_keys ? message->failed_keys[position] : NULL;
}

static void read_next_tail(struct request *request);

static void on_tail(const struct client_response *response, void *data)
{
    struct request *request = data;
    if (g_steal_pointer(&request->wait.call) == NULL) return; /* cancelled */
    const struct showing *showing = request->data;
    size_t size = MIN(response->size, TAIL_BYTES);
    if (response->outcome == CLIENT_RESPONDED && response->status == MHD_HTTP_OK) {
        failure_at(showing->message, showing->next_tail - 1)->log_tail =
            g_utf8_make_valid(response->body + response->size - size, (gssize)size);
    }
    read_next_tail(request);
}

static void read_next_tail(struct request *request)
{
    struct showing *showing = request->data;
    uint64_t now_ms = http_thread_now_ms(request->thread);
    const Brood__Rollout *message = showing->message;
    while (failure_at(message, showing->next_tail) != NULL && now_ms < showing->until_ms) {
        const Brood__FailingChild *failing = failure_at(message, showing->next_tail++);
        /* The other failed keys still exist, so their output can be read as usual. */
        if (showing->next_tail > message->n_failing && !key_name_is_temporary(failing->name))
            continue;
        g_autofree char *escaped = g_uri_escape_string(failing->name, NULL, FALSE);
        g_autofree char *path =
            g_strdup_printf("/v1/children/%s/logs?stream=both&tail=%d&epoch=%" G_GUINT64_FORMAT,
                            escaped, TAIL_LINES, failing->epoch);
        struct client_request call = {.timeout_ms = showing->until_ms - now_ms,
                                      .body_size_max = LIMIT_OUTPUT_CHILD_BYTES,
                                      .done = on_tail};
        if (failing->node != NULL && fetch_from_agent(request, failing->node, path, call)) return;
    }
    showing->shown(request, showing->message, showing->data);
}

void rollout_respond_not_found(struct request *request, const char *id)
{
    response_problem(request, FAULT_NOT_FOUND, "", "rollout '%s' not found", id);
}

void rollout_show(struct request *request, uint64_t number, rollout_shown shown)
{
    const struct state *state = request_read_lock(request);
    const struct rollout *rollout = state_rollout(state, number);
    Brood__Rollout *message = rollout != NULL ? message_of(state, rollout) : NULL;
    request_read_unlock(request);
    if (message == NULL) {
        g_autofree char *id = request_rollout_id(request, number);
        rollout_respond_not_found(request, id);
        return;
    }
    struct showing showing = {.shown = shown,
                              .data = g_steal_pointer(&request->data),
                              .data_free = request->data_free,
                              .message = message,
                              .until_ms = http_thread_now_ms(request->thread) + TAILS_MS};
    request_set_data(request, g_memdup2(&showing, sizeof showing), showing_free);
    /* Otherwise any number of responses could be prepared while an agent is slow. */
    request_hold_response(request, message->n_children * BYTES_PER_STEP);
    read_next_tail(request);
}
