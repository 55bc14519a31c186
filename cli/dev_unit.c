#include "cli/dev_unit.h"
#include "lib/base/error.h"
#include "lib/base/files/autoclose.h"
#include "lib/base/proc/proc.h"
#include <errno.h>
#include <fcntl.h>
#include <linux/close_range.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#define KILL_LIMIT_MS 5000
#define KILL_PAUSE_MS 10

/* ---------------------------------------------------------------- what is started */

unsigned dev_http_port(const struct dev_settings *settings, enum dev_kind kind, unsigned number)
{
    static const unsigned offsets[] = {[DEV_SERVER] = 0, [DEV_AGENT] = 2, [DEV_PROXY] = 3};
    return settings->http_port + DEV_BLOCK * (number - 1) + offsets[kind];
}

char *dev_unit_name(enum dev_kind kind, unsigned number)
{
    if (kind == DEV_PROXY) return g_strdup("proxy");
    return kind == DEV_SERVER ? g_strdup_printf("server-%u", number)
                              : g_strdup_printf("agent-n%u", number);
}

/* "127.0.0.1:4700,127.0.0.1:4710,…" */
static char *server_addresses(const struct dev_settings *settings)
{
    GString *text = g_string_new(NULL);
    for (unsigned i = 1; i <= settings->servers; i++) {
        g_string_append_printf(text, "%s127.0.0.1:%u", i == 1 ? "" : ",",
                               dev_http_port(settings, DEV_SERVER, i));
    }
    return g_string_free(text, FALSE);
}

static void add(GPtrArray *arguments, const char *option, char *value)
{
    g_ptr_array_add(arguments, g_strdup(option));
    g_ptr_array_add(arguments, value);
}

static void add_server(GPtrArray *arguments, const struct dev_settings *settings, unsigned number)
{
    unsigned port = dev_http_port(settings, DEV_SERVER, number);
    g_ptr_array_add(arguments, g_strdup("server"));
    add(arguments, "--id", g_strdup_printf("%u", number));
    add(arguments, "--data-dir", g_strdup_printf("%s/server-%u", settings->directory, number));
    add(arguments, "--http", g_strdup_printf("127.0.0.1:%u", port));
    add(arguments, "--raft", g_strdup_printf("127.0.0.1:%u", port + 1));
    add(arguments, "--bootstrap-expect", g_strdup_printf("%u", settings->servers));
    if (settings->servers > 1) add(arguments, "--join", server_addresses(settings));
    add(arguments, "--lease-ms", g_strdup_printf("%" G_GINT64_FORMAT, settings->lease_ms));
    /* Short timeouts are safe on loopback. If all servers are killed and restarted a second later,
     * they must elect a leader before a 3 s lease expires. */
    add(arguments, "--election-ms",
        g_strdup(settings->election_ms != NULL ? settings->election_ms : "200"));
    add(arguments, "--heartbeat-ms", g_strdup("20"));
    if (settings->has_proxy)
        add(arguments, "--proxy-url",
            g_strdup_printf("http://localhost:%u", dev_http_port(settings, DEV_PROXY, 1)));
    add(arguments, "--pid-file", g_strdup_printf("%s/server-%u.pid", settings->directory, number));
}

static void add_agent(GPtrArray *arguments, const struct dev_settings *settings, unsigned number)
{
    unsigned port = dev_http_port(settings, DEV_AGENT, number);
    const char *directory = settings->directory;
    g_ptr_array_add(arguments, g_strdup("agent"));
    add(arguments, "--name", g_strdup_printf("n%u", number));
    add(arguments, "--servers", server_addresses(settings));
    add(arguments, "--data-dir", g_strdup_printf("%s/agent-n%u", directory, number));
    add(arguments, "--http", g_strdup_printf("127.0.0.1:%u", port));
    add(arguments, "--label", g_strdup_printf("zone=%c", 'a' + (int)((number - 1) % 3)));
    add(arguments, "--agent-pid-file", g_strdup_printf("%s/agent-n%u.pid", directory, number));
    add(arguments, "--warden-pid-file", g_strdup_printf("%s/warden-n%u.pid", directory, number));
}

static void add_proxy(GPtrArray *arguments, const struct dev_settings *settings, unsigned number)
{
    unsigned port = dev_http_port(settings, DEV_PROXY, number);
    g_ptr_array_add(arguments, g_strdup("proxy"));
    add(arguments, "--server", server_addresses(settings));
    add(arguments, "--listen", g_strdup_printf("127.0.0.1:%u", port));
}

char **dev_unit_arguments(const struct dev_settings *settings, enum dev_kind kind, unsigned number,
                          const char *program)
{
    GPtrArray *arguments = g_ptr_array_new();
    g_ptr_array_add(arguments, g_strdup(program));
    if (kind == DEV_SERVER) add_server(arguments, settings, number);
    else if (kind == DEV_AGENT) add_agent(arguments, settings, number);
    else add_proxy(arguments, settings, number);
    g_ptr_array_add(arguments, NULL);
    return (char **)g_ptr_array_free(arguments, FALSE);
}

/* ---------------------------------------------------------------- processes */

/* Returns in the new process with all signals blocked. Otherwise an early signal would run libuv's
 * inherited handler there, and reach our loop as if it were ours. */
static pid_t fork_blocked(void)
{
    sigset_t all, before;
    sigfillset(&all);
    sigprocmask(SIG_SETMASK, &all, &before);
    pid_t pid = fork();
    if (pid != 0) sigprocmask(SIG_SETMASK, &before, NULL);
    return pid;
}

/* Runs in the forked process, so it must not allocate memory. */
static void become(char *const *arguments, int input, int output, pid_t parent)
{
    sigset_t none;
    sigemptyset(&none);
    setpgid(0, 0);
    prctl(PR_SET_PDEATHSIG, SIGTERM);
    if (getppid() != parent) _exit(EXIT_FAILURE);
    signal(SIGHUP, SIG_DFL);
    signal(SIGINT, SIG_DFL);
    signal(SIGTERM, SIG_DFL);
    signal(SIGPIPE, SIG_DFL);
    sigprocmask(SIG_SETMASK, &none, NULL);
    if (dup2(input, STDIN_FILENO) < 0) _exit(EXIT_FAILURE);
    if (dup2(output, STDOUT_FILENO) < 0) _exit(EXIT_FAILURE);
    if (dup2(output, STDERR_FILENO) < 0) _exit(EXIT_FAILURE);
    execv(arguments[0], arguments);
    dprintf(STDERR_FILENO, "brood: cannot start %s: %s\n", arguments[0], strerror(errno));
    _exit(127);
}

pid_t dev_process_start(char *const *arguments, const char *log, GError **error)
{
    pid_t pid = -1, parent = getpid();
    autoclose int input = open("/dev/null", O_RDONLY | O_CLOEXEC);
    autoclose int output = open(log, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    if (input >= 0 && output >= 0) {
        pid = fork_blocked();
        if (pid == 0) become(arguments, input, output, parent);
    }
    if (pid < 0) {
        error_set(error, error_code_from_errno(errno), "cannot start %s with log file %s: %s",
                  arguments[1], log, g_strerror(errno));
    }
    return pid;
}

/* 0: the file holds no pid. */
static pid_t read_pid(const char *path)
{
    g_autofree char *text = NULL;
    guint64 pid;
    if (!g_file_get_contents(path, &text, NULL, NULL)) return 0;
    return g_ascii_string_to_unsigned(g_strchomp(text), 10, 2, G_MAXINT, &pid, NULL) ? (pid_t)pid
                                                                                     : 0;
}

pid_t dev_process_adopted(const char *pid_file)
{
    pid_t pid = read_pid(pid_file);
    if (pid == 0) return 0;
    siginfo_t info = {0};
    /* Fails unless it is our child; sets si_pid if it has ended. */
    if (waitid(P_PID, (id_t)pid, &info, WEXITED | WNOHANG | WNOWAIT) != 0) return 0;
    return info.si_pid == 0 ? pid : 0;
}

/* Runs in the forked guard process, so it must not allocate memory. */
static void guard(pid_t pid, pid_t parent)
{
    sigset_t wanted;
    sigemptyset(&wanted);
    sigaddset(&wanted, SIGTERM);
    signal(SIGHUP, SIG_DFL); /* the inherited handlers belong to the parent's loop */
    signal(SIGINT, SIG_DFL);
    signal(SIGCHLD, SIG_DFL);
    sigprocmask(SIG_SETMASK, &wanted, NULL);
    prctl(PR_SET_PDEATHSIG, SIGTERM);
    setpgid(0, 0);
    close_range(STDERR_FILENO + 1, ~0u, 0);
    struct pollfd ends[] = {{.fd = (int)syscall(SYS_pidfd_open, pid, 0), .events = POLLIN},
                            {.fd = signalfd(-1, &wanted, SFD_CLOEXEC), .events = POLLIN}};
    if (ends[0].fd < 0) _exit(EXIT_SUCCESS); /* it has ended already */
    while (getppid() == parent && ends[0].revents == 0 && ends[1].revents == 0)
        poll(ends, 2, -1);
    if (ends[0].revents == 0) syscall(SYS_pidfd_send_signal, ends[0].fd, SIGTERM, NULL, 0);
    _exit(EXIT_SUCCESS);
}

void dev_process_guard(pid_t pid)
{
    pid_t parent = getpid();
    if (fork_blocked() == 0) guard(pid, parent);
}

pid_t dev_process_leftover(const char *pid_file, const char *word)
{
    pid_t pid = read_pid(pid_file);
    if (pid == 0) return 0;
    return proc_has_argument(pid, word) ? pid : 0;
}

static void kill_child(pid_t pid, void *data)
{
    (void)data;
    kill(pid, SIGKILL);
}

bool dev_process_kill_rest(void)
{
    for (int tries = 0; tries < KILL_LIMIT_MS / KILL_PAUSE_MS; tries++) {
        pid_t ended = 0;
        do {
            ended = waitpid(-1, NULL, WNOHANG);
        } while (ended > 0);
        if (ended < 0 && errno == ECHILD) return true;
        proc_each_child(PROC_SELF, kill_child, NULL);
        g_usleep(KILL_PAUSE_MS * 1000);
    }
    return false;
}
