#include "agent/helpers/warden/kernel/freezer.h"
#include "agent/helpers/warden/kernel/cgroup.h"
#include "agent/helpers/warden/kernel/escaped.h"
#include "agent/helpers/warden/loop.h"
#include "agent/helpers/warden/warden_log.h"
#include "lib/base/proc/proc.h"
#include <errno.h>
#include <signal.h>
#include <string.h>
#include <sys/timerfd.h>
#include <unistd.h>

/* No event tells that another process's child has stopped, and cgroup.events has at most one event
 * in 10 ms. So a timer adds looks at growing intervals. */
#define FIRST_WAIT_US 100
#define LAST_WAIT_US 100000
#define VISITS_MAX 16384u /* further processes in the cgroup are not searched for descendants */

/* ---- one process ---- */

/* Unlike "stat", "status" does not block while the process is in exec. */
static void note_if_running(pid_t thread, void *data)
{
    static const char label[] = "\nState:\t";
    bool *is_running = data;
    char text[256];
    if (*is_running) return;
    if (!proc_read(thread, "status", text, sizeof text)) {
        *is_running = kill(thread, 0) == 0 || errno != ESRCH;
        return;
    }
    const char *at = strstr(text, label);
    *is_running = at == NULL || strchr("TtZX", at[strlen(label)]) == NULL;
}

/* True also if it has exited. */
static bool is_stopped(pid_t pid)
{
    bool is_running = false;
    if (!proc_each_thread(pid, note_if_running, &is_running)) note_if_running(pid, &is_running);
    return !is_running;
}

/* ---- the search for processes outside the cgroup ---- */

static pid_t visits[VISITS_MAX];
static size_t visit_count;

static void add_visit(pid_t pid, void *data)
{
    (void)data;
    if (visit_count < VISITS_MAX) visits[visit_count++] = pid;
}

static bool is_known(const struct freezer *freezer, pid_t pid)
{
    for (unsigned i = 0; i < freezer->count; i++)
        if (freezer->outsiders[i].pid == pid) return true;
    return false;
}

static bool are_outsiders_stopped(const struct freezer *freezer)
{
    for (unsigned i = 0; i < freezer->count; i++)
        if (!is_stopped(freezer->outsiders[i].pid)) return false;
    return true;
}

static bool stop_outsider(struct freezer *freezer, const struct process *process, pid_t pid)
{
    if (freezer->count == FREEZER_SIGNALLED_MAX) {
        log_warning("%s: cannot freeze more than %d processes without a cgroup",
                    process->identity.name, FREEZER_SIGNALLED_MAX);
        return false;
    }
    bool was_stopped = is_stopped(pid);
    if (!was_stopped && kill(pid, SIGSTOP) != 0 && errno != ESRCH) {
        log_warning("%s: cannot stop process %d: %s", process->identity.name, pid, log_why(errno));
        return false;
    }
    freezer->outsiders[freezer->count++] = (struct outsider){pid, was_stopped};
    return true;
}

/* Call it only when all known processes are held, so that their lists of children are final. Each
 * call stops one more generation. A parent therefore never sees its child stop, and never waits in
 * vfork for a child that is stopped. */
static enum freezer_progress stop_next_generation(struct freezer *freezer,
                                                  const struct process *process)
{
    unsigned known = freezer->count;
    visit_count = 0;
    if (process->state < PROCESS_EXITED) add_visit(process->pid, NULL);
    escaped_each_orphan(process, add_visit);
    for (size_t i = 0; i < visit_count; i++) {
        pid_t pid = visits[i];
        enum cgroup_place place = cgroup_is_weak() ? CGROUP_OUTSIDE : cgroup_place_of(process, pid);
        if (place == CGROUP_OF_OTHER_CHILD) continue;
        if (place == CGROUP_OWN || is_known(freezer, pid)) proc_each_child(pid, add_visit, NULL);
        else if (!stop_outsider(freezer, process, pid)) return FREEZER_FAILED;
    }
    if (freezer->count == known) return FREEZER_FROZEN;
    freezer->wait_us = FIRST_WAIT_US;
    return FREEZER_PENDING;
}

/* ---- the freezer ---- */

static void close_watches(struct freezer *freezer)
{
    if (freezer->events >= 0) close(freezer->events);
    if (freezer->timer >= 0) close(freezer->timer);
    freezer->events = freezer->timer = -1;
}

/* The watches are edge-triggered, because a new process may keep a copy of them for a moment. */
static bool open_watches(struct freezer *freezer, const struct process *process)
{
    uint32_t slot = process->identity.slot;
    freezer->timer = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK);
    if (freezer->timer < 0) return false;
    if (!loop_add(freezer->timer, EPOLLIN | EPOLLET, SOURCE_FREEZER, slot)) return false;
    if (cgroup_is_weak() || process->cgroup_emptied) return true;
    freezer->events = cgroup_watch(process);
    if (freezer->events < 0) return false;
    return loop_add(freezer->events, EPOLLPRI | EPOLLET, SOURCE_FREEZER, slot);
}

bool freezer_open(struct freezer *freezer, const struct process *process)
{
    freezer->events = freezer->timer = -1;
    freezer->wait_us = FIRST_WAIT_US;
    freezer->count = 0;
    bool is_open = open_watches(freezer, process);
    if (is_open && freezer->events >= 0) is_open = cgroup_set_frozen(process, true);
    if (is_open) return true;
    log_warning("%s: cannot freeze it: %s", process->identity.name, log_why(errno));
    close_watches(freezer);
    return false;
}

enum freezer_progress freezer_advance(struct freezer *freezer, const struct process *process)
{
    enum freezer_progress progress = FREEZER_PENDING;
    bool is_cgroup_held = freezer->events < 0 || cgroup_is_frozen(freezer->events);
    if (is_cgroup_held && are_outsiders_stopped(freezer))
        progress = stop_next_generation(freezer, process);
    if (progress != FREEZER_PENDING) {
        close_watches(freezer);
        return progress;
    }
    struct itimerspec when = {.it_value.tv_nsec = freezer->wait_us * 1000};
    timerfd_settime(freezer->timer, 0, &when, NULL);
    if (freezer->wait_us < LAST_WAIT_US) freezer->wait_us += freezer->wait_us / 2;
    return FREEZER_PENDING;
}

bool freezer_has_held(const struct freezer *freezer, const struct process *process)
{
    if (!are_outsiders_stopped(freezer)) return false;
    if (cgroup_is_weak() || process->cgroup_emptied) return true;
    /* Not cgroup.events, which changes for a moment when a check command joins the cgroup. */
    char text[8];
    return cgroup_read(process, "/cgroup.freeze", text, sizeof text) && text[0] == '1';
}

void freezer_close(struct freezer *freezer, const struct process *process)
{
    close_watches(freezer);
    for (unsigned i = freezer->count; i > 0; i--)
        if (!freezer->outsiders[i - 1].was_stopped) kill(freezer->outsiders[i - 1].pid, SIGCONT);
    if (cgroup_is_weak()) return;
    if (!cgroup_set_frozen(process, false) && errno != ENOENT)
        log_warning("%s: cannot thaw its cgroup: %s", process->identity.name, log_why(errno));
}
