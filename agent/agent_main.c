/* agent_main.c — runs the agent's loop, and replaces a warden that has died. */
#include "agent/agent_internal.h"
#include "agent/life/leftovers.h"
#include "lib/base/clock.h"
#include "lib/base/files/autoclose.h"
#include "lib/base/files/descriptor_table.h"
#include "lib/base/heap_trim.h"
#include "lib/base/log/log.h"
#include <errno.h>
#include <fcntl.h>
#include <malloc.h>
#include <signal.h>
#include <sys/file.h>
#include <unistd.h>

#define LOCK_TRIES 20
#define LOCK_PAUSE_MS 10

/* Becomes the new warden, which starts a new agent. Resources are released by exec, because
 * agent_close would wait for pool threads, which may be blocked. */
[[noreturn]] static void become_warden(struct agent *agent)
{
    const struct agent_options *options = agent->options;
    child_checks_close(agent->checks); /* kills their commands */
    logs_close(agent->logs);           /* flushes the output */
    sigset_t none;
    sigemptyset(&none);
    signal(SIGPIPE, SIG_DFL);
    sigprocmask(SIG_SETMASK, &none, NULL);
    log_flush();
    execv(options->warden_argv[0], options->warden_argv);
    g_warning("cannot execute '%s': %s", options->warden_argv[0], g_strerror(errno));
    log_flush();
    _exit(1);
}

/* Returns the locked descriptor, or -1 with errno (EWOULDBLOCK if a running warden holds the lock).
 * Retries, because a process that the dead warden had just forked may hold the lock briefly. */
static int acquire_warden_lock(const char *data_dir)
{
    g_autofree char *path = g_build_filename(data_dir, "lock", NULL);
    int lock = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600); /* a reader could lock it */
    for (unsigned i = 0; lock >= 0 && i < LOCK_TRIES; i++) {
        if (flock(lock, LOCK_EX | LOCK_NB) == 0) return lock;
        g_usleep(LOCK_PAUSE_MS * 1000);
    }
    if (lock >= 0) {
        close(lock);
        errno = EWOULDBLOCK;
    }
    return -1;
}

static void keep_lease(struct agent *agent)
{
    g_autoptr(GError) error = NULL;
    struct warden_lease lease = agent->warden.has_listed
                                    ? renewer_view(session_renewer(agent->session)).message
                                    : agent->inherited_lease;
    /* A node without a warden may be confirmed dead. So the stored lease expires after one normal
     * lease period, even if a maintenance window had granted a longer one. */
    uint64_t now_ms = clock_boot_ms(), expires_ms = MIN(lease.end_ms, now_ms + lease.lease_ms);
    if (expires_ms <= now_ms) return;
    if (!store_write_lease(agent->store, &lease, expires_ms, &error))
        g_warning("%s", error->message);
}

void agent_outlive_warden(struct agent *agent)
{
    autoclose int lock = acquire_warden_lock(agent->options->data_dir);
    if (lock < 0 && errno == EWOULDBLOCK) {
        /* Another warden was started while this agent was paused, and owns the processes now. */
        g_warning("not killing leftover processes: the data directory belongs to another warden");
        return;
    }
    if (agent->leave.state < LEAVE_HANDING_OVER) keep_lease(agent);
    if (!leftovers_kill(&agent->warden, agent->manager))
        g_warning("cannot kill some processes left by the previous warden");
}

int agent_main(const struct agent_options *options)
{
    struct agent agent = {.options = NULL};
    struct heap_trim trim;
    g_autoptr(GError) error = NULL;
    signal(SIGPIPE, SIG_IGN);
    signal(SIGXFSZ, SIG_IGN); /* at the file size limit, fail the write and keep running */
    descriptor_table_enlarge();
    log_start("agent");
    /* Otherwise glibc raises both to the size of a large file index, and keeps that much per
     * thread. */
    mallopt(M_MMAP_THRESHOLD, 512 * 1024);
    mallopt(M_TRIM_THRESHOLD, 1024 * 1024);
    uv_loop_init(&agent.loop);
    bool opened = agent_open(&agent, options, &error);
    if (opened && warden_link_announce(agent.warden.link, WARDEN_SERVING, &error)) {
        g_message("agent started node=%s http=%s", options->name, agent_http_address(agent.http));
        heap_trim_open(&trim, &agent.loop);
        uv_run(&agent.loop, UV_RUN_DEFAULT);
        heap_trim_close(&trim);
    } else {
        g_warning("cannot start the agent: %s", error->message);
    }
    if (agent.leave.state == LEAVE_RESTARTING && !agent.warden.is_lost) {
        agent_http_close(agent.http); /* tells the servers which messages to send again */
        outbound_close(agent.outbound);
        channels_flush(agent.channels);
        logs_close(agent.logs); /* flushes; the next agent takes over the rest */
        log_flush();
        _exit(0);
    }
    bool is_leaving = agent.leave.state >= LEAVE_REQUESTED;
    bool clean = is_leaving && !agent.warden.is_lost;
    if (agent.warden.is_lost) agent_outlive_warden(&agent);
    if (clean) unlink(agent.pid_file);
    if (agent.warden.is_lost && !is_leaving && options->warden_argv != NULL) become_warden(&agent);
    agent_close(&agent);
    return clean && agent.leave.state == LEAVE_DONE ? 0 : 1;
}
