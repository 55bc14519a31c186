/* brood-warden — the parent of every child on its node.
 *
 *     brood-warden --data-dir D [--name N] [--pid-file P] [--cgroup-id ID] [--lease-ms T]
 *                  [--watchdog DEVICE] -- AGENT [ARGUMENT…]
 *
 * It is small so that it never needs a restart: one thread, one epoll, libc alone, no malloc, no
 * network, no disk after its start.
 *
 * - It runs the agent, and restarts it when it dies (agent_process.c). They talk over a socket
 *   (protocol.h, dispatch.c, link.c).
 * - It starts each child in a new cgroup (start.c, spawn.c) and stops it (stop.c). A child has
 *   ended when its cgroup is empty (process.c) and no process that left it lives (escaped.c).
 * - It freezes a child while the agent reads its files (freezes.c).
 * - It holds the children's pipes and sockets, and passes copies to each new agent (link.c). While
 *   no agent reads their output, it discards that (output_drain.c).
 * - It kills what must not outlive the lease, whether the agent runs, hangs or is dead (fence.c).
 * - Children die with it (guardian.c), and a new warden first kills any leftovers (cgroup.c).
 *
 * SIGTERM begins a leave: the agent stops all children, saves their files and sends
 * WARDEN_SHUTDOWN. An agent that dies or hangs meanwhile is replaced; if none is left, the warden
 * stops the children itself. The exit code is 0 only if an agent has completed the leave. SIGUSR1
 * replaces the agent by the program now installed, and touches no child (reload.c). */
#include "agent/helpers/warden/agent_process.h"
#include "agent/helpers/warden/channel_socket.h"
#include "agent/helpers/warden/dispatch.h"
#include "agent/helpers/warden/fence.h"
#include "agent/helpers/warden/files.h"
#include "agent/helpers/warden/freezes.h"
#include "agent/helpers/warden/guardian.h"
#include "agent/helpers/warden/kernel/cgroup.h"
#include "agent/helpers/warden/kernel/escaped.h"
#include "agent/helpers/warden/kernel/limits.h"
#include "agent/helpers/warden/kernel/memory_lock.h"
#include "agent/helpers/warden/lease_clock.h"
#include "agent/helpers/warden/link.h"
#include "agent/helpers/warden/loop.h"
#include "agent/helpers/warden/output_drain.h"
#include "agent/helpers/warden/process.h"
#include "agent/helpers/warden/reload.h"
#include "agent/helpers/warden/start.h"
#include "agent/helpers/warden/stop.h"
#include "agent/helpers/warden/warden_log.h"
#include "agent/helpers/warden/watchdog.h"
#include "lib/base/files/descriptor_table.h"
#include "lib/base/log/trace.h"
#include "lib/libbrood/brood.h"
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#define EXTEND_EVERY_MS 5000
#define EXTEND_NOTICE "EXTEND_TIMEOUT_USEC=30000000"
#define LEAVE_SILENCE_MS 15000 /* without WARDEN_LEAVING, after which the agent has hung */
#define LEAVE_KILL_MS 2000     /* for a hung agent to die */
#define LEAVE_REPLACEMENTS 3   /* bounds a leave that makes every agent fail */
#define REAPS_PER_BATCH 64
#define LEFTOVER_WARNING_POLLS 5
#define MESSAGES_PER_TURN 16 /* then signals and the timer have their turn again */

enum { EXIT_OK = 0, EXIT_FAILED = 1, EXIT_USAGE = 2, EXIT_LOCKED = 3 };

struct options {
    const char *data_dir, *pid_file, *cgroup_id, *watchdog;
    uint64_t lease_ms;
    char *const *agent;
};

/* What an agent has yet to do before this warden may exit with 0. Even a warden that has started no
 * child needs one, because an earlier run may have left unsaved files. */
enum duty {
    DUTY_LEAVE, /* only an agent can save files and notify the servers */
    DUTY_EXIT,  /* it has sent WARDEN_SHUTDOWN, and its exit code tells whether all is saved */
    DUTY_DONE,
};

static struct {
    int signals;
    enum duty duty;
    bool leaving;          /* asked to by a signal or by the agent */
    unsigned replacements; /* of the agent, during the leave */
    bool may_lack_states;  /* one has died, and with it any uncommitted changes of stored states */
    uint64_t extend_ms;    /* when to extend the service manager's timeout again */
    uint64_t hang_ms;      /* during a leave: when the agent counts as hung, or NEVER_MS */
    uint64_t stuck_ms;     /* when a hung agent counts as unkillable, or NEVER_MS */
} warden = {.signals = -1, .hang_ms = NEVER_MS, .stuck_ms = NEVER_MS};

/* ---- leaving ---- */

static void leave_without_agent(void)
{
    if (warden.duty == DUTY_LEAVE) {
        TABLE_EACH (process)
            if (process->had_channel) warden.may_lack_states = true;
        if (warden.replacements++ < LEAVE_REPLACEMENTS) agent_process_start();
    }
    warden.hang_ms = agent_process_is_alive() ? clock_boot_ms() + LEAVE_SILENCE_MS : NEVER_MS;
    warden.stuck_ms = NEVER_MS;
    if (!agent_process_is_alive()) stop_all();
}

/* Not SIGTERM: it would merge with one that was sent to the agent alone and is still pending. */
static void signal_agent_to_leave(void)
{
    agent_process_signal(SIGINT);
    agent_process_signal(SIGCONT); /* as a service manager does, in case it is suspended */
}

static void leave(const char *why)
{
    if (warden.leaving) return;
    log_info("leaving: %s", why);
    brood_notify("STOPPING=1");
    warden.leaving = true;
    warden.hang_ms = clock_boot_ms() + LEAVE_SILENCE_MS;
    loop_wake_at(clock_boot_ms());
    reload_close();
    agent_process_retire();
    start_refuse_all();
    if (!agent_process_is_alive()) leave_without_agent();
}

static bool has_left(void)
{
    return warden.leaving && !agent_process_is_alive() && process_live_count() == 0;
}

static void watch_leaving_agent(uint64_t now_ms)
{
    if (now_ms >= warden.hang_ms) {
        log_warning("the agent has stopped responding during the shutdown; killing it");
        agent_process_signal(SIGKILL);
        warden.hang_ms = NEVER_MS;
        warden.stuck_ms = now_ms + LEAVE_KILL_MS;
    } else if (now_ms >= warden.stuck_ms) {
        warden.stuck_ms = NEVER_MS;
        stop_all(); /* it cannot be replaced while it is stuck in the kernel */
    }
    loop_wake_at(warden.hang_ms);
    loop_wake_at(warden.stuck_ms);
}

/* False once only processes that survive SIGKILL are left. */
static bool leave_can_progress(void)
{
    TABLE_EACH (process)
        if (process_is_live(process) && !process->kill_sent) return true;
    return warden.hang_ms != NEVER_MS;
}

/* systemd waits three times TimeoutStopSec= for an unkillable process. So the unit has a short one,
 * and children get their time by extensions. */
static void extend_stop_timeout(uint64_t now_ms)
{
    if (!warden.leaving) return;
    if (now_ms >= warden.extend_ms) {
        warden.extend_ms = now_ms + EXTEND_EVERY_MS;
        if (leave_can_progress()) brood_notify(EXTEND_NOTICE);
    }
    loop_wake_at(warden.extend_ms);
}

/* ---- the agent's requests ---- */

static void on_message(void *message, size_t size)
{
    uint32_t kind = dispatch(message, size);
    if (kind == WARDEN_SHUTDOWN) {
        warden.duty = DUTY_EXIT;
        leave("requested by the agent");
    } else if (kind == WARDEN_LEAVING && warden.leaving) {
        warden.hang_ms = clock_boot_ms() + LEAVE_SILENCE_MS;
    } else if (kind == WARDEN_SERVING) {
        agent_process_on_serving();
        if (warden.leaving) {
            signal_agent_to_leave();
            return;
        }
        if (!reload_is_replacing()) agent_process_keep_program();
        brood_notify("READY=1\nSTATUS=");
    }
}

/* Up to `limit` messages. */
static void receive(unsigned limit)
{
    for (unsigned i = 0; i < limit && link_is_open() && !link_is_blocked(); i++) {
        void *message;
        size_t size;
        switch (link_receive(&message, &size)) {
        case LINK_NOTHING: return;
        case LINK_MESSAGE: on_message(message, size); break;
        case LINK_GONE:
            link_close();
            /* An agent without its socket is useless. */
            if (!warden.leaving) agent_process_signal(SIGKILL);
            return;
        }
    }
}

static void on_agent(uint32_t events)
{
    /* After a hang-up the flush unblocks the link, so the agent's last messages are read. */
    if (events & (EPOLLOUT | EPOLLHUP | EPOLLERR)) link_flush();
    receive(MESSAGES_PER_TURN);
}

/* ---- signals ---- */

static void on_end(const siginfo_t *ended)
{
    int code = ended->si_code == CLD_EXITED ? ended->si_status : -1;
    int signal = ended->si_code == CLD_EXITED ? 0 : ended->si_status;
    if (process_on_end(ended->si_pid, code, signal)) return;
    if (guardian_on_end(ended->si_pid) || output_on_end(ended->si_pid)) return;
    if (reload_on_end(ended->si_pid, code, signal)) return;
    if (!agent_process_is(ended->si_pid)) {
        loop_wake_at(clock_boot_ms()); /* an orphan, which may have been a child's last process */
        return;
    }
    link_flush();
    receive(UINT32_MAX); /* WARDEN_SHUTDOWN may still be unread */
    if (!agent_process_on_end(code, signal)) reload_on_agent_end(code, signal);
    if (warden.duty == DUTY_EXIT && code == 0) warden.duty = DUTY_DONE;
    if (warden.leaving) leave_without_agent();
}

/* In batches, each of which needs only one search for orphans. */
static void reap(void)
{
    siginfo_t batch[REAPS_PER_BATCH];
    for (bool more = true; more;) {
        size_t count = 0;
        while (count < REAPS_PER_BATCH) {
            batch[count].si_pid = 0;
            int result = waitid(P_ALL, 0, &batch[count], WEXITED | WNOHANG);
            pid_t pid = batch[count].si_pid;
            more = result == 0 && pid != 0;
            if (!more) break;
            count++;
            /* The agent ends a batch: its last requests must not signal a pid that is reaped. */
            if (agent_process_is(pid)) break;
        }
        escaped_invalidate();
        for (size_t i = 0; i < count; i++)
            on_end(&batch[i]);
    }
}

static void on_signals(void)
{
    struct signalfd_siginfo signals[4];
    ssize_t size = read(warden.signals, signals, sizeof signals);
    for (size_t i = 0; size > 0 && i < (size_t)size / sizeof signals[0]; i++) {
        if (signals[i].ssi_signo == SIGCHLD) {
            reap();
        } else if (signals[i].ssi_signo == SIGUSR2) {
            trace_dump(SIGUSR2);
        } else if (signals[i].ssi_signo == SIGUSR1 || signals[i].ssi_signo == SIGHUP) {
            reload_request();
        } else {
            signal_agent_to_leave(); /* not the one that leave may start: it has no handler yet */
            leave(signals[i].ssi_signo == SIGTERM ? "SIGTERM" : "SIGINT");
        }
    }
}

/* glibc reserves two signals, and its posix_spawn (as in make) leaves them ignored. Only the raw
 * system call resets them; all zeroes means SIG_DFL. */
static void reset_hidden_signal(int number)
{
    unsigned long usual[8] = {0};
    syscall(SYS_rt_sigaction, number, usual, NULL, 8 /* bytes of a signal set */);
}

/* Blocks all signals except those for crashes, and ignores none. In a child, the trace's crash
 * handlers only re-raise the signal and are reset by exec, so a child only needs to restore the
 * mask. If SIGHUP was ignored at startup (nohup), it has no effect. */
static bool open_signals(void)
{
    struct sigaction hangup, usual = {.sa_handler = SIG_DFL};
    sigset_t all, wanted;
    sigaction(SIGHUP, NULL, &hangup);
    for (int number = 1; number < NSIG; number++)
        if (sigaction(number, &usual, NULL) != 0) reset_hidden_signal(number);
    sigemptyset(&wanted);
    sigaddset(&wanted, SIGCHLD);
    sigaddset(&wanted, SIGTERM);
    sigaddset(&wanted, SIGINT);
    sigaddset(&wanted, SIGUSR1);
    sigaddset(&wanted, SIGUSR2);
    if (hangup.sa_handler != SIG_IGN) sigaddset(&wanted, SIGHUP);
    sigfillset(&all);
    sigdelset(&all, SIGSEGV);
    sigdelset(&all, SIGBUS);
    sigdelset(&all, SIGFPE);
    sigdelset(&all, SIGILL);
    sigdelset(&all, SIGABRT);
    sigdelset(&all, SIGTRAP);
    sigdelset(&all, SIGSYS);
    sigprocmask(SIG_SETMASK, &all, NULL);
    trace_install("warden", log_trace_line, NULL);
    sigaction(SIGUSR2, &usual, NULL);
    warden.signals = signalfd(-1, &wanted, SFD_CLOEXEC | SFD_NONBLOCK);
    return warden.signals >= 0;
}

/* ---- the loop ---- */

static void tend_watchdog(uint64_t now_ms)
{
    watchdog_on_tick(now_ms, fence_has_unkillable());
    watchdog_set_lease(fence_lease_ms());
    /* Not only at the exit: a service manager kills a warden that waits for an unkillable `hold`
     * child, and that is no reason for a reset. */
    if (warden.leaving && !fence_is_needed()) watchdog_close();
}

static void on_event(const struct epoll_event *event)
{
    struct process *process = table_find_slot(loop_slot_of(event));
    switch (loop_source_of(event)) {
    case SOURCE_SIGNALS: on_signals(); break;
    case SOURCE_TIMER: {
        uint64_t now_ms = clock_boot_ms();
        loop_timer_fired();
        reap(); /* first, so that no dead process is reported as unkillable */
        stop_on_tick(now_ms);
        freeze_on_tick(now_ms);
        output_on_tick(now_ms);
        process_on_tick(now_ms);
        agent_process_on_tick(now_ms);
        reload_on_tick(now_ms);
        guardian_on_tick(now_ms);
        watch_leaving_agent(now_ms);
        extend_stop_timeout(now_ms);
        tend_watchdog(now_ms);
        if (link_is_blocked()) link_flush();
        break;
    }
    case SOURCE_AGENT: on_agent(event->events); break;
    case SOURCE_LEASE:
        agent_process_receive_lease();
        reload_on_lease();
        break;
    case SOURCE_RELOAD: reload_begin_next(); break;
    case SOURCE_CHANNEL: channel_socket_on_client(); break;
    case SOURCE_OUTCOME:
        if (process != NULL) start_on_outcome(process, false);
        break;
    case SOURCE_EVENTS:
        if (process != NULL) process_on_events(process);
        break;
    case SOURCE_FREEZER:
        if (process != NULL) freeze_on_event(process);
        break;
    }
}

static void run(void)
{
    struct epoll_event events[LOOP_EVENTS_MAX];
    while (!has_left()) {
        int count = loop_wait(events);
        guardian_record_turn();
        for (int i = 0; i < count; i++)
            on_event(&events[i]);
    }
}

/* ---- opening ---- */

static void print_usage(void)
{
    log_error("usage: brood-warden --data-dir DIRECTORY [--name NAME] [--pid-file FILE] "
              "[--cgroup-id ID] [--lease-ms T] [--watchdog DEVICE] -- AGENT [ARGUMENT…]");
}

static bool read_options(struct options *options, char **argv)
{
    size_t i = 1;
    for (; argv[i] != NULL && strcmp(argv[i], "--") != 0; i += 2) {
        const char *value = argv[i + 1];
        if (value == NULL) return false;
        if (strcmp(argv[i], "--data-dir") == 0) {
            options->data_dir = value;
        } else if (strcmp(argv[i], "--pid-file") == 0) {
            options->pid_file = value;
        } else if (strcmp(argv[i], "--cgroup-id") == 0) {
            options->cgroup_id = value;
        } else if (strcmp(argv[i], "--watchdog") == 0) {
            options->watchdog = value;
        } else if (strcmp(argv[i], "--lease-ms") == 0) {
            char *end;
            options->lease_ms = strtoull(value, &end, 10);
            if (*value == '\0' || *end != '\0' || options->lease_ms == 0 ||
                options->lease_ms > LEASE_CLOCK_MAX_MS) {
                return false;
            }
        } else if (strcmp(argv[i], "--name") != 0) { /* the name is only shown by ps */
            return false;
        }
    }
    if (argv[i] == NULL || argv[i + 1] == NULL) return false;
    options->agent = &argv[i + 1];
    return options->data_dir != NULL &&
           (options->cgroup_id == NULL || strpbrk(options->cgroup_id, "/\n") == NULL);
}

/* Closes inherited descriptors above 2. Fills gaps in 0 to 2, so that no later file lands there. */
static void open_descriptors(void)
{
    int descriptor;
    do {
        descriptor = open("/dev/null", O_RDWR | O_CLOEXEC);
    } while (descriptor >= 0 && descriptor <= STDERR_FILENO);
    for (int i = 0; i <= STDERR_FILENO; i++)
        fcntl(i, F_SETFD, 0);
    syscall(SYS_close_range, STDERR_FILENO + 1, ~0U, 0);
    descriptor_table_enlarge();
    log_open();
}

/* The lease of a former warden is unknown, and nothing renews it during this wait. */
static void on_wait_for_leftovers(bool has_fenced, unsigned polls)
{
    watchdog_on_tick(clock_boot_ms(), has_fenced);
    if (polls == 0 || polls % LEFTOVER_WARNING_POLLS != 0) return;
    log_warning("still waiting for the processes of a previous warden to exit");
    /* Otherwise systemd would time the start out, again and again. */
    brood_notify("READY=1\nSTATUS=Waiting for unkillable processes of the previous run");
}

/* Nothing may be started until the processes of a previous warden are gone, both from our cgroup
 * and from the one that it used. */
static bool open_cgroups(const struct options *options)
{
    char id[13], former[WARDEN_CGROUP_SIZE];
    files_directory_id(id);
    escaped_open(id);
    const char *name = options->cgroup_id != NULL ? options->cgroup_id : id;
    const char *base = cgroup_locate(name);
    files_load_path("cgroup", former, sizeof former);
    sigset_t stops; /* other signals stay pending until the loop runs */
    sigemptyset(&stops);
    sigaddset(&stops, SIGTERM);
    sigaddset(&stops, SIGINT);
    int interrupt = signalfd(-1, &stops, SFD_CLOEXEC);
    escaped_sweep(NULL, NULL); /* now, because the wait for a cgroup may never end */
    bool cleared = cgroup_clear(former, interrupt, on_wait_for_leftovers) &&
                   cgroup_clear(base, interrupt, on_wait_for_leftovers) &&
                   escaped_clear(interrupt, on_wait_for_leftovers);
    process_close_one(&interrupt);
    if (!cleared) {
        log_info("a shutdown was requested while this warden was waiting for a previous warden's "
                 "processes to exit");
        return false;
    }
    cgroup_open();
    limits_open(name);
    if (!files_store_path("cgroup", cgroup_path())) {
        log_error("cannot write the cgroup path: %s", log_why(errno));
        return false;
    }
    return true;
}

/* Returns NULL, or the step that failed, with errno set. */
static const char *prepare_loop(void)
{
    if (!open_signals()) return "receive signals";
    if (!loop_open()) return "create the event loop";
    if (!loop_add(warden.signals, EPOLLIN, SOURCE_SIGNALS, 0)) return "watch for signals";
    if (!start_open()) return "prepare for starting processes";
    if (!output_open()) return "prepare for draining output";
    if (prctl(PR_SET_CHILD_SUBREAPER, 1) != 0) return "become a subreaper";
    return NULL;
}

int main(int argc, char **argv)
{
    (void)argc;
    struct options options = {.lease_ms = LIMIT_LEASE_DEFAULT_MS};
    open_descriptors();
    if (!read_options(&options, argv)) {
        print_usage();
        return EXIT_USAGE;
    }
    enum files_opened opened = files_open(options.data_dir, options.pid_file);
    if (opened != FILES_OPEN) return opened == FILES_LOCKED ? EXIT_LOCKED : EXIT_FAILED;
    const char *failed_step = prepare_loop();
    if (failed_step != NULL) {
        log_error("cannot start: failed to %s: %s", failed_step, log_why(errno));
        files_close();
        return EXIT_FAILED;
    }
    bool is_open = watchdog_open(options.watchdog, options.lease_ms);
    if (is_open) is_open = open_cgroups(&options);
    if (!is_open) {
        watchdog_close();
        files_close();
        return EXIT_FAILED;
    }
    table_set_inherited(false);
    memory_lock();
    fence_open(options.lease_ms);
    agent_process_open(options.agent);
    guardian_open(argv);
    reload_open();
    channel_socket_open();
    agent_process_start();
    run();
    guardian_close();
    tend_watchdog(clock_boot_ms()); /* closes it; a process may have starved it at the last tick */
    limits_close();
    cgroup_close();
    files_store_path("cgroup", "");
    files_close();
    if (warden.may_lack_states)
        log_error("an agent has failed during the shutdown, so unconfirmed changes of stored "
                  "states may be lost");
    if (warden.duty != DUTY_DONE || warden.may_lack_states) {
        log_error("the children have stopped, but the shutdown is incomplete: the servers may "
                  "lack their last changes; keep this node's data, and start the agent again");
        return EXIT_FAILED;
    }
    log_info("left");
    return EXIT_OK;
}
