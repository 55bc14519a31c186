#include "agent/launch/command_launch.h"
#include "agent/launch/runner_request.h"
#include "agent/life/decide/manager_child.h"
#include "lib/base/message.h"
#include "lib/model/spec/spec.h"

struct command_launch {
    uv_loop_t *loop;
    uv_work_t work;
    struct launch *launch;
    struct account_lookup *lookup; /* NULL: none is in progress */
    struct account account;        /* no name: the agent's user */
    Brood__Assignment *assignment; /* the request borrows from it */
    Brood__ChildStatus *status;
    struct launch_request launch_request;
    char *program; /* of the command; `request` may start a runner instead */
    bool weak;     /* the node has no cgroups */
    bool attached;
    bool with_libraries;
    struct start_failure failure;
    bool is_done, is_good, is_unwanted;
    command_launch_callback *found;
    void *data;
};

static void request_dispose(struct command_launch *launch_request)
{
    if (launch_request->is_good) launch_request_clear(&launch_request->launch_request);
    message_free(launch_request->assignment);
    message_free(launch_request->status);
    account_clear(&launch_request->account);
    g_free(launch_request->program);
    g_free(launch_request);
}

static void request_prepare(uv_work_t *work)
{
    struct command_launch *launch_request = work->data;
    const struct account *account =
        launch_request->account.name != NULL ? &launch_request->account : NULL;
    launch_request->is_good = launch_prepare_command(
        launch_request->launch, launch_request->assignment, launch_request->status, account,
        launch_request->with_libraries, &launch_request->launch_request, &launch_request->failure);
    if (!launch_request->is_good) return;
    launch_request->program = g_strdup(launch_request->launch_request.arguments[0]);
    if (launch_request->attached)
        runner_request_of_attached(&launch_request->launch_request,
                                   launch_request->assignment->spec, launch_request->status->pid,
                                   launch_request->weak);
    else if (launch_request->weak || launch_request->status->runner != NULL)
        runner_request_of_check(&launch_request->launch_request, launch_request->assignment->spec,
                                launch_request->status->pid, launch_request->weak);
}

const struct launch_request *command_launch_get(const struct command_launch *launch_request)
{
    return launch_request->is_done && launch_request->is_good ? &launch_request->launch_request
                                                              : NULL;
}

static void request_finish(struct command_launch *launch_request)
{
    launch_request->is_done = true;
    launch_request->found(command_launch_get(launch_request), launch_request->failure.reason,
                          launch_request->data);
}

static void on_request_prepared(uv_work_t *work, int status)
{
    struct command_launch *launch_request = work->data;
    (void)status;
    if (launch_request->is_unwanted) request_dispose(launch_request);
    else request_finish(launch_request);
}

static void on_account(const struct account *account, const struct start_failure *failure,
                       void *data)
{
    struct command_launch *launch_request = data;
    launch_request->lookup = NULL;
    if (account != NULL) {
        account_copy(&launch_request->account, account);
        uv_queue_work(launch_request->loop, &launch_request->work, request_prepare,
                      on_request_prepared);
    } else {
        launch_request->failure = *failure;
        request_finish(launch_request);
    }
}

static Brood__Assignment *with_command(const Brood__Assignment *assignment, char **command,
                                       size_t count)
{
    Brood__Assignment other = *assignment;
    Brood__ChildSpec spec = *assignment->spec;
    spec.n_command = count;
    spec.command = command;
    spec.ready = NULL;
    spec.health = NULL;
    spec.channel = false;
    other.spec = &spec;
    return assignment_copy(&other);
}

struct command_launch *command_launch_begin(uv_loop_t *loop, struct launch *launch,
                                            struct job_pool *accounts,
                                            const struct command_request *request,
                                            command_launch_callback *found, void *data)
{
    const Brood__Assignment *assignment = request->assignment;
    struct command_launch *launch_request = g_new0(struct command_launch, 1);
    launch_request->loop = loop;
    launch_request->launch = launch;
    launch_request->assignment = with_command(assignment, request->command, request->count);
    launch_request->status = message_copy(&request->status->base);
    launch_request->weak = request->weak;
    launch_request->with_libraries = assignment->spec->channel;
    launch_request->attached = request->attached;
    launch_request->found = found;
    launch_request->data = data;
    launch_request->work.data = launch_request;
    if (!launch_keeps_own_user(launch, assignment->spec))
        launch_request->lookup = account_lookup_begin(
            accounts, assignment, launch_agent_directory(launch), on_account, launch_request);
    else uv_queue_work(loop, &launch_request->work, request_prepare, on_request_prepared);
    return launch_request;
}

void command_launch_free(struct command_launch *launch_request)
{
    if (launch_request == NULL) return;
    launch_request->is_unwanted = true;
    if (launch_request->lookup != NULL) account_lookup_cancel(launch_request->lookup);
    if (launch_request->is_done || launch_request->lookup != NULL) request_dispose(launch_request);
}

const char *command_launch_program(const struct command_launch *launch_request)
{
    return launch_request->program;
}
