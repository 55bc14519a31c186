#include "agent/start/runner_order.h"
#include "agent/start/launch.h"
#include "base/message.h"
#include "model/auth/secrets.h"
#include "model/spec/spec.h"
#include "runner/program.h"

#define CLEANUP_MS 1000 /* to kill what is left, and to remove directories */

static char program[PATH_MAX] = RUNNER_PROGRAM;

void runner_order_locate(const char *warden)
{
    g_autofree char *directory = g_path_get_dirname(warden);
    g_snprintf(program, sizeof program, "%s/" RUNNER_PROGRAM, directory);
}

uint32_t runner_cleanup_ms(const Brood__ChildSpec *spec)
{
    uint32_t sum_ms = CLEANUP_MS; /* LIMIT_PROCESS_ITEMS days fit */
    for (size_t i = 0; i < spec_hooks(spec)->n_after_stop; i++)
        sum_ms += (uint32_t)spec->hooks->after_stop[i]->timeout_ms;
    return sum_ms;
}

/* Moves user, directory, command and variables from `order` into `inner`, and that into `order`. */
static void wrap(struct launch_order *order, const Brood__ChildSpec *spec, Brood__RunnerOrder inner)
{
    struct warden_start *start = &order->message;
    message_autofree Brood__ChildSpec *copy = message_copy(&spec->base);
    secrets_drop_values(copy);
    Brood__ChildSpec given = *copy;
    given.n_env = 0; /* their values and those of the secrets are among the variables */
    given.n_artifacts = 0;
    given.cwd = order->directory;
    inner.spec = &given;
    inner.variables = order->variables;
    inner.n_variables = g_strv_length(order->variables);
    inner.has_uid = inner.has_gid = start->set_user != 0;
    inner.uid = start->uid;
    inner.gid = start->gid;
    inner.groups = start->groups;
    inner.n_groups = start->group_count;
    size_t size;
    g_autofree uint8_t *bytes = message_pack(&inner.base, &size);
    g_autofree char *text = g_base64_encode(bytes, size);

    g_strfreev(order->arguments);
    g_strfreev(order->variables);
    order->arguments = g_strdupv((char *[]){program, spec->name, NULL}); /* the name is for ps */
    order->variables = g_environ_setenv(NULL, RUNNER_ORDER_VARIABLE, text, TRUE);
    g_clear_pointer(&order->directory, g_free);
    start->set_user = 0;
}

void runner_order_of_child(struct launch_order *order, const Brood__ChildSpec *spec, bool weak)
{
    struct warden_start *start = &order->message;
    Brood__RunnerOrder inner = BROOD__RUNNER_ORDER__INIT;
    /* Sharing the program's socket keeps its notifications and the runner's reports in order. */
    g_autofree char *socket = start->notify
                                  ? g_strdup(g_environ_getenv(order->variables, "NOTIFY_SOCKET"))
                                  : launch_name_notify_socket();
    MESSAGE_SET(&inner, weak, weak);
    wrap(order, spec, inner);
    order->variables = g_environ_setenv(order->variables, "NOTIFY_SOCKET", socket, TRUE);
    order->cleanup_ms = runner_cleanup_ms(spec);
    start->notify = 1;
    if (start->limits[WARDEN_PIDS] > 0) start->limits[WARDEN_PIDS] += 1;
}

void runner_order_of_check(struct launch_order *order, const Brood__ChildSpec *spec, pid_t child,
                           bool weak)
{
    Brood__RunnerOrder inner = BROOD__RUNNER_ORDER__INIT;
    MESSAGE_SET(&inner, check_of, child);
    MESSAGE_SET(&inner, weak, weak);
    wrap(order, spec, inner);
}
