#include "agent/checks/check_order.h"
#include "agent/decide/supervisor/supervisor_child.h"
#include "agent/start/runner_order.h"
#include "base/message.h"

struct check_order {
    uv_loop_t *loop;
    uv_work_t work;
    struct launch *launch;
    struct account_lookup *lookup; /* NULL: none is under way */
    struct account account;        /* no name: the agent's own user */
    Brood__Assignment *assignment; /* the order borrows from it */
    Brood__ChildStatus *status;
    struct launch_order order;
    struct start_failure failure;
    bool is_done, is_good, is_unwanted;
    void (*found)(const struct launch_order *order, const char *failure, void *data);
    void *data;
};

static void dispose(struct check_order *order)
{
    if (order->is_good) launch_order_clear(&order->order);
    message_free(order->assignment);
    message_free(order->status);
    account_clear(&order->account);
    g_free(order);
}

static void prepare(uv_work_t *work)
{
    struct check_order *order = work->data;
    const struct account *account = order->account.name != NULL ? &order->account : NULL;
    order->is_good = launch_prepare(order->launch, order->assignment, order->status, account,
                                    &order->order, &order->failure);
    if (order->is_good && order->status->runner != NULL)
        runner_order_of_check(&order->order, order->assignment->spec, order->status->pid);
}

static void finish(struct check_order *order)
{
    order->is_done = true;
    order->found(check_order_get(order), order->failure.reason, order->data);
}

static void after_work(uv_work_t *work, int status)
{
    struct check_order *order = work->data;
    (void)status;
    if (order->is_unwanted) dispose(order);
    else finish(order);
}

static void on_account(const struct account *account, const struct start_failure *failure,
                       void *data)
{
    struct check_order *order = data;
    order->lookup = NULL;
    if (account != NULL) {
        account_copy(&order->account, account);
        uv_queue_work(order->loop, &order->work, prepare, after_work);
    } else {
        order->failure = *failure;
        finish(order);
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

struct check_order *
check_order_begin(uv_loop_t *loop, struct launch *launch, struct account_lookups *accounts,
                  const Brood__Assignment *assignment, const Brood__ChildStatus *status,
                  char **command, size_t count,
                  void (*found)(const struct launch_order *order, const char *failure, void *data),
                  void *data)
{
    struct check_order *order = g_new0(struct check_order, 1);
    const char *user = assignment->spec->user;
    order->loop = loop;
    order->launch = launch;
    order->assignment = with_command(assignment, command, count);
    order->status = message_copy(&status->base);
    order->found = found;
    order->data = data;
    order->work.data = order;
    if (user != NULL) order->lookup = account_lookup_begin(accounts, user, on_account, order);
    else uv_queue_work(loop, &order->work, prepare, after_work);
    return order;
}

const struct launch_order *check_order_get(const struct check_order *order)
{
    return order->is_done && order->is_good ? &order->order : NULL;
}

void check_order_free(struct check_order *order)
{
    if (order == NULL) return;
    order->is_unwanted = true;
    if (order->lookup != NULL) account_lookup_cancel(order->lookup);
    if (order->is_done || order->lookup != NULL) dispose(order);
}
