#include "agent/helpers/warden/kernel/cgroup.h"
#include "agent/helpers/warden/kernel/spawn.h"
#include "agent/helpers/warden/warden_log.h"
#include "lib/base/proc/kernel_files.h"
#include "lib/base/proc/kernel_text.h"
#include "lib/base/proc/own_cgroup.h"
#include "lib/model/file_name.h"
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>

#define CLEAR_POLL_MS 1000
#define ENTRY_SIZE                                                                                 \
    (FILE_NAME_SIZE + 96) /* fenced@name.epoch.incarnation, and the name of a file in it */

/* The leaf that the warden enters so that controllers can be enabled. */
#define OWN_LEAF "brood-keeper"

static struct {
    int directory; /* of the base; -1 when weak */
    char path[WARDEN_CGROUP_SIZE];
} base = {.directory = -1};

/* ---- where we are ---- */

bool cgroup_find_base(const char *controller, const char *id, char *path, size_t size)
{
    char own[PATH_MAX];
    path[0] = '\0';
    if (own_cgroup_find(controller, own) == 0) return false;
    /* An agent that has replaced its dead warden is in the leaf already. */
    char *last = strrchr(own, '/');
    if (last != NULL && strcmp(last, "/" OWN_LEAF) == 0) *last = '\0';
    if ((size_t)snprintf(path, size, "%s/brood.%s", own, id) >= size) path[0] = '\0';
    return path[0] != '\0';
}

const char *cgroup_locate(const char *id)
{
    cgroup_find_base(NULL, id, base.path, sizeof base.path);
    return base.path;
}

static bool has_event(int watch, const char *line)
{
    char text[256];
    ssize_t size = pread(watch, text, sizeof text - 1, 0);
    if (size <= 0) return false; /* ENODEV: it is gone */
    text[size] = '\0';
    return strstr(text, line) != NULL;
}

bool cgroup_is_populated(int watch)
{
    return has_event(watch, "populated 1");
}

bool cgroup_is_frozen(int watch)
{
    return has_event(watch, "frozen 1");
}

/* ---- the cgroups that end with the lease ---- */

/* They have no common parent, which would compete for the CPU as one child. */

/* The guardian has no process table, so the sticky bit marks the cgroup of a suspendable process.
 */
#define SUSPENDABLE_MODE (S_ISVTX | 0755)

struct search {
    bool suspended; /* skip the cgroups of suspendable processes */
    bool result;
};

static bool matches(const struct search *search, int at, const char *name)
{
    struct stat status;
    return strncmp(name, WARDEN_FENCED_PREFIX, strlen(WARDEN_FENCED_PREFIX)) == 0 &&
           !(search->suspended && fstatat(at, name, &status, 0) == 0 &&
             (status.st_mode & S_ISVTX) != 0);
}

static bool find_populated(int at, const char *name, void *data)
{
    char file[NAME_MAX + 32], text[256];
    struct search *search = data;
    snprintf(file, sizeof file, "%s/cgroup.events", name);
    search->result = matches(search, at, name) && kernel_file_read(at, file, text, sizeof text) &&
                     strstr(text, "populated 1") != NULL;
    return !search->result;
}

bool cgroup_has_fenced(int at, const char *path, bool suspended)
{
    struct search search = {.suspended = suspended};
    return kernel_tree_each_at(at, path, find_populated, &search) && search.result;
}

static bool kill_if_fenced(int at, const char *name, void *data)
{
    char file[NAME_MAX + 32];
    struct search *search = data;
    snprintf(file, sizeof file, "%s/cgroup.kill", name);
    search->result = true;
    if (!matches(search, at, name)) return true;
    if (kernel_file_write(at, file, "1")) return true;
    /* ENOENT, ENODEV: it has been removed, so it was empty. */
    search->result = errno == ENOENT || errno == ENODEV;
    return search->result;
}

bool cgroup_kill_fenced(int directory, bool suspended)
{
    struct search search = {.suspended = suspended, .result = true};
    return kernel_tree_each_at(directory, ".", kill_if_fenced, &search) && search.result;
}

/* ---- the base ---- */

/* Returns false if `interrupt` became readable before the cgroup was empty. */
static bool kill_and_wait(const char *path, int watch, int interrupt, cgroup_wait_hook *on_wait)
{
    char file[WARDEN_CGROUP_SIZE + 32];
    if (!cgroup_is_populated(watch)) return true;
    log_warning("killing processes that a previous warden left in %s", path);
    snprintf(file, sizeof file, "%s/cgroup.kill", path);
    if (!kernel_file_write(AT_FDCWD, file, "1"))
        log_warning("cannot kill the processes in %s: %s", path, log_why(errno));
    for (unsigned polls = 1; cgroup_is_populated(watch); polls++) {
        on_wait(cgroup_has_fenced(AT_FDCWD, path, false), polls);
        struct pollfd polled[2] = {{.fd = watch, .events = POLLPRI},
                                   {.fd = interrupt, .events = POLLIN}};
        poll(polled, 2, CLEAR_POLL_MS);
        if (polled[1].revents != 0) return false;
    }
    on_wait(false, 0);
    return true;
}

bool cgroup_clear(const char *path, int interrupt, cgroup_wait_hook *on_wait)
{
    char file[WARDEN_CGROUP_SIZE + 32];
    struct stat status;
    if (path[0] == '\0' || stat(path, &status) != 0) return true;
    snprintf(file, sizeof file, "%s/cgroup.events", path);
    int watch = open(file, O_RDONLY | O_CLOEXEC);
    if (watch < 0) return true;
    /* Repeat if a process has entered the cgroup meanwhile. */
    bool interrupted = false, removed = false, populated = true;
    while (!removed && populated) {
        interrupted = !kill_and_wait(path, watch, interrupt, on_wait);
        if (interrupted) break;
        removed = kernel_tree_remove(AT_FDCWD, path);
        int reason = errno;
        populated = cgroup_is_populated(watch);
        if (!removed && !populated) log_warning("cannot remove %s: %s", path, log_why(reason));
    }
    close(watch);
    return !interrupted;
}

/* Whether a process can be started in this cgroup. Sets errno on failure; ECHILD means that the
 * process was started but did not exit normally. */
static bool start_probe(int directory)
{
    bool shared = false;
    int status;
    pid_t pid = spawn_clone(directory, &shared);
    if (pid == 0) _exit(0);
    if (pid < 0 || waitpid(pid, &status, 0) != pid) return false;
    errno = ECHILD;
    return WIFEXITED(status) && WEXITSTATUS(status) == 0;
}

/* Whether a process can be started in a cgroup of the base and killed by way of it. */
static bool try_out(const char **what)
{
    const struct process probe = {.identity.name = "probe", .ends_with_lease = true};
    *what = "create a cgroup in";
    int directory = cgroup_make(&probe);
    if (directory < 0) return false;
    *what = "find cgroup.kill (which requires Linux 5.14 or later) in";
    bool good = faccessat(directory, "cgroup.kill", W_OK, 0) == 0;
    if (good) {
        *what = "start a process in";
        good = start_probe(directory);
        if (!good && errno == ECHILD) {
            log_info("processes will be moved into their cgroup after they are created, because "
                     "this kernel kills processes that are started with CLONE_INTO_CGROUP");
            spawn_enter_cgroup_late();
            good = start_probe(directory);
        }
    }
    int cause = errno;
    close(directory);
    cgroup_remove(&probe);
    errno = cause;
    return good;
}

/* systemd names a unit's cgroup after the unit, and marks it if it is delegated. */
static void warn_unless_delegated(void)
{
    char own[WARDEN_CGROUP_SIZE];
    *strrchr(strcpy(own, base.path), '/') = '\0';
    const char *unit = strrchr(own, '/'), *type = strrchr(own, '.');
    if (type == NULL || (strcmp(type, ".service") != 0 && strcmp(type, ".scope") != 0)) return;
    if (getxattr(own, "user.delegate", NULL, 0) > 0 ||
        getxattr(own, "trusted.delegate", NULL, 0) > 0) {
        return;
    }
    log_warning("the cgroup of %s is not delegated: systemd may undo the children's limits, and "
                "may stop all children when one runs out of memory. Run the agent in a unit with "
                "Delegate=yes and OOMPolicy=continue",
                unit + 1);
}

void cgroup_open(void)
{
    const char *what = "find";
    errno = ENOENT;
    if (base.path[0] == '\0') goto weak;
    warn_unless_delegated();
    what = "create";
    if (mkdir(base.path, 0755) != 0 && errno != EEXIST) goto weak;
    what = "open";
    base.directory = open(base.path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (base.directory < 0) goto weak;
    if (try_out(&what)) return;
weak:
    log_warning("containment is weak (processes are tracked by session instead of by cgroup): "
                "cannot %s %s: %s",
                what, base.path[0] == '\0' ? "cgroup v2" : base.path, log_why(errno));
    cgroup_close();
}

void cgroup_close(void)
{
    if (base.directory >= 0) {
        close(base.directory);
        base.directory = -1;
        if (rmdir(base.path) != 0) log_warning("cannot remove %s: %s", base.path, log_why(errno));
    }
    base.path[0] = '\0';
}

bool cgroup_is_weak(void)
{
    return base.directory < 0;
}

const char *cgroup_path(void)
{
    return base.path;
}

/* ---- controllers */

/* Only if no other process shares our cgroup, except the init process of a container, which is
 * moved too. Container runtimes then start further processes in the cgroup of that one. */
static bool enter_leaf(int own)
{
    struct lines lines;
    char line[32];
    bool alone = true, has_init = false;
    if (!lines_open(&lines, own, "cgroup.procs")) return false;
    while (alone && lines_next(&lines, line, sizeof line)) {
        pid_t pid = atoi(line);
        if (pid == 1) has_init = true;
        else alone = pid == getpid();
    }
    lines_close(&lines);
    if (!alone) {
        errno = EBUSY;
        return false;
    }
    if (mkdirat(own, OWN_LEAF, 0755) != 0 && errno != EEXIST) return false;
    if (has_init) {
        if (!kernel_file_write(own, OWN_LEAF "/cgroup.procs", "1")) return false;
    }
    return kernel_file_write(own, OWN_LEAF "/cgroup.procs", "0");
}

/* Writes `word` to the file `control` of our cgroup, which we first leave if the kernel requires
 * that. Returns false with errno set. */
static bool write_own_control(int own, const char *control, const char *word)
{
    if (kernel_file_write(own, control, word)) return true;
    if (errno != EBUSY) return false;
    if (!enter_leaf(own)) return false;
    return kernel_file_write(own, control, word);
}

bool cgroup_enable(const char *controller)
{
    static const char control[] = "cgroup.subtree_control";
    char word[32], offered[256];
    if (base.directory < 0) return false;
    int own = openat(base.directory, "..", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (own < 0) return false;
    snprintf(word, sizeof word, "+%s", controller);
    bool enabled = kernel_file_read(own, "cgroup.controllers", offered, sizeof offered) &&
                   line_lists(offered, controller);
    if (enabled) {
        enabled = write_own_control(own, control, word);
        if (!enabled)
            log_info("cannot enable the %s cgroup controller: %s", controller, log_why(errno));
    }
    close(own);
    if (!enabled) return false;
    return kernel_file_write(base.directory, control, word);
}

int cgroup_open_base(void)
{
    return openat(base.directory, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

int cgroup_open_kill(void)
{
    return openat(base.directory, "cgroup.kill", O_WRONLY | O_CLOEXEC);
}

/* ---- the cgroup of one start ---- */

static void entry_of(char entry[static ENTRY_SIZE], const struct process *process, const char *file)
{
    snprintf(entry, ENTRY_SIZE, "%s%s.%llu.%u%s%s",
             process->ends_with_lease ? WARDEN_FENCED_PREFIX : "",
             file_name_of(process->identity.name).text, (unsigned long long)process->identity.epoch,
             process->identity.incarnation & ~WARDEN_CLEANUP,
             warden_is_cleanup(&process->identity) ? ".cleanup" : "", file);
}

enum cgroup_place cgroup_place_of(const struct process *process, pid_t pid)
{
    char path[PATH_MAX], own[PATH_MAX], entry[ENTRY_SIZE];
    if (!own_cgroup_read(pid, NULL, path)) return CGROUP_UNKNOWN;
    const char *name = strrchr(base.path, '/'), *at = strstr(path, name);
    if (at == NULL || at[strlen(name)] != '/')
        return own_cgroup_read(0, NULL, own) && strcmp(path, own) == 0 ? CGROUP_OF_WARDEN
                                                                       : CGROUP_OUTSIDE;
    at += strlen(name) + 1;
    entry_of(entry, process, "");
    size_t size = strcspn(at, "/ "); /* a zombie's may end with " (deleted)" */
    return size == strlen(entry) && memcmp(at, entry, size) == 0 ? CGROUP_OWN
                                                                 : CGROUP_OF_OTHER_CHILD;
}

int cgroup_make(const struct process *process)
{
    char entry[ENTRY_SIZE];
    entry_of(entry, process, "");
    if (!kernel_tree_make_fresh(base.directory, entry)) return -1;
    if (process->suspendable) {
        if (fchmodat(base.directory, entry, SUSPENDABLE_MODE, 0) != 0)
            log_warning("%s: cannot mark its cgroup: %s", process->identity.name, log_why(errno));
    }
    int directory = openat(base.directory, entry, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (directory < 0) {
        int cause = errno;
        unlinkat(base.directory, entry, AT_REMOVEDIR);
        errno = cause;
    }
    return directory;
}

int cgroup_open_directory(const struct process *process)
{
    char entry[ENTRY_SIZE];
    entry_of(entry, process, "");
    return openat(base.directory, entry, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

void cgroup_kill(const struct process *process)
{
    warden_assert(!cgroup_is_weak());
    char entry[ENTRY_SIZE];
    entry_of(entry, process, "/cgroup.kill");
    if (!kernel_file_write(base.directory, entry, "1") && errno != ENOENT)
        log_warning("%s: cannot kill its cgroup: %s", process->identity.name, log_why(errno));
}

bool cgroup_set_frozen(const struct process *process, bool frozen)
{
    char entry[ENTRY_SIZE];
    entry_of(entry, process, "/cgroup.freeze");
    return kernel_file_write(base.directory, entry, frozen ? "1" : "0");
}

bool cgroup_remove(const struct process *process)
{
    char entry[ENTRY_SIZE];
    entry_of(entry, process, "");
    return unlinkat(base.directory, entry, AT_REMOVEDIR) == 0 || errno == ENOENT;
}

int cgroup_watch(const struct process *process)
{
    char entry[ENTRY_SIZE];
    entry_of(entry, process, "/cgroup.events");
    return openat(base.directory, entry, O_RDONLY | O_CLOEXEC);
}

bool cgroup_read(const struct process *process, const char *file, char *text, size_t size)
{
    char entry[ENTRY_SIZE];
    entry_of(entry, process, file);
    return kernel_file_read(base.directory, entry, text, size);
}

bool cgroup_remove_tree(const struct process *process)
{
    char entry[ENTRY_SIZE];
    entry_of(entry, process, "");
    return kernel_tree_remove(base.directory, entry);
}
