#include "agent/usage/sampler.h"
#include "agent/processes/process_owner.h"
#include "agent/usage/decide/process_sums.h"
#include "lib/base/clock.h"
#include "lib/base/each.h"
#include "lib/base/proc/kernel_files.h"
#include "lib/base/proc/own_cgroup.h"
#include "lib/base/proc/proc.h"
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#define TEXT_SIZE 8192
#define QUIET_ROUNDS 12 /* a quiet worker is read once in so many */
/* Even in a single round, less CPU time than this is below the 0.1% that `brood top` can show. */
#define NOTICEABLE_NS (USAGE_PERIOD_MS * UINT64_C(1000))

/* What is remembered of one start of a child. */
struct meter {
    struct usage_subject subject;
    struct process_counter cpu_ticks, read_bytes, written_bytes;
    struct memory_sharing sharing;
    char *cpu_stat1; /* the path of cpu.stat in cgroup v1, once it has been found */
    uint64_t round;  /* the last one in which it was a target */

    /* The last reading. Only a worker's is used again. */
    GArray *pids;    /* NULL: there was none */
    uint64_t ran_ns; /* the CPU time of `pids` just before it, or USAGE_UNKNOWN */
    uint64_t values[USAGE_VALUES];
};

struct sampler {
    GHashTable *meters; /* name, borrowed from the value → struct meter */
    uint64_t round;
};

static void free_meter(void *data)
{
    struct meter *meter = data;
    process_counter_clear(&meter->cpu_ticks);
    process_counter_clear(&meter->read_bytes);
    process_counter_clear(&meter->written_bytes);
    g_free(meter->cpu_stat1);
    g_clear_pointer(&meter->pids, g_array_unref);
    g_free(meter);
}

struct sampler *sampler_new(void)
{
    struct sampler *sampler = g_new0(struct sampler, 1);
    sampler->meters = g_hash_table_new_full(g_str_hash, g_str_equal, NULL, free_meter);
    return sampler;
}

void sampler_free(struct sampler *sampler)
{
    g_hash_table_unref(sampler->meters);
    g_free(sampler);
}

static bool read_file(const char *directory, const char *name, char text[static TEXT_SIZE])
{
    g_autofree char *path = g_strconcat(directory, "/", name, NULL);
    return kernel_file_read(AT_FDCWD, path, text, TEXT_SIZE);
}

static bool parse_sum(const char *text, const char *first_key, const char *second_key,
                      uint64_t *sum)
{
    uint64_t first, second;
    if (!kernel_text_value(text, first_key, &first) ||
        !kernel_text_value(text, second_key, &second))
        return false;
    *sum = first + second;
    return true;
}

static uint64_t ticks_to_us(uint64_t ticks)
{
    return ticks * (1000000 / (uint64_t)sysconf(_SC_CLK_TCK));
}

struct usage_sample sampler_read_node(void)
{
    struct usage_sample sample = usage_sample_unknown(&(struct usage_subject){0}, clock_boot_ms());
    uint64_t ticks, total, available;
    if (proc_read_busy_ticks(&ticks)) sample.values[USAGE_CPU_US] = ticks_to_us(ticks);
    long processors = sysconf(_SC_NPROCESSORS_ONLN);
    if (processors > 0) sample.values[USAGE_PROCESSORS] = (uint64_t)processors;
    if (proc_read_memory("MemTotal:", &total) && proc_read_memory("MemAvailable:", &available)) {
        sample.values[USAGE_MEMORY_CAPACITY_BYTES] = total;
        sample.values[USAGE_MEMORY_BYTES] = total - MIN(available, total);
    }
    return sample;
}

/* ---------------------------------------------------------------- sums over processes */

/* Anonymous and shared memory: like the figure of a cgroup, it leaves out the file cache. */
static bool read_resident(pid_t pid, uint64_t *bytes)
{
    char text[TEXT_SIZE];
    return proc_read(pid, "status", text, sizeof text) &&
           parse_sum(text, "RssAnon:", "RssShmem:", bytes);
}

/* Before Linux 5.3, or without the permission to trace the process, it is the resident size. */
static bool read_proportional(pid_t pid, uint64_t *bytes)
{
    char text[TEXT_SIZE];
    if (proc_read(pid, "smaps_rollup", text, sizeof text)) {
        if (parse_sum(text, "Pss_Anon:", "Pss_Shmem:", bytes)) return true;
    }
    return read_resident(pid, bytes);
}

/* USAGE_UNKNOWN if no process could be read. */
static uint64_t sum_memory(const GArray *pids, bool (*read_one)(pid_t pid, uint64_t *bytes))
{
    uint64_t sum = 0, bytes;
    bool is_known = false;
    EACH_ELEMENT (const pid_t, pid, pids) {
        if (!read_one(*pid, &bytes)) continue;
        sum += bytes;
        is_known = true;
    }
    return is_known ? sum : USAGE_UNKNOWN;
}

static uint64_t read_process_memory(struct meter *meter, const GArray *pids, uint64_t now_ms)
{
    uint64_t resident = sum_memory(pids, read_resident);
    if (pids->len < 2 || resident == USAGE_UNKNOWN) return resident;
    if (memory_sharing_is_outdated(&meter->sharing, pids->len, resident, now_ms)) {
        uint64_t proportional = sum_memory(pids, read_proportional);
        if (proportional == USAGE_UNKNOWN) return USAGE_UNKNOWN;
        meter->sharing = (struct memory_sharing){.measured_ms = now_ms,
                                                 .processes = pids->len,
                                                 .resident_bytes = resident,
                                                 .proportional_bytes = proportional};
    }
    return memory_sharing_apply(&meter->sharing, resident);
}

static GArray *new_counts(void)
{
    return g_array_new(FALSE, FALSE, sizeof(struct process_count));
}

/* Not from io.stat: that needs the io controller, which would also change how I/O is scheduled, and
 * it counts a request once for each layer of a stacked device. */
static void read_io(struct meter *meter, const GArray *pids, struct usage_sample *sample)
{
    g_autoptr(GArray) reads = new_counts(), writes = new_counts();
    char text[TEXT_SIZE];
    EACH_ELEMENT (const pid_t, pid, pids) {
        struct process_count input = {.pid = *pid}, output = {.pid = *pid};
        if (!proc_read(*pid, "io", text, sizeof text) ||
            !kernel_text_value(text, "read_bytes:", &input.reaped) ||
            !kernel_text_value(text, "write_bytes:", &output.reaped))
            continue;
        g_array_append_val(reads, input);
        g_array_append_val(writes, output);
    }
    if (reads->len == 0) return;
    sample->values[USAGE_READ_BYTES] =
        process_counter_update(&meter->read_bytes, g_steal_pointer(&reads));
    sample->values[USAGE_WRITTEN_BYTES] =
        process_counter_update(&meter->written_bytes, g_steal_pointer(&writes));
}

/* ---------------------------------------------------------------- with a cgroup */

static struct process_owner owner_of(const struct sampler_target *target)
{
    return (struct process_owner){.cgroup = target->cgroup,
                                  .ends_with_lease = target->ends_with_lease,
                                  .name = target->subject.name,
                                  .epoch = target->subject.epoch,
                                  .incarnation = target->subject.incarnation,
                                  .pid = target->subject.pid};
}

/* Returns the pids of the child's processes, for g_array_unref. */
static GArray *read_cgroup(const struct sampler_target *target, struct usage_sample *sample)
{
    struct process_owner owner = owner_of(target);
    g_autofree char *directory = process_owner_cgroup(&owner);
    char text[TEXT_SIZE];
    uint64_t cache;
    sample->from_cgroup = true;
    /* Every cgroup v2 has this file, but only the cpu controller adds the throttled time. */
    if (read_file(directory, "cpu.stat", text)) {
        kernel_text_value(text, "usage_usec", &sample->values[USAGE_CPU_US]);
        if (target->has_cpu_limit)
            kernel_text_value(text, "throttled_usec", &sample->values[USAGE_THROTTLED_US]);
    }
    if (read_file(directory, "memory.stat", text) &&
        parse_sum(text, "active_file", "inactive_file", &cache) &&
        read_file(directory, "memory.current", text)) {
        uint64_t current = g_ascii_strtoull(text, NULL, 10);
        sample->values[USAGE_MEMORY_BYTES] = current - MIN(cache, current);
    }
    GArray *pids = process_owner_pids(&owner);
    if (sample->values[USAGE_CPU_US] != USAGE_UNKNOWN) sample->values[USAGE_PROCESSES] = pids->len;
    return pids;
}

/* The warden creates the child's cgroup in a directory brood.<id> below its own cgroup, which the
 * agent shares. */
static char *find_cpu_stat1(pid_t pid)
{
    char path[PATH_MAX], own[PATH_MAX];
    if (!own_cgroup_read(pid, "cpu", path)) return NULL;
    if (own_cgroup_find("cpu", own) == 0) return NULL;
    const char *last = strrchr(path, '/');
    const char *below = last != NULL ? g_strrstr_len(path, last - path, "/") : NULL;
    bool is_childs = below != NULL && g_str_has_prefix(below, "/brood.");
    return is_childs ? g_strconcat(own, below, "/cpu.stat", NULL) : NULL;
}

static void read_throttling1(struct meter *meter, struct usage_sample *sample)
{
    char text[TEXT_SIZE];
    uint64_t throttled_ns;
    if (meter->cpu_stat1 == NULL) meter->cpu_stat1 = find_cpu_stat1(meter->subject.pid);
    if (meter->cpu_stat1 != NULL &&
        kernel_file_read(AT_FDCWD, meter->cpu_stat1, text, sizeof text) &&
        kernel_text_value(text, "throttled_time", &throttled_ns))
        sample->values[USAGE_THROTTLED_US] = throttled_ns / 1000;
}

/* ---------------------------------------------------------------- without a cgroup */

static void add_process(pid_t pid, void *processes)
{
    struct process_stat stat;
    if (proc_read_stat(pid, &stat)) g_array_append_val(processes, stat);
}

/* The pid of each target without a cgroup → GArray of its struct process_stat. /proc is read once
 * for all of them. */
static GHashTable *find_members(const GArray *targets)
{
    GHashTable *members = g_hash_table_new_full(NULL, NULL, NULL, (GDestroyNotify)g_array_unref);
    EACH_ELEMENT (const struct sampler_target, target, targets) {
        if (target->cgroup == NULL && target->subject.pid != 0)
            g_hash_table_insert(members, GINT_TO_POINTER(target->subject.pid),
                                g_array_new(FALSE, FALSE, sizeof(struct process_stat)));
    }
    if (g_hash_table_size(members) > 0) {
        g_autoptr(GArray) processes = g_array_new(FALSE, FALSE, sizeof(struct process_stat));
        proc_each_process(add_process, processes);
        process_sums_assign(processes, members);
    }
    return members;
}

/* Returns the pids of the child's processes, for g_array_unref. */
static GArray *sum_members(struct meter *meter, const GArray *members, struct usage_sample *sample)
{
    GArray *pids = g_array_new(FALSE, FALSE, sizeof(pid_t));
    if (members->len == 0) return pids;
    GArray *counts = new_counts();
    EACH_ELEMENT (const struct process_stat, stat, members) {
        struct process_count count = {stat->pid, stat->own_ticks, stat->reaped_ticks};
        g_array_append_val(counts, count);
        if (!stat->is_zombie) g_array_append_val(pids, count.pid);
    }
    sample->values[USAGE_CPU_US] = ticks_to_us(process_counter_update(&meter->cpu_ticks, counts));
    sample->values[USAGE_PROCESSES] = pids->len;
    return pids;
}

/* ---------------------------------------------------------------- quiet workers */

/* The CPU time of the processes at the last reading, or else of the main process. It costs a small
 * fraction of a reading. USAGE_UNKNOWN if one of them has gone. */
static uint64_t read_clocks_ns(const struct meter *meter)
{
    const pid_t *pids = meter->pids != NULL ? (pid_t *)meter->pids->data : &meter->subject.pid;
    guint count = meter->pids != NULL ? meter->pids->len : 1;
    uint64_t sum_ns = 0;
    for (guint i = 0; i < count; i++) {
        clockid_t clock;
        struct timespec time;
        if (clock_getcpuclockid(pids[i], &clock) != 0) return USAGE_UNKNOWN;
        if (clock_gettime(clock, &time) != 0) return USAGE_UNKNOWN;
        sum_ns += (uint64_t)time.tv_sec * 1000000000 + (uint64_t)time.tv_nsec;
    }
    return count > 0 ? sum_ns : USAGE_UNKNOWN;
}

/* Processes that have not run have neither forked, nor allocated memory, nor done any I/O. What
 * others have done, such as `brood exec` or the kernel's reclaim, is seen at the worker's turn. */
static bool is_quiet(const struct meter *meter, uint64_t ran_ns, bool is_watched)
{
    bool has_turn = (g_str_hash(meter->subject.name) + meter->round) % QUIET_ROUNDS == 0;
    if (has_turn || ran_ns == USAGE_UNKNOWN) return false;
    if (meter->pids != NULL) return ran_ns == meter->ran_ns;
    return !is_watched && ran_ns < NOTICEABLE_NS;
}

static struct usage_sample repeat_reading(const struct meter *meter,
                                          const struct sampler_target *target)
{
    struct usage_sample sample = usage_sample_unknown(&target->subject, clock_boot_ms());
    sample.from_cgroup = target->cgroup != NULL;
    if (meter->pids != NULL) memcpy(sample.values, meter->values, sizeof sample.values);
    return sample;
}

/* `ran_ns` says nothing about the processes that this reading has found first. */
static void keep_reading(struct meter *meter, GArray *pids, const struct usage_sample *sample)
{
    const GArray *former = meter->pids;
    bool are_same;
    if (former == NULL) {
        are_same = pids->len == 1 && g_array_index(pids, pid_t, 0) == meter->subject.pid;
    } else {
        are_same = pids->len > 0 && pids->len == former->len &&
                   memcmp(pids->data, former->data, pids->len * sizeof(pid_t)) == 0;
    }
    if (!are_same) meter->ran_ns = USAGE_UNKNOWN;
    g_clear_pointer(&meter->pids, g_array_unref);
    meter->pids = g_array_ref(pids);
    memcpy(meter->values, sample->values, sizeof meter->values);
}

/* ---------------------------------------------------------------- all children */

/* `members` are the processes of a child without a cgroup, as they were at `scanned_ms`. */
static struct usage_sample read_child(struct meter *meter, const struct sampler_target *target,
                                      const GArray *members, uint64_t scanned_ms)
{
    struct usage_sample sample =
        usage_sample_unknown(&target->subject, members != NULL ? scanned_ms : clock_boot_ms());
    if (target->subject.pid == 0) return sample;
    g_autoptr(GArray) pids =
        members != NULL ? sum_members(meter, members, &sample) : read_cgroup(target, &sample);
    if (sample.values[USAGE_MEMORY_BYTES] == USAGE_UNKNOWN)
        sample.values[USAGE_MEMORY_BYTES] = read_process_memory(meter, pids, sample.taken_ms);
    read_io(meter, pids, &sample);
    if (target->is_cpu_cgroup1) read_throttling1(meter, &sample);
    if (target->subject.is_worker) keep_reading(meter, pids, &sample);
    return sample;
}

/* The meter of this start, which is made if there is none. */
static struct meter *use_meter(struct sampler *sampler, const struct usage_subject *subject)
{
    struct meter *meter = g_hash_table_lookup(sampler->meters, subject->name);
    if (meter == NULL || !usage_subject_is_same_start(&meter->subject, subject)) {
        meter = g_new0(struct meter, 1);
        meter->subject = *subject;
        g_hash_table_replace(sampler->meters, meter->subject.name, meter);
    }
    meter->round = sampler->round;
    return meter;
}

static gboolean is_unused(void *name, void *meter, void *sampler)
{
    (void)name;
    return ((struct meter *)meter)->round != ((struct sampler *)sampler)->round;
}

/* Adds a sample for each quiet worker. Returns the other targets, for g_array_unref. */
static GArray *repeat_quiet(struct sampler *sampler, const GArray *targets, bool is_watched,
                            GArray *samples)
{
    GArray *others = g_array_new(FALSE, FALSE, sizeof(struct sampler_target));
    EACH_ELEMENT (const struct sampler_target, target, targets) {
        struct meter *meter = use_meter(sampler, &target->subject);
        bool may_be_quiet = target->subject.is_worker && target->subject.pid != 0;
        uint64_t ran_ns = may_be_quiet ? read_clocks_ns(meter) : USAGE_UNKNOWN;
        if (is_quiet(meter, ran_ns, is_watched)) {
            struct usage_sample sample = repeat_reading(meter, target);
            g_array_append_val(samples, sample);
        } else {
            meter->ran_ns = ran_ns;
            g_array_append_vals(others, target, 1);
        }
    }
    return others;
}

GArray *sampler_read_children(struct sampler *sampler, const GArray *targets, bool is_watched)
{
    GArray *samples = g_array_sized_new(FALSE, FALSE, sizeof(struct usage_sample), targets->len);
    sampler->round += 1;
    g_autoptr(GArray) due = repeat_quiet(sampler, targets, is_watched, samples);
    g_autoptr(GHashTable) members = find_members(due);
    uint64_t scanned_ms = clock_boot_ms();
    EACH_ELEMENT (const struct sampler_target, target, due) {
        struct usage_sample sample = read_child(
            use_meter(sampler, &target->subject), target,
            g_hash_table_lookup(members, GINT_TO_POINTER(target->subject.pid)), scanned_ms);
        g_array_append_val(samples, sample);
    }
    g_hash_table_foreach_remove(sampler->meters, is_unused, sampler);
    return samples;
}

GPtrArray *sampler_list_processes(const GArray *targets)
{
    GPtrArray *lists = g_ptr_array_new_with_free_func((GDestroyNotify)g_array_unref);
    g_autoptr(GHashTable) members = find_members(targets);
    EACH_ELEMENT (const struct sampler_target, target, targets) {
        const GArray *found = g_hash_table_lookup(members, GINT_TO_POINTER(target->subject.pid));
        if (found == NULL) {
            struct process_owner owner = owner_of(target);
            g_ptr_array_add(lists, process_owner_pids(&owner));
            continue;
        }
        GArray *pids = g_array_new(FALSE, FALSE, sizeof(pid_t));
        EACH_ELEMENT (const struct process_stat, stat, found)
            g_array_append_val(pids, stat->pid);
        g_ptr_array_add(lists, pids);
    }
    return lists;
}
