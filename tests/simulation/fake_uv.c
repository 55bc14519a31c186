#include "tests/simulation/loop.h"
#include <string.h>

#define TURNS_MAX 100000 /* more turns without waiting mean a busy loop */

enum { HANDLE_ACTIVE = 1, HANDLE_CLOSING = 2 };

struct task {
    void (*run)(void *data);
    void *data;
};

struct inner {
    uv_loop_t *loop;
    struct process *process;
    void *timers; /* the first active uv_timer_t; next_of links them in the order of firing */
    GPtrArray *prepares, *checks, *asyncs, *signals;
    GQueue tasks;       /* struct task *: done callbacks of work */
    GPtrArray *closing; /* uv_handle_t * with its close_cb */
    const uv_timer_t *firing;
    bool turning, stopped, stop_requested;
    moment wake_at;
    unsigned wakes; /* only the last one that was set counts */
    void (*on_stop)(void *data);
    void *on_stop_data;
};

static struct process *owner;

static struct inner *inner_of(const uv_loop_t *loop)
{
    return loop->internal_fields;
}

void loop_owner_set(struct process *process)
{
    owner = process;
}

struct process *loop_process(const uv_loop_t *loop)
{
    return inner_of(loop)->process;
}

bool loop_is_stopped(const uv_loop_t *loop)
{
    return inner_of(loop)->stopped;
}

void loop_on_stop(uv_loop_t *loop, void (*stopped)(void *data), void *data)
{
    inner_of(loop)->on_stop = stopped;
    inner_of(loop)->on_stop_data = data;
}

/* ---- a turn */

void uv_update_time(uv_loop_t *loop)
{
    loop->time = machine_monotonic_us(inner_of(loop)->process->machine) / 1000;
}

static uv_timer_t *due_timer(const struct inner *inner)
{
    return inner->timers;
}

static bool run_timers(struct inner *inner)
{
    bool any = false;
    for (;;) {
        uv_timer_t *timer = due_timer(inner);
        if (timer == NULL || timer->timeout > inner->loop->time) return any;
        any = true;
        uv_timer_stop(timer);
        if (timer->repeat != 0)
            uv_timer_start(timer, timer->timer_cb, timer->repeat, timer->repeat);
        inner->firing = timer;
        timer->timer_cb(timer);
        inner->firing = NULL;
    }
}

static bool run_tasks(struct inner *inner)
{
    bool any = false;
    while (inner->tasks.length > 0) {
        struct task *task = g_queue_pop_head(&inner->tasks);
        any = true;
        task->run(task->data);
        g_free(task);
    }
    for (guint i = 0; i < inner->asyncs->len; i++) {
        uv_async_t *async = inner->asyncs->pdata[i];
        if (!async->pending) continue;
        any = true;
        async->pending = 0;
        async->async_cb(async);
    }
    return any;
}

static bool run_closings(struct inner *inner)
{
    bool any = false;
    while (inner->closing->len > 0) {
        uv_handle_t *handle = g_ptr_array_steal_index(inner->closing, 0);
        any = true;
        if (handle->close_cb != NULL) handle->close_cb(handle);
    }
    return any;
}

static void run_prepares(struct inner *inner)
{
    for (guint i = 0; i < inner->prepares->len; i++) {
        uv_prepare_t *prepare = inner->prepares->pdata[i];
        prepare->prepare_cb(prepare);
    }
}

static void run_checks(struct inner *inner)
{
    for (guint i = 0; i < inner->checks->len; i++) {
        uv_check_t *check = inner->checks->pdata[i];
        check->check_cb(check);
    }
}

static void set_wake(struct inner *inner);

struct wake {
    uv_loop_t *loop;
    unsigned number;
};

static void on_wake(void *data)
{
    struct wake *wake = data;
    struct inner *inner = inner_of(wake->loop);
    if (wake->number == inner->wakes) {
        inner->wake_at = MOMENT_NEVER;
        loop_turn(wake->loop, NULL, NULL);
    }
    g_free(wake);
}

static void set_wake(struct inner *inner)
{
    const uv_timer_t *timer = due_timer(inner);
    if (timer == NULL) return;
    moment at = machine_when_monotonic(inner->process->machine, timer->timeout * 1000);
    if (at >= inner->wake_at) return;
    struct wake *wake = g_new(struct wake, 1);
    wake->loop = inner->loop;
    wake->number = ++inner->wakes;
    inner->wake_at = at;
    world_timer_at(at, inner->process, on_wake, g_free, wake);
}

static bool has_tasks(const struct inner *inner)
{
    for (guint i = 0; i < inner->asyncs->len; i++)
        if (((const uv_async_t *)inner->asyncs->pdata[i])->pending) return true;
    return inner->tasks.length > 0 || inner->closing->len > 0;
}

/* Runs turns until the loop would block. No time passes meanwhile. */
static void turn(struct inner *inner)
{
    for (unsigned i = 0;; i++) {
        g_assert(i < TURNS_MAX);
        bool again = run_timers(inner);
        run_prepares(inner);
        again = run_tasks(inner) || again;
        run_checks(inner);
        again = run_closings(inner) || again;
        if (inner->stopped) return;
        const uv_timer_t *timer = due_timer(inner);
        bool due = timer != NULL && timer->timeout <= inner->loop->time;
        if (!again && !due && !has_tasks(inner)) return;
    }
}

void loop_turn(uv_loop_t *loop, void (*io)(void *data), void *data)
{
    struct inner *inner = inner_of(loop);
    if (inner->stopped) return;
    if (inner->turning) { /* as if it had been ready in the same turn */
        if (io != NULL) io(data);
        return;
    }
    inner->turning = true;
    uv_update_time(loop);
    if (io != NULL) io(data);
    run_checks(inner);
    run_closings(inner);
    if (!inner->stopped) turn(inner);
    inner->turning = false;
    if (inner->stopped && !inner->stop_requested) {
        inner->stop_requested = true;
        if (inner->on_stop != NULL) inner->on_stop(inner->on_stop_data);
        return; /* which may have freed the loop */
    }
    set_wake(inner);
}

struct turn_later {
    uv_loop_t *loop;
    void (*io)(void *data);
    void (*discard)(void *data);
    void *data;
};

static void on_turn_later(void *data)
{
    struct turn_later *later = data;
    loop_turn(later->loop, later->io, later->data);
    g_free(later);
}

static void discard_turn_later(void *data)
{
    struct turn_later *later = data;
    if (later->discard != NULL) later->discard(later->data);
    g_free(later);
}

void loop_turn_in(uv_loop_t *loop, moment delay, void (*io)(void *data),
                  void (*discard)(void *data), void *data)
{
    struct turn_later *later = g_new(struct turn_later, 1);
    *later = (struct turn_later){loop, io, discard, data};
    world_in(delay, inner_of(loop)->process, on_turn_later, discard_turn_later, later);
}

/* ---- loops */

int uv_loop_init(uv_loop_t *loop)
{
    void *data = loop->data;
    memset(loop, 0, sizeof *loop);
    loop->data = data;
    struct inner *inner = g_new0(struct inner, 1);
    inner->loop = loop;
    inner->process = owner;
    inner->prepares = g_ptr_array_new();
    inner->checks = g_ptr_array_new();
    inner->asyncs = g_ptr_array_new();
    inner->signals = g_ptr_array_new();
    inner->closing = g_ptr_array_new();
    inner->wake_at = MOMENT_NEVER;
    loop->internal_fields = inner;
    uv_update_time(loop);
    return 0;
}

int uv_loop_close(uv_loop_t *loop)
{
    (void)loop; /* left to loop_free, because its owner is still looked up */
    return 0;
}

void loop_free(uv_loop_t *loop)
{
    struct inner *inner = inner_of(loop);
    g_ptr_array_unref(inner->prepares);
    g_ptr_array_unref(inner->checks);
    g_ptr_array_unref(inner->asyncs);
    g_ptr_array_unref(inner->signals);
    g_ptr_array_unref(inner->closing);
    g_queue_clear_full(&inner->tasks, g_free);
    g_free(inner);
    loop->internal_fields = NULL;
}

/* Only used while a part closes: runs until no callback is left. */
int uv_run(uv_loop_t *loop, uv_run_mode mode)
{
    struct inner *inner = inner_of(loop);
    (void)mode;
    while (run_tasks(inner) || run_closings(inner)) {}
    return 0;
}

void uv_stop(uv_loop_t *loop)
{
    inner_of(loop)->stopped = true;
}

uint64_t uv_now(const uv_loop_t *loop)
{
    return loop->time;
}

uint64_t uv_hrtime(void)
{
    const struct process *process = world_current();
    return process != NULL ? machine_monotonic_us(process->machine) * 1000 : world_now() * 1000;
}

/* ---- handles */

static void open_handle(uv_loop_t *loop, void *handle)
{
    uv_handle_t *opened = handle;
    opened->loop = loop;
    opened->type = UV_HANDLE;
    opened->flags = 0;
    opened->close_cb = NULL;
}

static void activate(GPtrArray *list, void *handle)
{
    uv_handle_t *opened = handle;
    if (opened->flags & HANDLE_ACTIVE) return;
    opened->flags |= HANDLE_ACTIVE;
    g_ptr_array_add(list, handle);
}

static void deactivate(GPtrArray *list, void *handle)
{
    uv_handle_t *opened = handle;
    opened->flags &= ~(unsigned)HANDLE_ACTIVE;
    g_ptr_array_remove(list, handle);
}

int uv_is_active(const uv_handle_t *handle)
{
    return (handle->flags & HANDLE_ACTIVE) != 0;
}

int uv_is_closing(const uv_handle_t *handle)
{
    return (handle->flags & HANDLE_CLOSING) != 0;
}

void uv_close(uv_handle_t *handle, uv_close_cb close_cb)
{
    struct inner *inner = inner_of(handle->loop);
    GPtrArray *const lists[] = {inner->prepares, inner->checks, inner->asyncs, inner->signals};
    g_assert(!(handle->flags & HANDLE_CLOSING));
    if (handle->type == UV_TIMER) uv_timer_stop((uv_timer_t *)handle);
    for (size_t i = 0; i < G_N_ELEMENTS(lists); i++)
        g_ptr_array_remove(lists[i], handle);
    handle->flags = HANDLE_CLOSING;
    handle->close_cb = close_cb;
    g_ptr_array_add(inner->closing, handle);
}

static void **next_of(uv_timer_t *timer)
{
    return &timer->u.reserved[0];
}

int uv_timer_init(uv_loop_t *loop, uv_timer_t *timer)
{
    open_handle(loop, timer);
    timer->type = UV_TIMER;
    timer->repeat = 0;
    return 0;
}

int uv_timer_start(uv_timer_t *timer, uv_timer_cb cb, uint64_t timeout, uint64_t repeat)
{
    struct inner *inner = inner_of(timer->loop);
    if (timer->flags & HANDLE_CLOSING) return UV_EINVAL;
    g_assert(timer != inner->firing || timeout > 0); /* would starve the loop before libuv 1.45 */
    uv_timer_stop(timer);
    timer->timer_cb = cb;
    timer->timeout = timer->loop->time + timeout;
    timer->repeat = repeat;
    timer->flags |= HANDLE_ACTIVE;
    void **link = &inner->timers;
    while (*link != NULL && ((uv_timer_t *)*link)->timeout <= timer->timeout)
        link = next_of(*link);
    *next_of(timer) = *link;
    *link = timer;
    if (!inner->turning) set_wake(inner);
    return 0;
}

int uv_timer_stop(uv_timer_t *timer)
{
    if (!(timer->flags & HANDLE_ACTIVE)) return 0;
    timer->flags &= ~(unsigned)HANDLE_ACTIVE;
    void **link = &inner_of(timer->loop)->timers;
    while (*link != timer)
        link = next_of(*link);
    *link = *next_of(timer);
    return 0;
}

int uv_prepare_init(uv_loop_t *loop, uv_prepare_t *prepare)
{
    open_handle(loop, prepare);
    return 0;
}

int uv_prepare_start(uv_prepare_t *prepare, uv_prepare_cb cb)
{
    prepare->prepare_cb = cb;
    activate(inner_of(prepare->loop)->prepares, prepare);
    return 0;
}

int uv_prepare_stop(uv_prepare_t *prepare)
{
    deactivate(inner_of(prepare->loop)->prepares, prepare);
    return 0;
}

int uv_check_init(uv_loop_t *loop, uv_check_t *check)
{
    open_handle(loop, check);
    return 0;
}

int uv_check_start(uv_check_t *check, uv_check_cb cb)
{
    check->check_cb = cb;
    activate(inner_of(check->loop)->checks, check);
    return 0;
}

int uv_async_init(uv_loop_t *loop, uv_async_t *async, uv_async_cb cb)
{
    open_handle(loop, async);
    async->async_cb = cb;
    async->pending = 0;
    activate(inner_of(loop)->asyncs, async);
    return 0;
}

int uv_async_send(uv_async_t *async)
{
    async->pending = 1;
    if (!inner_of(async->loop)->turning) loop_turn_in(async->loop, 0, NULL, NULL, NULL);
    return 0;
}

void uv_ref(uv_handle_t *handle)
{
    (void)handle; /* simulated loops do not end by themselves */
}

void uv_unref(uv_handle_t *handle)
{
    (void)handle;
}

int uv_signal_init(uv_loop_t *loop, uv_signal_t *signal)
{
    open_handle(loop, signal);
    return 0;
}

int uv_signal_start(uv_signal_t *signal, uv_signal_cb cb, int number)
{
    signal->signal_cb = cb;
    signal->signum = number;
    activate(inner_of(signal->loop)->signals, signal);
    return 0;
}

struct signalled {
    uv_loop_t *loop;
    int number;
};

static void on_signal(void *data)
{
    struct signalled *signalled = data;
    const struct inner *inner = inner_of(signalled->loop);
    for (guint i = 0; i < inner->signals->len; i++) {
        uv_signal_t *signal = inner->signals->pdata[i];
        if (signal->signum == signalled->number) signal->signal_cb(signal, signalled->number);
    }
    g_free(signalled);
}

void loop_signal(uv_loop_t *loop, int number)
{
    struct signalled *signalled = g_new(struct signalled, 1);
    *signalled = (struct signalled){loop, number};
    loop_turn_in(loop, 0, on_signal, g_free, signalled);
}

/* ---- work: done at once, told in the next turn */

static void finish_work(void *data)
{
    uv_work_t *work = data;
    work->after_work_cb(work, 0);
}

int uv_queue_work(uv_loop_t *loop, uv_work_t *work, uv_work_cb cb, uv_after_work_cb after)
{
    struct inner *inner = inner_of(loop);
    struct task *task = g_new(struct task, 1);
    work->loop = loop;
    work->after_work_cb = after;
    cb(work);
    *task = (struct task){finish_work, work};
    g_queue_push_tail(&inner->tasks, task);
    if (!inner->turning) loop_turn_in(loop, 0, NULL, NULL, NULL);
    return 0;
}

const char *uv_strerror(int status)
{
    (void)status;
    return "a simulated error";
}
