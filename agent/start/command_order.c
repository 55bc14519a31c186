#include "agent/start/command_order.h"
#include "agent/decide/supervisor/supervisor_child.h"
#include "agent/start/runner_order.h"
#include "lib/base/message.h"
#include "lib/model/spec/spec.h"

struct command_order {
    uv_loop_t *loop;
    uv_work_t work;
    struct launch *launch;
    struct account_lookup *lookup; /* NULL: none is in progress */
    struct account account;        /* no name: the default user */
    Brood__Assignment *assignment; /* the order borrows from it */
    Brood__ChildStatus *status;
    struct launch_order order;
    char *program; /* of the command; `order` may start a runner instead */
    bool weak;     /* the node has no cgroups */
    bool attached;
    struct start_failure failure;
    bool is_done, is_good, is_unwanted;
    command_order_callback *found;
    void *data;
};

static void order_dispose(struct command_order *order)
{
    if (order->is_good) launch_order_clear(&order->order);
    message_free(order->assignment);
    message_free(order->status);
    account_clear(&order->account);
    g_free(order->program);
    g_free(order);
}

static void order_prepare(uv_work_t *work)
{
    struct command_order *order = work->data;
    const struct account *account = order->account.name != NULL ? &order->account : NULL;
    order->is_good = launch_prepare(order->launch, order->assignment, order->status, account,
                                    &order->order, &order->failure);
    if (!order->is_good) return;
    order->program = g_strdup(order->order.arguments[0]);
    if (order->attached)
        runner_order_of_attached(&order->order, order->assignment->spec, order->status->pid,
                                 order->weak);
    else if (order->weak || order->status->runner != NULL)
        runner_order_of_check(&order->order, order->assignment->spec, order->status->pid,
                              order->weak);
}

const struct launch_order *command_order_get(const struct command_order *order)
{
    return order->is_done && order->is_good ? &order->order : NULL;
}

static void order_finish(struct command_order *order)
{
    order->is_done = true;
    order->found(command_order_get(order), order->failure.reason, order->data);
}

static void on_order_prepared(uv_work_t *work, int status)
{
    struct command_order *order = work->data;
    (void)status;
    if (order->is_unwanted) order_dispose(order);
    else order_finish(order);
}

static void on_account(const struct account *account, const struct start_failure *failure,
                       void *data)
{
    struct command_order *order = data;
    order->lookup = NULL;
    if (account != NULL) {
        account_copy(&order->account, account);
        uv_queue_work(order->loop, &order->work, order_prepare, on_order_prepared);
    } else {
        order->failure = *failure;
        order_finish(order);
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

struct command_order *command_order_begin(uv_loop_t *loop, struct launch *launch,
                                          struct job_pool *accounts,
                                          const struct command_request *request,
                                          command_order_callback *found, void *data)
{
    const Brood__Assignment *assignment = request->assignment;
    struct command_order *order = g_new0(struct command_order, 1);
    order->loop = loop;
    order->launch = launch;
    order->assignment = with_command(assignment, request->command, request->count);
    order->status = message_copy(&request->status->base);
    order->weak = request->weak;
    order->attached = request->attached;
    order->found = found;
    order->data = data;
    order->work.data = order;
    if (!spec_uses_default_user(assignment->spec))
        order->lookup = account_lookup_begin(accounts, assignment, launch_agent_directory(launch),
                                             on_account, order);
    else uv_queue_work(loop, &order->work, order_prepare, on_order_prepared);
    return order;
}

void command_order_free(struct command_order *order)
{
    if (order == NULL) return;
    order->is_unwanted = true;
    if (order->lookup != NULL) account_lookup_cancel(order->lookup);
    if (order->is_done || order->lookup != NULL) order_dispose(order);
}

const char *command_order_program(const struct command_order *order)
{
    return order->program;
}
