/* dev: runs a cluster of real processes on this machine. A single event loop handles process exits
 * (SIGCHLD), restart timers, stop signals (SIGINT, SIGTERM, SIGHUP) and the shutdown timeout. */
#include "cli/command.h"
#include "cli/dev_unit.h"
#include "lib/base/each.h"
#include "lib/base/exit_text.h"
#include "lib/base/files/folder.h"
#include "lib/base/log/log.h"
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>
#include <uv.h>

#define RESTART_MS 1000
#define SHORT_LIFE_MS 3000
#define SHORT_LIVES_MAX 5 /* give up after this many quick exits of a unit in a row */
#define SERVERS_LIMIT_MS 4000
#define LEFTOVER_PAUSE_MS 50
#define LEASE_DEFAULT_MS 3000
#define HTTP_PORT_DEFAULT 4700

enum phase { PHASE_UP, PHASE_AGENTS_LEAVE, PHASE_SERVERS_STOP, PHASE_DOWN };

struct unit {
    struct dev *dev;
    enum dev_kind kind;
    unsigned number;
    char *name, *log, *pid_file; /* of an agent: the worker's */
    char **arguments;
    pid_t pid; /* 0: not running */
    uint64_t started_ms;
    unsigned short_lives;
    uv_timer_t timer;
};

struct dev {
    struct dev_settings settings;
    uv_loop_t loop;
    uv_signal_t signals[4];
    uv_timer_t limit;
    GPtrArray *units;
    enum phase phase;
    bool forced;
    int exit_code;
};

/* ---------------------------------------------------------------- ending */

static unsigned dev_count_running(struct dev *dev, enum dev_kind kind)
{
    unsigned count = 0;
    EACH_POINTER (const struct unit, unit, dev->units) {
        count += unit->kind == kind && unit->pid != 0;
    }
    return count;
}

static void dev_signal_all(struct dev *dev, enum dev_kind kind, int number)
{
    EACH_POINTER (struct unit, unit, dev->units) {
        if (unit->kind == kind && unit->pid != 0) kill(unit->pid, number);
    }
}

static void dev_move_on(struct dev *dev);

static void on_limit(uv_timer_t *timer)
{
    struct dev *dev = timer->data;
    dev->forced = true;
    dev_move_on(dev);
}

/* Stops the agents first, so that the servers can record their departure, and then the servers. */
static void dev_move_on(struct dev *dev)
{
    if (dev->phase == PHASE_AGENTS_LEAVE &&
        (dev->forced || dev_count_running(dev, DEV_AGENT) == 0)) {
        dev->phase = PHASE_SERVERS_STOP;
        uint64_t limit_ms = dev->forced ? 1000 : SERVERS_LIMIT_MS;
        dev->forced = false;
        dev_signal_all(dev, DEV_SERVER, SIGTERM);
        uv_timer_start(&dev->limit, on_limit, limit_ms, 0);
    }
    unsigned remaining = dev_count_running(dev, DEV_SERVER) + dev_count_running(dev, DEV_PROXY);
    if (dev->phase == PHASE_SERVERS_STOP && (dev->forced || remaining == 0)) {
        dev->phase = PHASE_DOWN;
        uv_stop(&dev->loop);
    }
}

static void dev_end(struct dev *dev, int exit_code)
{
    if (dev->phase != PHASE_UP) {
        dev->forced = true; /* a second signal, which may cut the final saves short */
        if (dev->phase == PHASE_AGENTS_LEAVE) dev->exit_code = EXIT_FAILED;
        dev_move_on(dev);
        return;
    }
    g_message("stopping (press Ctrl-C again to kill the remaining processes)");
    dev->exit_code = exit_code;
    dev->phase = PHASE_AGENTS_LEAVE;
    EACH_POINTER (struct unit, unit, dev->units) {
        uv_timer_stop(&unit->timer);
    }
    dev_signal_all(dev, DEV_PROXY, SIGTERM);
    dev_signal_all(dev, DEV_AGENT, SIGTERM); /* each child has its own stop timeout */
    dev_move_on(dev);
}

static void on_end_signal(uv_signal_t *signal, int number)
{
    (void)number;
    dev_end(signal->data, EXIT_DONE);
}

/* ---------------------------------------------------------------- units */

static void unit_start(struct unit *unit)
{
    g_autoptr(GError) error = NULL;
    pid_t pid = dev_process_start(unit->arguments, unit->log, &error);
    if (pid < 0) {
        command_fail(EXIT_FAILED, "%s", error->message);
        dev_end(unit->dev, EXIT_FAILED);
        return;
    }
    unit->pid = pid;
    unit->started_ms = uv_now(&unit->dev->loop);
}

static void on_restart(uv_timer_t *timer)
{
    struct unit *unit = timer->data;
    unit_start(unit);
    if (unit->pid != 0) g_message("%s restarted, pid %d", unit->name, (int)unit->pid);
}

static char *end_text(int status)
{
    int signal = WIFSIGNALED(status) ? WTERMSIG(status) : 0;
    return g_strdup(exit_text(WEXITSTATUS(status), signal, NULL).text);
}

/* Prints the last lines of the unit's log. */
static void print_log_end(const struct unit *unit)
{
    g_autofree char *text = NULL;
    gsize size = 0;
    if (!g_file_get_contents(unit->log, &text, &size, NULL)) return;
    size_t start = size;
    for (unsigned lines = 0; start > 0; start--) {
        if (text[start - 1] == '\n') lines++;
        if (lines > 10) break;
    }
    fprintf(stderr,
            "last lines of %s:\n"
            "%s",
            unit->log, text + start);
}

static void unit_ended(struct unit *unit, int status)
{
    struct dev *dev = unit->dev;
    g_autofree char *how = end_text(status);
    unit->pid = 0;
    /* SIGTERM itself ends only a process that has not become the warden yet. */
    bool has_failed = status != 0 && WTERMSIG(status) != SIGTERM;
    if (dev->phase == PHASE_AGENTS_LEAVE && unit->kind == DEV_AGENT && has_failed) {
        dev->exit_code = command_fail(EXIT_FAILED, "%s did not shut down cleanly", unit->name);
        print_log_end(unit);
    }
    if (dev->phase != PHASE_UP) return;
    if (unit->kind == DEV_AGENT) {
        /* A worker that outlives its warden becomes the new warden. */
        pid_t adopted = dev_process_adopted(unit->pid_file);
        if (adopted != 0) {
            unit->pid = adopted;
            unit->started_ms = uv_now(&dev->loop);
            dev_process_guard(adopted);
            g_warning("%s %s; its worker process (pid %d) has taken over as the warden", unit->name,
                      how, (int)adopted);
            return;
        }
    }
    bool short_life = !WIFSIGNALED(status) && uv_now(&dev->loop) - unit->started_ms < SHORT_LIFE_MS;
    unit->short_lives = short_life ? unit->short_lives + 1 : 0;
    if (unit->short_lives >= SHORT_LIVES_MAX) {
        command_fail(EXIT_FAILED, "%s %s %u times in a row", unit->name, how, unit->short_lives);
        print_log_end(unit);
        dev_end(dev, EXIT_FAILED);
    } else if (dev->settings.restarts) {
        g_warning("%s %s; restarting in 1s", unit->name, how);
        uv_timer_start(&unit->timer, on_restart, RESTART_MS, 0);
    } else {
        g_warning("%s %s; not restarted (--no-restart)", unit->name, how);
    }
}

static struct unit *dev_find_unit(struct dev *dev, pid_t pid)
{
    EACH_POINTER (struct unit, unit, dev->units) {
        if (unit->pid == pid) return unit;
    }
    return NULL;
}

/* Reaps all before handling any: if a warden and its worker were killed together, the worker must
 * not be adopted as alive. */
static void on_child_signal(uv_signal_t *signal, int number)
{
    (void)number;
    struct dev *dev = signal->data;
    struct end {
        pid_t pid;
        int status;
    } end;
    g_autoptr(GArray) ends = g_array_new(FALSE, FALSE, sizeof end);
    while ((end.pid = waitpid(-1, &end.status, WNOHANG)) > 0)
        g_array_append_val(ends, end);
    for (guint i = 0; i < ends->len; i++) {
        end = g_array_index(ends, struct end, i);
        struct unit *unit = dev_find_unit(dev, end.pid);
        if (unit != NULL) unit_ended(unit, end.status); /* the others are adopted orphans */
    }
    dev_move_on(dev);
}

static void unit_free(void *data)
{
    struct unit *unit = data;
    g_free(unit->name);
    g_free(unit->log);
    g_free(unit->pid_file);
    g_strfreev(unit->arguments);
    g_free(unit);
}

static void dev_add_unit(struct dev *dev, enum dev_kind kind, unsigned number, const char *program)
{
    struct unit *unit = g_new0(struct unit, 1);
    unit->dev = dev;
    unit->kind = kind;
    unit->number = number;
    unit->name = dev_unit_name(kind, number);
    unit->log = g_strdup_printf("%s/%s.log", dev->settings.directory, unit->name);
    unit->pid_file = g_strdup_printf("%s/%s.pid", dev->settings.directory, unit->name);
    unit->arguments = dev_unit_arguments(&dev->settings, kind, number, program);
    uv_timer_init(&dev->loop, &unit->timer);
    unit->timer.data = unit;
    g_ptr_array_add(dev->units, unit);
}

/* ---------------------------------------------------------------- the whole */

static bool dev_lock(const char *directory, int *lock)
{
    g_autofree char *path = g_strconcat(directory, "/dev.lock", NULL);
    *lock = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (*lock < 0)
        return command_reject(EXIT_FAILED, "cannot open %s: %s", path, g_strerror(errno));
    if (flock(*lock, LOCK_EX | LOCK_NB) == 0) return true;
    command_fail(EXIT_CONFLICT, "another 'brood dev' is already running in %s", directory);
    close(*lock);
    return false;
}

/* Processes left by an earlier run that was killed still hold the ports and the data. They have
 * received the parent-death signal, or get SIGTERM now. */
static void dev_await_leftovers(struct dev *dev)
{
    EACH_POINTER (const struct unit, unit, dev->units) {
        g_autofree char *data = g_strdup_printf("%s/%s", dev->settings.directory, unit->name);
        g_autofree char *file =
            unit->kind == DEV_SERVER
                ? g_strdup(unit->pid_file)
                : g_strdup_printf("%s/warden-n%u.pid", dev->settings.directory, unit->number);
        pid_t pid = dev_process_leftover(file, data);
        if (pid == 0) continue;
        g_message("%s: waiting for pid %d from an earlier run to exit", unit->name, (int)pid);
        kill(pid, SIGTERM);
        while (dev->phase == PHASE_UP && dev_process_leftover(file, data) == pid) {
            g_usleep(LEFTOVER_PAUSE_MS * 1000);
            uv_run(&dev->loop, UV_RUN_NOWAIT); /* ctrl-C */
        }
    }
}

static void dev_start(struct dev *dev, const char *program)
{
    const struct dev_settings *settings = &dev->settings;
    for (unsigned i = 1; i <= settings->servers; i++)
        dev_add_unit(dev, DEV_SERVER, i, program);
    for (unsigned i = 1; i <= settings->agents; i++)
        dev_add_unit(dev, DEV_AGENT, i, program);
    dev_await_leftovers(dev);
    if (settings->has_proxy) dev_add_unit(dev, DEV_PROXY, 1, program);
    for (guint i = 0; i < dev->units->len && dev->phase == PHASE_UP; i++) {
        struct unit *unit = g_ptr_array_index(dev->units, i);
        unit_start(unit);
        if (unit->pid == 0) break;
        printf("%-10s pid %-8d http://127.0.0.1:%-6u log %s\n", unit->name, (int)unit->pid,
               dev_http_port(settings, unit->kind, unit->number), unit->log);
    }
    if (dev->phase == PHASE_UP && settings->has_proxy)
        printf("keys       http://KEY--SERVICE.localhost:%u/\n",
               dev_http_port(settings, DEV_PROXY, 1));
    if (dev->phase == PHASE_UP)
        printf("dashboard  http://127.0.0.1:%u/   (press Ctrl-C to stop the cluster)\n",
               settings->http_port);
    if (dev->phase == PHASE_UP && geteuid() == 0)
        puts("Any user of this machine can run programs as root through this cluster. "
             "For a secured one, use 'brood init'.");
    g_auto(cli_context) context = {0};
    if (context_load(command_setting(NULL, "BROOD_CONTEXT"), &context, NULL) &&
        context.name != NULL)
        printf("Commands go to the context '%s'; for this cluster, add --server 127.0.0.1:%u\n",
               context.name, settings->http_port);
    fflush(stdout);
}

static void dev_watch_signals(struct dev *dev)
{
    static const int numbers[] = {SIGCHLD, SIGINT, SIGTERM, SIGHUP};
    for (size_t i = 0; i < G_N_ELEMENTS(numbers); i++) {
        uv_signal_init(&dev->loop, &dev->signals[i]);
        dev->signals[i].data = dev;
        uv_signal_start(&dev->signals[i], i == 0 ? on_child_signal : on_end_signal, numbers[i]);
    }
    uv_timer_init(&dev->loop, &dev->limit);
    dev->limit.data = dev;
}

static void close_handle(uv_handle_t *handle, void *data)
{
    (void)data;
    if (!uv_is_closing(handle)) uv_close(handle, NULL);
}

static int dev_run(const struct dev_settings *settings, const char *program)
{
    struct dev dev = {.settings = *settings, .phase = PHASE_UP, .exit_code = EXIT_DONE};
    int lock = -1, code = uv_loop_init(&dev.loop);
    if (code != 0)
        return command_fail(EXIT_FAILED, "cannot start the event loop: %s", uv_strerror(code));
    if (!dev_lock(settings->directory, &lock)) {
        uv_loop_close(&dev.loop);
        return EXIT_CONFLICT;
    }
    log_start("dev");
    prctl(PR_SET_CHILD_SUBREAPER, 1);
    dev.units = g_ptr_array_new_with_free_func(unit_free);
    dev_watch_signals(&dev);
    dev_start(&dev, program);
    if (dev.phase != PHASE_DOWN) uv_run(&dev.loop, UV_RUN_DEFAULT);
    if (!dev_process_kill_rest())
        dev.exit_code = command_fail(EXIT_FAILED, "some processes could not be killed");
    uv_walk(&dev.loop, close_handle, NULL);
    uv_run(&dev.loop, UV_RUN_DEFAULT);
    uv_loop_close(&dev.loop);
    g_ptr_array_unref(dev.units);
    close(lock);
    g_message("stopped");
    return dev.exit_code;
}

/* ---------------------------------------------------------------- the command line */

static struct {
    int servers, agents, http_port;
    char *data_dir, *election_ms;
    int64_t lease_ms;
    bool no_restart, no_proxy;
} options = {
    .servers = 1, .agents = 1, .http_port = HTTP_PORT_DEFAULT, .lease_ms = LEASE_DEFAULT_MS};

static const struct cli_option dev_options[] = {
    {"servers", 0, OPTION_NUMBER(&options.servers, "N"), "Number of servers (default: 1)"},
    {"agents", 0, OPTION_NUMBER(&options.agents, "N"),
     "Number of agents, named n1, n2, ... (default: 1)"},
    {"data-dir", 0, OPTION_PATH(&options.data_dir, "DIR"),
     "Keep data here between runs (default: a temporary directory, removed on exit)"},
    {"http-port", 0, OPTION_NUMBER(&options.http_port, "PORT"),
     "HTTP port of the first server; the others use PORT+10, PORT+20, ... (default: 4700)"},
    {"lease-ms", 0, OPTION_NUMBER(&options.lease_ms, "MS"), "Node lease duration (default: 3000)"},
    {"election-ms", 0, OPTION_TEXT(&options.election_ms, "MS"),
     "Election timeout of the servers; raise it on a slow machine"},
    {"no-restart", 0, OPTION_FLAG(&options.no_restart),
     "Do not restart servers and agents that exit (useful for testing failures)"},
    {"no-proxy", 0, OPTION_FLAG(&options.no_proxy),
     "Do not start 'brood proxy', which otherwise listens on PORT+3"},
    {0},
};

static bool check_options(void)
{
    if (options.servers < 1 || options.servers > 9)
        return command_reject(EXIT_USAGE,
                              "--servers must be between 1 and 9 (an odd number is recommended)");
    if (options.agents < 0 || options.agents > DEV_UNITS_MAX)
        return command_reject(EXIT_USAGE, "--agents must be between 0 and %d", DEV_UNITS_MAX);
    int blocks = MAX(options.servers, options.agents);
    if (options.http_port < 1 || options.http_port + DEV_BLOCK * blocks > 65535)
        return command_reject(
            EXIT_USAGE,
            "invalid --http-port %d: all ports of the cluster must be between 1 and 65535",
            options.http_port);
    return true;
}

/* Credentials in the environment belong to another cluster, so the proxy must not inherit them. */
static void forget_credentials(void)
{
    static const char *const names[] = {"BROOD_CACERT", "BROOD_CERT", "BROOD_CERT_KEY",
                                        "BROOD_TOKEN", "BROOD_TOKEN_FILE"};
    for (size_t i = 0; i < G_N_ELEMENTS(names); i++)
        g_unsetenv(names[i]);
}

static int run_dev(const struct invocation *call)
{
    (void)call;
    if (!check_options()) return EXIT_USAGE;
    forget_credentials();
    g_autoptr(GError) error = NULL;
    g_autofree char *program = g_file_read_link("/proc/self/exe", &error);
    if (program == NULL)
        return command_fail(EXIT_FAILED, "cannot find the path of this program: %s",
                            error->message);
    bool temporary = options.data_dir == NULL;
    g_autofree char *directory = NULL;
    if (temporary) directory = g_dir_make_tmp("brood-dev-XXXXXX", &error);
    else directory = g_canonicalize_filename(options.data_dir, NULL);
    if (directory == NULL) return command_fail(EXIT_FAILED, "%s", error->message);
    umask(022); /* children of other users must reach their files below this directory */
    int result;
    if (temporary) result = chmod(directory, 0711);
    else result = g_mkdir_with_parents(directory, 0755);
    if (result != 0)
        return command_fail(EXIT_FAILED, "cannot create directory %s: %s", directory,
                            g_strerror(errno));
    struct dev_settings settings = {.servers = (unsigned)options.servers,
                                    .agents = (unsigned)options.agents,
                                    .http_port = (unsigned)options.http_port,
                                    .lease_ms = options.lease_ms,
                                    .election_ms = options.election_ms,
                                    .directory = directory,
                                    .restarts = !options.no_restart,
                                    .has_proxy = !options.no_proxy};
    int exit_code = dev_run(&settings, program);
    if (temporary) {
        if (!folder_remove(directory, &error))
            return command_fail(exit_code != EXIT_DONE ? exit_code : EXIT_FAILED, "%s",
                                error->message);
    }
    return exit_code;
}

const struct command dev_command = {
    .name = "dev",
    .summary = "Run a development cluster on this machine",
    .usage = "[OPTION...]",
    .description = "Runs a development cluster on this machine until you press Ctrl-C.",
    .options = {dev_options},
    .api = API_NONE,
    .run = run_dev,
};
