#include "agent/launch/command_spawn.h"
#include "agent/helpers/warden/kernel/process_tag.h"
#include "agent/helpers/warden/kernel/spawn.h"
#include "lib/base/proc/kernel_files.h"
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#define EXIT_NOT_RUN 127 /* as a shell reports it */

/* The pid_t of killed commands. Waiting for one could block forever. */
static GArray *unreaped;

/* The cgroup does not exist yet if the command has only just been forked. */
void command_kill_cgroup(const char *cgroup)
{
    if (cgroup == NULL) return;
    g_autofree char *path = g_build_filename(cgroup, "cgroup.kill", NULL);
    if (!kernel_file_write(AT_FDCWD, path, "1") && errno != ENODEV && errno != ENOENT)
        g_warning("cannot write %s: %s", path, g_strerror(errno));
}

static void reap(void)
{
    for (guint i = unreaped != NULL ? unreaped->len : 0; i > 0; i--)
        if (waitpid(g_array_index(unreaped, pid_t, i - 1), NULL, WNOHANG) != 0)
            g_array_remove_index_fast(unreaped, i - 1);
}

void command_reap_later(pid_t pid)
{
    if (unreaped == NULL) unreaped = g_array_new(FALSE, FALSE, sizeof(pid_t));
    g_array_append_val(unreaped, pid);
    reap();
}

/* ---------------------------------------------------------------- between fork and exec */

/* The agent has threads, so only async-signal-safe calls are allowed here. */

static void print_error(const char *text)
{
    ssize_t ignored = write(STDERR_FILENO, text, strlen(text));
    (void)ignored; /* there is nowhere to report it */
}

[[noreturn]] static void exit_with_error(const char *what)
{
    const char *why = strerrordesc_np(errno);
    print_error(what);
    print_error(": ");
    print_error(why != NULL ? why : "unknown error");
    _exit(EXIT_NOT_RUN);
}

static void set_descriptors(const int *descriptors, int count)
{
    /* Copy them first, because one of them may have a number that another is to get. */
    int copies[COMMAND_DESCRIPTORS_MAX];
    for (int i = 0; i < count; i++) {
        int source = descriptors[i];
        if (source < 0) source = open("/dev/null", O_RDONLY);
        copies[i] = fcntl(source, F_DUPFD, count);
    }
    for (int i = 0; i < count; i++)
        if (dup2(copies[i], i) < 0) _exit(EXIT_NOT_RUN);
    syscall(SYS_close_range, count, ~0U, 0);
}

static void enter_cgroup(const char *cgroup)
{
    if (mkdir(cgroup, 0755) != 0 && errno != EEXIST) exit_with_error("cannot create the cgroup");
    int directory = open(cgroup, O_RDONLY | O_DIRECTORY);
    int processes = openat(directory, "cgroup.procs", O_WRONLY);
    if (processes < 0) exit_with_error("cannot open the cgroup");
    if (write(processes, "0", 1) != 1) exit_with_error("cannot join the cgroup");
    close(processes);
    close(directory);
}

[[noreturn]] static void become_command(const struct launch_request *request, pid_t parent)
{
    static const char *const steps[] = {[WARDEN_STEP_USER] = "cannot switch to the child's user",
                                        [WARDEN_STEP_DIRECTORY] =
                                            "cannot enter the working directory",
                                        [WARDEN_STEP_LIMITS] = "cannot set the resource limits",
                                        [WARDEN_STEP_CLONE] = "cannot start the process"};
    const struct warden_start *start = &request->message;
    const char *directory = request->directory != NULL ? request->directory : "/";
    enum warden_step step;
    /* Otherwise that user could not open /dev/stderr. */
    if (start->set_user) {
        if (fchown(STDERR_FILENO, start->uid, start->gid) != 0 && errno != EPERM)
            exit_with_error("cannot change the owner of the output pipe");
    }
    for (int number = 1; number < NSIG; number++)
        signal(number, SIG_DFL); /* ignored signals would stay ignored after exec */
    if (!spawn_become(start, directory, parent, &step)) exit_with_error(steps[step]);
    spawn_exec(request->arguments, request->variables);
    exit_with_error("cannot execute the command");
}

/* Signals stay blocked in the new process: a handler that ran there would wake the agent's loop. */
pid_t command_spawn(const struct launch_request *request, const char *cgroup,
                    const int *descriptors, int count)
{
    g_assert(count <= COMMAND_DESCRIPTORS_MAX);
    reap();
    sigset_t all, before;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    pid_t agent = getpid(), pid = fork();
    if (pid == 0) {
        setsid();
        process_tag_set(request->tag);
        set_descriptors(descriptors, count);
        if (cgroup != NULL) enter_cgroup(cgroup);
        become_command(request, agent);
    }
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return pid;
}
