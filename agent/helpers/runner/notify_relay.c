/* notify_relay.c — with process.accept_main_pid, the program's NOTIFY_SOCKET belongs to the runner,
 * which follows MAINPID= and forwards the rest. The agent could not do that: a launcher may exit
 * right after its message, and the agent may be down at the time. */
#include "agent/helpers/runner/descendants.h"
#include "agent/helpers/runner/runner.h"
#include "agent/helpers/warden/kernel/notify_bind.h"
#include "lib/base/message.h"
#include <unistd.h>

#define DATAGRAMS_PER_TURN 1024 /* more than a socket queues, but a flood cannot delay a stop */

bool notify_relay_open(struct runner *runner)
{
    char *path = g_strconcat(g_getenv("NOTIFY_SOCKET"), NOTIFY_RELAY_SUFFIX, NULL);
    g_hash_table_replace(runner->context.variables, g_strdup("NOTIFY_SOCKET"), path);
    runner->relay = notify_bind(path);
    return runner->relay >= 0;
}

static bool is_descendant(pid_t pid)
{
    g_autoptr(GArray) pids = descendants_of(getpid());
    return descendants_have(pids, pid);
}

/* The runner signals the main process with the agent's privileges, so it must be the child's. */
static void follow(struct runner *runner, pid_t pid)
{
    if (pid == runner->main.pid || runner->stop_signal != 0) return;
    if (pid == runner->hook.pid || !is_descendant(pid) || !runner_adopt(runner, pid)) {
        exec_context_log("ignoring MAINPID=%d: the process does not belong to the child's program",
                         pid);
        return;
    }
    MESSAGE_SET(&runner->report, main_pid, pid);
    runner_report(runner);
}

static void forward(struct runner *runner)
{
    g_autofree char *text = notify_message_format(&runner->unforwarded);
    Brood__RunnerReport envelope = BROOD__RUNNER_REPORT__INIT;
    MESSAGE_SET(&envelope, notification, ((ProtobufCBinaryData){strlen(text), (uint8_t *)text}));
    if (*text != '\0') {
        if (!runner_send(runner, &envelope)) return;
    }
    runner->unforwarded = (struct notify_message){.ready = false};
    runner->has_unforwarded = false;
}

void notify_relay_run(struct runner *runner, pid_t main_pid)
{
    char bytes[NOTIFY_MESSAGE_SIZE_MAX];
    for (unsigned i = 0; runner->relay >= 0 && i < DATAGRAMS_PER_TURN; i++) {
        pid_t sender;
        ssize_t size = notify_receive(runner->relay, bytes, sizeof bytes, 0, &sender);
        if (size < 0) break;
        if (sender == 0 || (sender != main_pid && !is_descendant(sender))) continue;
        runner->unforwarded.main_pid = 0;
        notify_message_merge(&runner->unforwarded, bytes, (size_t)size);
        runner->has_unforwarded = true;
        if (main_pid > 0 && runner->unforwarded.main_pid > 0)
            follow(runner, runner->unforwarded.main_pid);
    }
    /* The agent must know that the program was executed before it gets READY=1. */
    if (runner->has_unforwarded && !runner->report_unsent) forward(runner);
}
