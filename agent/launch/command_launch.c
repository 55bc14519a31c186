#include "agent/launch/command_launch.h"
#include "agent/launch/runner_request.h"
#include "agent/life/decide/manager_child.h"
#include "lib/base/message.h"

struct command_launch {
    uv_loop_t *loop;
    uv_work_t work;
    struct launch *launch;
    struct account_lookup *lookup; /* NULL: none is in progress */
    struct account account;        /* no name: the agent's user */
    Brood__Assignment *assignment; /* the request borrows from it */
    Brood__ChildStatus *status;
    struct launch_request request;
    char *program; /* of the command; `request` may start a runner instead */
    bool weak;     /* the node has no cgroups */
    bool attached;
    bool with_libraries;
    struct start_failure failure;
    bool is_done, is_good, is_unwanted;
    command_launch_callback *found;
    void *data;
};

static void dispose(struct command_launch *command)
{
    if (command->is_good) launch_request_clear(&command->request);
    message_free(command->assignment);
    message_free(command->status);
    account_clear(&command->account);
    g_free(command->program);
    g_free(command);
}

static void prepare(uv_work_t *work)
{
    struct command_launch *command = work->data;
    const struct account *account = command->account.name != NULL ? &command->account : NULL;
    command->is_good =
        launch_prepare_command(command->launch, command->assignment, command->status, account,
                               command->with_libraries, &command->request, &command->failure);
    if (!command->is_good) return;
    command->program = g_strdup(command->request.arguments[0]);
    if (command->attached)
        runner_request_of_attached(&command->request, command->assignment->spec,
                                   command->status->pid, command->weak);
    else if (command->weak || command->status->runner != NULL)
        runner_request_of_check(&command->request, command->assignment->spec, command->status->pid,
                                command->weak);
}

const struct launch_request *command_launch_get(const struct command_launch *command)
{
    return command->is_done && command->is_good ? &command->request : NULL;
}

static void finish(struct command_launch *command)
{
    command->is_done = true;
    command->found(command_launch_get(command), command->failure.reason, command->data);
}

static void on_prepared(uv_work_t *work, int status)
{
    struct command_launch *command = work->data;
    (void)status;
    if (command->is_unwanted) dispose(command);
    else finish(command);
}

static void on_account(const struct account *account, const struct start_failure *failure,
                       void *data)
{
    struct command_launch *command = data;
    command->lookup = NULL;
    if (account != NULL) {
        account_copy(&command->account, account);
        uv_queue_work(command->loop, &command->work, prepare, on_prepared);
    } else {
        command->failure = *failure;
        finish(command);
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
    struct command_launch *command = g_new0(struct command_launch, 1);
    command->loop = loop;
    command->launch = launch;
    command->assignment = with_command(assignment, request->command, request->count);
    command->status = message_copy(&request->status->base);
    command->weak = request->weak;
    command->with_libraries = assignment->spec->channel;
    command->attached = request->attached;
    command->found = found;
    command->data = data;
    command->work.data = command;
    if (!launch_keeps_own_user(launch, assignment->spec))
        command->lookup = account_lookup_begin(accounts, assignment, launch_agent_directory(launch),
                                               on_account, command);
    else uv_queue_work(loop, &command->work, prepare, on_prepared);
    return command;
}

void command_launch_free(struct command_launch *command)
{
    if (command == NULL) return;
    command->is_unwanted = true;
    if (command->lookup != NULL) account_lookup_cancel(command->lookup);
    if (command->is_done || command->lookup != NULL) dispose(command);
}

const char *command_launch_program(const struct command_launch *command)
{
    return command->program;
}
