/* spawns — the bound of a start: clone3 into a new cgroup, exec, and nothing else.
 *
 *     spawns many CGROUP COUNT PARENTS PROGRAM [ARGUMENT…]
 *     spawns again CGROUP COUNT PROGRAM [ARGUMENT…]
 *
 * `many` starts COUNT processes from PARENTS parents, prints the seconds until the last exec, and
 * leaves them running. `again` runs the program COUNT times, each as soon as the one before has
 * died. The caller makes the directory CGROUP, and empties it afterwards (spawns.py). */
#include <err.h>
#include <fcntl.h>
#include <linux/sched.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

static pid_t spawn(int number, char **command)
{
    char name[16];
    snprintf(name, sizeof name, "%d", number);
    int cgroup = mkdir(name, 0755) == 0 ? open(name, O_PATH | O_CLOEXEC) : -1;
    if (cgroup < 0) err(1, "make cgroup %s", name);
    struct clone_args arguments = {
        .flags = CLONE_INTO_CGROUP, .exit_signal = SIGCHLD, .cgroup = (uint64_t)cgroup};
    long pid = syscall(SYS_clone3, &arguments, sizeof arguments);
    if (pid < 0) err(1, "clone3");
    if (pid == 0) {
        execv(command[0], command);
        err(1, "execute %s", command[0]);
    }
    close(cgroup);
    return (pid_t)pid;
}

static double now_s(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

/* The parents are processes: threads would wait for each other's copy of the page tables. */
static void start_many(int count, int parents, char **command)
{
    int pending[2]; /* at its end once every process has executed or exited */
    if (pipe2(pending, O_CLOEXEC) != 0) err(1, "pipe");
    double began_s = now_s();
    for (int parent = 0; parent < parents; parent++) {
        pid_t pid = fork();
        if (pid < 0) err(1, "fork");
        if (pid > 0) continue;
        close(STDOUT_FILENO);
        for (int number = parent; number < count; number += parents)
            spawn(number, command);
        _exit(0);
    }
    close(pending[1]);
    if (read(pending[0], &(char){0}, 1) != 0) err(1, "wait for the execs");
    printf("%f\n", now_s() - began_s);
    for (int status; wait(&status) > 0;)
        if (status != 0) exit(1);
}

int main(int argc, char **argv)
{
    if (argc > 2 && chdir(argv[2]) != 0) err(1, "enter %s", argv[2]);
    if (argc > 5 && strcmp(argv[1], "many") == 0)
        start_many(atoi(argv[3]), atoi(argv[4]), argv + 5);
    else if (argc > 4 && strcmp(argv[1], "again") == 0)
        for (int number = 0; number < atoi(argv[3]); number++)
            waitpid(spawn(number, argv + 4), NULL, 0);
    else errx(2, "usage: spawns many CGROUP COUNT PARENTS PROGRAM… | again CGROUP COUNT PROGRAM…");
    return 0;
}
