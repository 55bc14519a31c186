#include "agent/start/start_admission.h"
#include "agent/start/decide/start_queue.h"
#include "lib/base/clock.h"
#include "lib/base/deadline.h"
#include "lib/base/each.h"
#include "lib/base/proc/proc.h"
#include "lib/base/resources.h"
#include "lib/base/threads/job_pool.h"
#include <unistd.h>

#define THREADS_MAX 512 /* that are examined for one start */

struct start_admission {
    struct start_admission_options options;
    struct start_queue *queue;
    struct deadline review;
    struct job_pool *examiner;
    struct examination *examination; /* NULL: none is in progress */
    uint64_t next_measurement_ms;
};

/* ---------------------------------------------------------------- examining processes */

struct subject {
    char *name;
    pid_t pid;
    bool is_active;
};

struct examination {
    struct start_admission *admission;
    GArray *subjects;
};

struct search {
    GArray *pids;
    unsigned threads;
    bool is_active;
};

static void examine_thread(pid_t thread, void *data)
{
    struct search *search = data;
    if (search->is_active || search->threads == THREADS_MAX) return;
    search->threads += 1;
    search->is_active = proc_is_active(thread);
}

static void add_process(pid_t pid, void *data)
{
    struct search *search = data;
    if (search->pids->len < THREADS_MAX) g_array_append_val(search->pids, pid);
}

/* Following the descendants works with every kind of containment. */
static bool has_active_thread(pid_t pid)
{
    g_autoptr(GArray) pids = g_array_new(FALSE, FALSE, sizeof(pid_t));
    struct search search = {.pids = pids};
    add_process(pid, &search);
    for (guint i = 0; i < pids->len && search.threads < THREADS_MAX; i++) {
        proc_each_thread(g_array_index(pids, pid_t, i), examine_thread, &search);
        if (search.is_active) return true;
        proc_each_child(g_array_index(pids, pid_t, i), add_process, &search);
    }
    return false;
}

static void examine_subjects(void *data)
{
    const struct examination *examination = data;
    EACH_ELEMENT (struct subject, subject, examination->subjects)
        subject->is_active = has_active_thread(subject->pid);
}

static void examination_free(struct examination *examination)
{
    EACH_ELEMENT (const struct subject, subject, examination->subjects)
        g_free(subject->name);
    g_array_unref(examination->subjects);
    g_free(examination);
}

static void on_examined(void *data, bool abandoned)
{
    struct examination *examination = data;
    struct start_admission *admission = examination->admission;
    if (abandoned) {
        examination_free(examination);
        return;
    }
    EACH_ELEMENT (const struct subject, subject, examination->subjects)
        start_queue_observe(admission->queue, subject->name, subject->is_active, clock_boot_ms());
    g_clear_pointer(&admission->examination, examination_free);
    admission->options.progressed(admission->options.data);
}

/* A start that has no process yet continues to count as active. */
static void add_subject(const char *name, void *data)
{
    const struct start_admission *admission = data;
    const Brood__ChildStatus *status = manager_status(admission->options.manager, name);
    if (status == NULL || status->pid <= 0) return;
    struct subject subject = {.name = g_strdup(name), .pid = status->pid};
    g_array_append_val(admission->examination->subjects, subject);
}

/* ---------------------------------------------------------------- reviews */

static void schedule_review(struct start_admission *admission)
{
    deadline_set(&admission->review, start_queue_review_ms(admission->queue));
}

/* The children inherit their quota and their processors from the warden, which is our parent. */
static void measure_capacity(struct start_admission *admission)
{
    if (clock_boot_ms() < admission->next_measurement_ms) return;
    admission->next_measurement_ms = clock_boot_ms() + RESOURCES_INTERVAL_MS;
    start_queue_set_capacity(admission->queue, resources_measure_millicores(
                                                   getppid(), admission->options.warden->cgroup));
}

static void pass_on_delay(const char *name, uint64_t lost_ms, void *data)
{
    const struct start_admission *admission = data;
    admission->options.delayed(name, lost_ms, admission->options.data);
}

static void on_review_due(void *data)
{
    struct start_admission *admission = data;
    struct start_review review = {.data = admission, .delayed = pass_on_delay};
    if (admission->examination == NULL) {
        admission->examination = g_new(struct examination, 1);
        *admission->examination =
            (struct examination){admission, g_array_new(FALSE, FALSE, sizeof(struct subject))};
        review.examine = add_subject;
    }
    measure_capacity(admission);
    start_queue_review(admission->queue, clock_boot_ms(), &review);
    if (review.examine != NULL)
        job_pool_submit(admission->examiner, examine_subjects, on_examined, admission->examination);
    schedule_review(admission);
    admission->options.progressed(admission->options.data);
}

/* ---------------------------------------------------------------- starts */

static struct start_request request_of(const struct manager *manager, const char *name)
{
    const Brood__Assignment *assignment = manager_assignment(manager, name);
    const Brood__ChildSpec *spec = assignment->spec;
    return (struct start_request){
        .name = name,
        .line = spec->service != NULL ? spec->service : name,
        .epoch = assignment->epoch,
        .millicores = spec->limits != NULL ? spec->limits->cpu_millis : 0,
        .has_failed = manager_status(manager, name)->streak > 0,
    };
}

bool start_admission_request(struct start_admission *admission, const char *name)
{
    const struct manager *manager = admission->options.manager;
    if (manager_readiness(manager, name) != READINESS_PENDING) return true;
    /* A start that is alone should not even wait for this. */
    if (!start_queue_is_empty(admission->queue)) measure_capacity(admission);
    struct start_request request = request_of(manager, name);
    bool is_admitted = start_queue_add(admission->queue, &request, clock_boot_ms());
    schedule_review(admission);
    return is_admitted;
}

const char *start_admission_take(struct start_admission *admission)
{
    const char *name = start_queue_admit(admission->queue, clock_boot_ms());
    schedule_review(admission);
    return name;
}

void start_admission_cancel(struct start_admission *admission, const char *name)
{
    start_queue_remove(admission->queue, name, START_END_FAILED, clock_boot_ms());
}

void start_admission_review(struct start_admission *admission, const char *name)
{
    const struct manager *manager = admission->options.manager;
    switch (manager_readiness(manager, name)) {
    case READINESS_NONE: start_admission_cancel(admission, name); break;
    case READINESS_PASSED:
        start_queue_remove(admission->queue, name, START_END_READY, clock_boot_ms());
        break;
    case READINESS_PENDING:
        if (start_queue_has(admission->queue, name) || manager_status(manager, name)->pid <= 0)
            break;
        struct start_request request = request_of(manager, name);
        start_queue_adopt(admission->queue, &request, clock_boot_ms());
        schedule_review(admission);
        break;
    }
}

bool start_admission_await(struct start_admission *admission, const char *name, uint32_t *position)
{
    return start_queue_await(admission->queue, name, clock_boot_ms(), position);
}

/* ---------------------------------------------------------------- opening and closing */

struct start_admission *start_admission_open(const struct start_admission_options *options)
{
    struct start_admission *admission = g_new(struct start_admission, 1);
    *admission = (struct start_admission){.options = *options,
                                          .queue = start_queue_new(),
                                          .examiner = job_pool_open(options->loop, 1)};
    deadline_open(&admission->review, options->loop, on_review_due, admission);
    return admission;
}

void start_admission_close(struct start_admission *admission)
{
    if (admission == NULL) return;
    job_pool_close(admission->examiner);
    start_queue_free(admission->queue);
    deadline_close_and_free(&admission->review);
}
