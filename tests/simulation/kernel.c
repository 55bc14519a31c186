#include "tests/simulation/checks.h"
#include "tests/simulation/coverage.h"
#include "tests/simulation/kernel_internal.h"
#include "tests/simulation/lease_checks.h"
#include "tests/simulation/node.h"
#include <dlfcn.h>
#include <stdlib.h>
#include <sys/mman.h>

#define FIRST_DESCRIPTOR 1000
#define NODES_MAX 8
#define GUARDIAN_PROBES 5 /* a second each, as in agent/helpers/warden/guardian.c */

/* ---- struct warden_kernel */

static int new_descriptor(struct kernel *kernel, enum descriptor_kind kind, struct cgroup *cgroup)
{
    struct descriptor *descriptor = g_new0(struct descriptor, 1);
    descriptor->kind = kind;
    descriptor->cgroup = cgroup;
    g_hash_table_insert(kernel->descriptors, GINT_TO_POINTER(kernel->next_descriptor), descriptor);
    return kernel->next_descriptor++;
}

static uint64_t call_now_ms(void *data)
{
    const struct kernel *kernel = data;
    return machine_boot_us(kernel->machine) / 1000;
}

struct waking {
    struct kernel *kernel;
    unsigned number;
};

static void wake(void *data)
{
    struct waking *waking = data;
    struct kernel *kernel = waking->kernel;
    if (waking->number == kernel->wakes) {
        kernel->wake_at = MOMENT_NEVER;
        kernel->core->tick();
    }
    g_free(waking);
}

static void call_wake_at(void *data, uint64_t time_ms)
{
    struct kernel *kernel = data;
    moment at = machine_when_boot(kernel->machine, time_ms * 1000);
    if (at >= kernel->wake_at) return;
    struct waking *waking = g_new(struct waking, 1);
    *waking = (struct waking){kernel, ++kernel->wakes};
    kernel->wake_at = at;
    world_at(at, kernel->warden, wake, g_free, waking);
}

/* The guardian kills a warden that has let a lease expire and does not answer. */
struct probing {
    struct kernel *kernel;
    unsigned life, probes;
};

static void probe(void *data)
{
    struct probing *probing = data;
    struct kernel *kernel = probing->kernel;
    bool same = kernel->warden->alive && kernel->warden->life == probing->life;
    if (!same || !kernel->warden->stopped || kernel->machine->off) {
        g_free(probing);
    } else if (kernel->machine->suspended || probing->probes++ < GUARDIAN_PROBES) {
        world_in(SECOND, NULL, probe, g_free, probing);
    } else {
        trace("n%u: the guardian kills its warden", kernel->number);
        coverage_count(COVERED_GUARDIAN_REPLACED);
        g_free(probing);
        node_kill_warden(kernel->number);
    }
}

static void begin_probing(struct kernel *kernel)
{
    struct probing *probing = g_new0(struct probing, 1);
    *probing = (struct probing){.kernel = kernel, .life = kernel->warden->life};
    world_in(SECOND, NULL, probe, g_free, probing);
}

static void call_guard_at(void *data, uint64_t time_ms, bool fence_suspended);

/* The guardian is a separate process: only a suspended machine keeps it from running. */
static void guard(void *data)
{
    struct kernel *kernel = data;
    if (kernel->machine->suspended) {
        world_in(10 * MILLISECOND, NULL, guard, NULL, kernel);
        return;
    }
    if (!kernel->warden->alive) return;
    if (machine_boot_us(kernel->machine) / 1000 < kernel->guard_ms) {
        /* The deadline was moved, or its clock was slowed. */
        if (kernel->guard_ms != UINT64_MAX && world_now() >= kernel->guard_due)
            call_guard_at(kernel, kernel->guard_ms, kernel->guard_suspended);
        return;
    }
    for (guint i = 0; i < kernel->cgroups->len; i++) {
        struct cgroup *cgroup = kernel->cgroups->pdata[i];
        if (cgroup->fence == WARDEN_FENCE_UNLESS_SUSPENDED && kernel->guard_suspended) continue;
        if (cgroup->fence && cgroup->tasks->len > 0) {
            trace("n%u: the guardian kills %s", kernel->number, cgroup->identity.name);
            coverage_count(COVERED_GUARDIAN_KILLED);
            kernel_kill_cgroup(kernel, cgroup);
        }
    }
    begin_probing(kernel);
}

static void call_guard_at(void *data, uint64_t time_ms, bool fence_suspended)
{
    struct kernel *kernel = data;
    moment due = machine_when_boot(kernel->machine, time_ms * 1000);
    kernel->guard_ms = time_ms;
    kernel->guard_suspended = fence_suspended;
    if (kernel->guard_due > world_now() && kernel->guard_due <= due) return;
    kernel->guard_due = due;
    world_at(kernel->guard_due, NULL, guard, NULL, kernel);
}

static void call_log(void *data, const char *line)
{
    const struct kernel *kernel = data;
    trace("warden: %s", line);
    if (strstr(line, " because the lease is ")) lease_checks_fenced(kernel->number);
    if (strstr(line, "stopping because the lease is")) coverage_count(COVERED_FENCED_GRACEFULLY);
    if (strstr(line, "killed because the lease is")) coverage_count(COVERED_FENCED_BY_KILL);
    if (strstr(line, "killed because it did not stop in time"))
        coverage_count(COVERED_KILLED_AFTER_SIGTERM);
    if (strstr(line, "start failed at step")) coverage_count(COVERED_NO_PROGRAM);
    if (strstr(line, "start refused")) coverage_count(COVERED_START_REFUSED);
}

static int call_cgroup_make(void *data, const struct warden_identity *identity)
{
    struct kernel *kernel = data;
    struct cgroup *cgroup = g_new0(struct cgroup, 1);
    if (kernel_find_cgroup(kernel, identity) != NULL) {
        world_fail("n%u makes the cgroup of %s %" G_GUINT64_FORMAT "/%u twice", kernel->number,
                   identity->name, identity->epoch, identity->incarnation);
    }
    cgroup->kernel = kernel;
    cgroup->identity = *identity;
    cgroup->tasks = g_ptr_array_new();
    cgroup->watch = -1;
    cgroup->fence = kernel->starting_fence;
    g_ptr_array_add(kernel->cgroups, cgroup);
    return new_descriptor(kernel, DESCRIPTOR_CGROUP, cgroup);
}

static void call_cgroup_kill(void *data, const struct warden_identity *identity)
{
    struct cgroup *cgroup = kernel_find_cgroup(data, identity);
    if (cgroup != NULL) kernel_kill_cgroup(data, cgroup);
}

static bool call_cgroup_remove(void *data, const struct warden_identity *identity)
{
    struct kernel *kernel = data;
    struct cgroup *cgroup = kernel_find_cgroup(kernel, identity);
    if (cgroup == NULL) return true;
    if (cgroup->tasks->len > 0) {
        errno = EBUSY;
        return false;
    }
    g_ptr_array_remove(kernel->cgroups, cgroup);
    return true;
}

static unsigned call_signal_others(void *data, const struct warden_identity *identity, int number)
{
    const struct cgroup *cgroup = kernel_find_cgroup(data, identity);
    unsigned others = 0;
    for (guint i = 0; cgroup != NULL && i < cgroup->tasks->len; i++) {
        const struct task *task = cgroup->tasks->pdata[i];
        if (task->main) continue;
        others++;
        if (number != 0) kernel_signal(data, task->pid, number);
    }
    return others;
}

static int call_cgroup_watch(void *data, const struct warden_identity *identity)
{
    struct kernel *kernel = data;
    struct cgroup *cgroup = kernel_find_cgroup(kernel, identity);
    if (cgroup == NULL) {
        errno = ENOENT;
        return -1;
    }
    cgroup->watch = new_descriptor(kernel, DESCRIPTOR_WATCH, cgroup);
    return cgroup->watch;
}

static bool call_cgroup_is_populated(void *data, int watch)
{
    const struct descriptor *descriptor = kernel_descriptor(data, watch);
    return descriptor != NULL && descriptor->cgroup->tasks->len > 0;
}

static int call_pipe(void *data, int ends[2])
{
    ends[0] = new_descriptor(data, DESCRIPTOR_PIPE, NULL);
    ends[1] = new_descriptor(data, DESCRIPTOR_PIPE, NULL);
    return 0;
}

static ssize_t call_read(void *data, int number, void *bytes, size_t size)
{
    struct descriptor *descriptor = kernel_descriptor(data, number);
    if (descriptor == NULL || !descriptor->ended) {
        errno = EAGAIN;
        return -1;
    }
    if (descriptor->start_error.step == 0) return 0;
    memcpy(bytes, &descriptor->start_error, MIN(size, sizeof descriptor->start_error));
    descriptor->start_error.step = 0;
    return (ssize_t)MIN(size, sizeof descriptor->start_error);
}

static void call_close(void *data, int number)
{
    struct kernel *kernel = data;
    const struct descriptor *descriptor = kernel_descriptor(kernel, number);
    if (descriptor != NULL && descriptor->kind == DESCRIPTOR_WATCH &&
        g_ptr_array_find(kernel->cgroups, descriptor->cgroup, NULL)) {
        descriptor->cgroup->watch = -1;
    }
    g_hash_table_remove(kernel->descriptors, GINT_TO_POINTER(number));
}

static void call_listen(void *data, int number, uint32_t slot)
{
    struct descriptor *descriptor = kernel_descriptor(data, number);
    if (descriptor == NULL) return;
    descriptor->listened = true;
    descriptor->slot = slot;
    if (descriptor->kind == DESCRIPTOR_WATCH) descriptor->cgroup->slot = slot;
}

/* ---- the warden's code */

/* Each machine gets its own copy of the library, because dlopen loads one file only once. */
static int library_file(unsigned number)
{
    static int files[NODES_MAX + 1];
    if (files[number] > 0) return files[number];
    g_autofree char *self = g_file_read_link("/proc/self/exe", NULL);
    g_autofree char *directory = g_path_get_dirname(self);
    g_autofree char *path = g_build_filename(directory, "warden_core.so", NULL);
    g_autofree char *bytes = NULL;
    gsize size;
    g_autoptr(GError) error = NULL;
    if (!g_file_get_contents(path, &bytes, &size, &error)) g_error("%s", error->message);
    int file = memfd_create("warden", MFD_CLOEXEC);
    if (file < 0 || write(file, bytes, size) != (ssize_t)size) g_error("cannot copy %s", path);
    files[number] = file;
    return file;
}

static void unload(struct kernel *kernel)
{
    if (kernel->library != NULL) dlclose(kernel->library);
    kernel->library = NULL;
    kernel->core = NULL;
}

const struct warden_core *kernel_load_warden(struct kernel *kernel)
{
    struct warden_kernel calls = {.machine = kernel,
                                  .now_ms = call_now_ms,
                                  .wake_at = call_wake_at,
                                  .guard_at = call_guard_at,
                                  .log = call_log,
                                  .cgroup_make = call_cgroup_make,
                                  .cgroup_kill = call_cgroup_kill,
                                  .cgroup_remove = call_cgroup_remove,
                                  .cgroup_watch = call_cgroup_watch,
                                  .cgroup_is_populated = call_cgroup_is_populated,
                                  .signal_others = call_signal_others,
                                  .clone = kernel_clone,
                                  .signal = kernel_signal,
                                  .pipe = call_pipe,
                                  .read_pipe = call_read,
                                  .forget = call_close,
                                  .listen = call_listen,
                                  .send = kernel_send,
                                  .receive = kernel_receive};
    unload(kernel);
    g_autofree char *path = g_strdup_printf("/proc/self/fd/%d", library_file(kernel->number));
    kernel->library = dlopen(path, RTLD_NOW | RTLD_LOCAL);
    if (kernel->library == NULL) g_error("%s", dlerror());
    kernel->core = dlsym(kernel->library, "warden_core");
    kernel->wake_at = MOMENT_NEVER;
    kernel->guard_ms = UINT64_MAX;
    kernel->wardens += 1;
    kernel->core->begin(&calls, 10000);
    return kernel->core;
}

/* ---- ends */

struct guardian {
    struct kernel *kernel;
    unsigned boots, wardens;
};

static void guardian_kills(void *data)
{
    struct guardian *guardian = data;
    struct kernel *kernel = guardian->kernel;
    /* It holds the cgroups of its own warden open; the next one clears them, and makes new ones. */
    if (guardian->boots == kernel->boots && guardian->wardens == kernel->wardens)
        kernel_clear(kernel);
    g_free(guardian);
}

void kernel_warden_died(struct kernel *kernel)
{
    struct guardian *guardian = g_new(struct guardian, 1);
    kernel_forget_messages(kernel);
    for (guint i = 0; i < kernel->cgroups->len; i++) {
        const struct cgroup *cgroup = kernel->cgroups->pdata[i];
        for (guint j = 0; j < cgroup->tasks->len; j++) {
            struct task *task = cgroup->tasks->pdata[j];
            if (task->main) kernel_kill_soon(kernel, task);
        }
    }
    g_hash_table_remove_all(kernel->descriptors);
    *guardian = (struct guardian){kernel, kernel->boots, kernel->wardens};
    world_in(MILLISECOND + random_below(RANDOM_DISK, 20 * MILLISECOND), NULL, guardian_kills,
             g_free, guardian);
}

bool kernel_clear(struct kernel *kernel)
{
    for (guint i = kernel->cgroups->len; i > 0; i--) {
        struct cgroup *cgroup = kernel->cgroups->pdata[i - 1];
        cgroup->watch = -1;
        kernel_kill_cgroup(kernel, cgroup);
        if (cgroup->tasks->len == 0) g_ptr_array_remove_index(kernel->cgroups, i - 1);
    }
    return kernel->cgroups->len == 0;
}

void kernel_power_off(struct kernel *kernel)
{
    kernel->boots++;
    g_ptr_array_set_size(kernel->cgroups, 0);
    g_hash_table_remove_all(kernel->descriptors);
    kernel_forget_messages(kernel);
}

struct kernel *kernel_new(unsigned number, struct machine *machine, struct process *warden,
                          struct process *agent)
{
    struct kernel *kernel = g_new0(struct kernel, 1);
    kernel->number = number;
    kernel->machine = machine;
    kernel->warden = warden;
    kernel->agent = agent;
    kernel->cgroups = g_ptr_array_new_with_free_func(kernel_cgroup_free);
    kernel->descriptors = g_hash_table_new_full(NULL, NULL, NULL, g_free);
    kernel->next_descriptor = FIRST_DESCRIPTOR;
    kernel->next_pid = 100;
    kernel->wake_at = MOMENT_NEVER;
    return kernel;
}

void kernel_free(struct kernel *kernel)
{
    kernel_power_off(kernel);
    unload(kernel);
    g_ptr_array_unref(kernel->cgroups);
    g_hash_table_unref(kernel->descriptors);
    g_free(kernel);
}
