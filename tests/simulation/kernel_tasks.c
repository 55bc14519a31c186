#include "tests/simulation/checks.h"
#include "tests/simulation/coverage.h"
#include "tests/simulation/kernel_internal.h"
#include "tests/simulation/process_behaviour.h"
#include "tests/simulation/programs.h"
#include "tests/simulation/rollout_checks.h"
#include "tests/simulation/scheduled_jobs.h"

static bool crashes_stopped;

void kernel_stop_crashes(bool stopped)
{
    crashes_stopped = stopped;
}

/* ---- processes */

struct task_event {
    struct kernel *kernel;
    unsigned boots;
    int pid;
    int code, signal;
};

struct task *kernel_find_task(const struct kernel *kernel, int pid)
{
    for (guint i = 0; i < kernel->cgroups->len; i++) {
        const struct cgroup *cgroup = kernel->cgroups->pdata[i];
        for (guint j = 0; j < cgroup->tasks->len; j++) {
            struct task *task = cgroup->tasks->pdata[j];
            if (task->pid == pid) return task;
        }
    }
    return NULL;
}

struct cgroup *kernel_find_cgroup(const struct kernel *kernel,
                                  const struct warden_identity *identity)
{
    for (guint i = 0; i < kernel->cgroups->len; i++) {
        struct cgroup *cgroup = kernel->cgroups->pdata[i];
        if (strcmp(cgroup->identity.name, identity->name) == 0 &&
            cgroup->identity.epoch == identity->epoch &&
            cgroup->identity.incarnation == identity->incarnation) {
            return cgroup;
        }
    }
    return NULL;
}

void kernel_cgroup_free(void *data)
{
    struct cgroup *cgroup = data;
    for (guint i = 0; i < cgroup->tasks->len; i++) {
        struct task *task = cgroup->tasks->pdata[i];
        checks_ended(task);
        if (task->main) programs_end(task);
        g_free(task);
    }
    g_ptr_array_unref(cgroup->tasks);
    g_free(cgroup);
}

static void reap(void *data)
{
    struct task_event *event = data;
    event->kernel->core->on_end(event->pid, event->code, event->signal);
    g_free(event);
}

struct emptied {
    struct kernel *kernel;
    uint32_t slot;
};

static void notify_empty(void *data)
{
    struct emptied *emptied = data;
    emptied->kernel->core->on_empty(emptied->slot);
    g_free(emptied);
}

static void task_end(struct kernel *kernel, struct task *task, int code, int signal)
{
    struct cgroup *cgroup = task->cgroup;
    checks_ended(task);
    g_ptr_array_remove(cgroup->tasks, task);
    if (task->main) {
        programs_end(task);
        struct task_event *event = g_new(struct task_event, 1);
        *event = (struct task_event){kernel, kernel->boots, task->pid, code, signal};
        if (cgroup->tasks->len > 0) coverage_count(COVERED_GRANDCHILD_OUTLIVED);
        world_in(50, kernel->warden, reap, g_free, event);
    }
    if (cgroup->tasks->len == 0 && cgroup->watch >= 0) {
        struct emptied *emptied = g_new(struct emptied, 1);
        *emptied = (struct emptied){kernel, cgroup->slot};
        world_in(50, kernel->warden, notify_empty, g_free, emptied);
    }
    g_free(task);
}

static void on_task_end(void *data)
{
    struct task_event *event = data;
    struct kernel *kernel = event->kernel;
    struct task *task = event->boots == kernel->boots ? kernel_find_task(kernel, event->pid) : NULL;
    if (task != NULL && kernel->machine->suspended) {
        world_in(10 * MILLISECOND, NULL, on_task_end, g_free, event); /* it does not run now */
        return;
    }
    if (task != NULL) task_end(kernel, task, event->code, event->signal);
    g_free(event);
}

static void end_task_in(struct kernel *kernel, const struct task *task, moment delay, int code,
                        int signal)
{
    struct task_event *event = g_new(struct task_event, 1);
    *event = (struct task_event){kernel, kernel->boots, task->pid, code, signal};
    world_in(delay, NULL, on_task_end, g_free, event);
}

void kernel_kill_soon(struct kernel *kernel, struct task *task)
{
    if (task->dying) return;
    task->dying = true;
    end_task_in(kernel, task, 300 + random_below(RANDOM_DISK, 8 * MILLISECOND), -1, SIGKILL);
}

static struct task *task_new(struct kernel *kernel, struct cgroup *cgroup, bool is_main)
{
    struct task *task = g_new0(struct task, 1);
    g_strlcpy(task->name, cgroup->identity.name, sizeof task->name);
    task->epoch = cgroup->identity.epoch;
    task->incarnation = cgroup->identity.incarnation;
    task->pid = ++kernel->next_pid;
    task->main = is_main;
    task->node = kernel->number;
    task->fence = cgroup->fence;
    task->cgroup = cgroup;
    g_ptr_array_add(cgroup->tasks, task);
    checks_began(task);
    if (cgroup->killed) kernel_kill_soon(kernel, task);
    return task;
}

/* ---- what becomes of a started process */

static void crash(void *data)
{
    struct task_event *event = data;
    const struct task *task =
        event->boots == event->kernel->boots ? kernel_find_task(event->kernel, event->pid) : NULL;
    if (task != NULL && !crashes_stopped) {
        trace("n%u: %s %" G_GUINT64_FORMAT "/%u ends by itself", event->kernel->number, task->name,
              task->epoch, task->incarnation);
        checks_will_end(task);
        end_task_in(event->kernel, task, 0, event->code, 0);
    }
    g_free(event);
}

void kernel_crash_unfenced(struct kernel *kernel)
{
    for (guint i = 0; i < kernel->cgroups->len; i++) {
        const struct cgroup *cgroup = kernel->cgroups->pdata[i];
        const struct task *task = cgroup->tasks->len > 0 ? cgroup->tasks->pdata[0] : NULL;
        if (task == NULL || task->fence || !task->executed ||
            !process_crashes_without_lease(task->name))
            continue;
        struct task_event *event = g_new(struct task_event, 1);
        *event = (struct task_event){kernel, kernel->boots, task->pid, 1, 0};
        world_in(random_below(RANDOM_DISK, 3 * SECOND), NULL, crash, g_free, event);
    }
}

void kernel_crash(struct kernel *kernel, const char *name)
{
    for (guint i = 0; i < kernel->cgroups->len; i++) {
        const struct cgroup *cgroup = kernel->cgroups->pdata[i];
        if (strcmp(cgroup->identity.name, name) != 0) continue;
        for (guint j = 0; j < cgroup->tasks->len; j++) {
            checks_will_end(cgroup->tasks->pdata[j]);
            end_task_in(kernel, cgroup->tasks->pdata[j], 0, 1, 0);
        }
    }
}

struct descriptor *kernel_descriptor(const struct kernel *kernel, int number)
{
    return g_hash_table_lookup(kernel->descriptors, GINT_TO_POINTER(number));
}

struct executed {
    struct kernel *kernel;
    unsigned boots;
    int pid, outcome;
    bool missing; /* there is no such program */
};

static void notify_outcome(void *data)
{
    struct emptied *told = data;
    told->kernel->core->on_outcome(told->slot);
    g_free(told);
}

static void execute(void *data)
{
    struct executed *executed = data;
    struct kernel *kernel = executed->kernel;
    struct task *task =
        executed->boots == kernel->boots ? kernel_find_task(kernel, executed->pid) : NULL;
    struct descriptor *outcome = kernel_descriptor(kernel, executed->outcome);
    if (task != NULL && executed->missing) {
        if (outcome != NULL) {
            outcome->start_error.step = WARDEN_STEP_EXEC;
            outcome->start_error.error = ENOENT;
        }
        end_task_in(kernel, task, MILLISECOND, 127, 0);
    } else if (task != NULL && !task->dying) {
        struct process_behaviour behaviour =
            process_behaviour(task->name, task->epoch, task->incarnation);
        task->executed = true;
        checks_executed(task);
        scheduled_jobs_executed(task);
        for (unsigned i = 0; i < behaviour.grandchildren; i++)
            task_new(kernel, task->cgroup, false);
        if (behaviour.lives != MOMENT_NEVER) {
            struct task_event *event = g_new(struct task_event, 1);
            *event = (struct task_event){kernel, kernel->boots, task->pid, behaviour.code, 0};
            world_in(behaviour.lives, NULL, crash, g_free, event);
        }
    }
    if (task != NULL && outcome != NULL) {
        outcome->ended = true;
        if (outcome->listened) {
            struct emptied *told = g_new(struct emptied, 1);
            *told = (struct emptied){kernel, outcome->slot};
            world_in(20, kernel->warden, notify_outcome, g_free, told);
        }
    }
    g_free(executed);
}

void kernel_kill_cgroup(struct kernel *kernel, struct cgroup *cgroup)
{
    cgroup->killed = true;
    for (guint i = 0; i < cgroup->tasks->len; i++)
        kernel_kill_soon(kernel, cgroup->tasks->pdata[i]);
}

int kernel_clone(void *data, int cgroup_descriptor, int outcome)
{
    struct kernel *kernel = data;
    struct cgroup *cgroup = kernel_descriptor(kernel, cgroup_descriptor)->cgroup;
    const struct task *task = task_new(kernel, cgroup, true);
    struct executed *executed = g_new(struct executed, 1);
    *executed =
        (struct executed){kernel, kernel->boots, task->pid, outcome, kernel->starting_missing};
    world_in(MILLISECOND + random_below(RANDOM_DISK, 4 * MILLISECOND), NULL, execute, g_free,
             executed);
    return task->pid;
}

int kernel_signal(void *data, int pid, int number)
{
    struct kernel *kernel = data;
    struct task *task = kernel_find_task(kernel, pid);
    if (task == NULL) {
        errno = ESRCH;
        return -1;
    }
    if (number == SIGKILL) {
        kernel_kill_soon(kernel, task);
    } else if (number == SIGHUP) {
        bool is_fatal = pid % 5 == 0 && !crashes_stopped;
        if (is_fatal) {
            checks_will_end(task);
            end_task_in(kernel, task, 100 * MILLISECOND, 0, 0);
        } else {
            rollout_checks_reloaded(task->name);
        }
    } else if (number == SIGTERM || number == SIGINT) {
        struct process_behaviour behaviour =
            process_behaviour(task->name, task->epoch, task->incarnation);
        if (task->main && !task->executed)
            kernel_kill_soon(kernel, task); /* the signal's usual action */
        else if (!behaviour.ignores_sigterm)
            end_task_in(kernel, task, behaviour.stops_within, 0, 0);
    }
    return 0;
}
