#include "controlplane/consensus/loop_watch.h"

#include <string.h>
#include <time.h>

#define WINDOW_NS (10 * (uint64_t)1000000000)
/* The thread's processor time costs a system call, so short turns share one reading. A turn may be
 * charged with up to this much of those before it. */
#define READING_NS 1000000

/* In ns. */
struct longest {
    uint64_t turn, processor;
};

struct loop_watch {
    uv_prepare_t prepare;
    uv_loop_t *loop;
    uint64_t limit_ns;
    uint64_t turn_began, idle; /* ns; `idle` as libuv counts it, when the turn began */
    uint64_t processor;        /* ns that this thread had run at the last reading */
    uint64_t unread;           /* ns of turns since then */
    enum loop_work work;
    uint64_t work_began;
    uint64_t spent[LOOP_WORKS]; /* ns, in this turn; without LOOP_OTHER */
    bool turned;                /* there was a turn before */
    uint64_t window_began;
    struct longest longest[2]; /* in this window, and in the one before */
};

static const char *const names[LOOP_WORKS] = {
    [LOOP_OTHER] = "log, network and timers", [LOOP_WAITING] = "waiting for readers of the state",
    [LOOP_APPLYING] = "applying entries",     [LOOP_RESPONDING] = "responding",
    [LOOP_SNAPSHOT] = "taking a snapshot",    [LOOP_DECIDING] = "leader decisions",
    [LOOP_PROPOSING] = "proposing",
};

static uint64_t processor_ns(void)
{
    struct timespec spent;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &spent);
    return (uint64_t)spent.tv_sec * 1000000000 + (uint64_t)spent.tv_nsec;
}

char *loop_watch_sentence(uint64_t busy_us, uint64_t processor_us,
                          const uint64_t spent_us[LOOP_WORKS])
{
    GString *text = g_string_new(NULL);
    bool reported[LOOP_WORKS] = {false};
    g_string_append_printf(text,
                           "the event loop was blocked for %" G_GUINT64_FORMAT
                           " ms (%" G_GUINT64_FORMAT " ms of CPU time)",
                           busy_us / 1000, processor_us / 1000);
    for (int count = 0; count < LOOP_WORKS; count++) { /* longest first */
        int most = -1;
        for (int i = 0; i < LOOP_WORKS; i++)
            if (!reported[i] && (most < 0 || spent_us[i] > spent_us[most])) most = i;
        if (spent_us[most] < 1000) break;
        reported[most] = true;
        g_string_append_printf(text, "%s%s %" G_GUINT64_FORMAT " ms", count == 0 ? ": " : ", ",
                               names[most], spent_us[most] / 1000);
    }
    return g_string_free(text, FALSE);
}

void loop_watch_begin(struct loop_watch *watch, enum loop_work work)
{
    if (watch == NULL) return;
    uint64_t now = uv_hrtime();
    watch->spent[watch->work] += now - watch->work_began;
    watch->work = work;
    watch->work_began = now;
}

static void record_turn(struct loop_watch *watch, uint64_t now, uint64_t busy, uint64_t processor)
{
    struct longest *longest = watch->longest;
    if (now - watch->window_began >= WINDOW_NS) {
        watch->window_began = now;
        longest[1] = longest[0];
        longest[0] = (struct longest){0};
    }
    longest[0].turn = MAX(longest[0].turn, busy);
    longest[0].processor = MAX(longest[0].processor, processor);
}

static void log_turn(const struct loop_watch *watch, uint64_t busy, uint64_t processor)
{
    uint64_t spent_us[LOOP_WORKS] = {0};
    uint64_t named = 0;
    for (int i = LOOP_OTHER + 1; i < LOOP_WORKS; i++) {
        spent_us[i] = watch->spent[i] / 1000;
        named += watch->spent[i];
    }
    /* The rest of the busy time belongs to no named kind of work. */
    spent_us[LOOP_OTHER] = busy > named ? (busy - named) / 1000 : 0;
    g_autofree char *sentence = loop_watch_sentence(busy / 1000, processor / 1000, spent_us);
    g_warning("%s", sentence);
}

static uint64_t time_on_processor(struct loop_watch *watch, uint64_t busy)
{
    watch->unread += busy;
    if (watch->unread < READING_NS) return busy;
    uint64_t before = watch->processor;
    watch->processor = processor_ns();
    watch->unread = 0;
    return MIN(watch->processor - before, busy);
}

static void on_prepare(uv_prepare_t *prepare)
{
    struct loop_watch *watch = prepare->data;
    loop_watch_begin(watch, LOOP_OTHER);
    uint64_t now = watch->work_began;
    uint64_t idle = uv_metrics_idle_time(watch->loop);
    if (watch->turned) {
        uint64_t passed = now - watch->turn_began, waited = idle - watch->idle;
        uint64_t busy = passed > waited ? passed - waited : 0;
        uint64_t ran = time_on_processor(watch, busy);
        record_turn(watch, now, busy, ran);
        if (busy > watch->limit_ns) log_turn(watch, busy, ran);
    } else {
        watch->processor = processor_ns();
    }
    watch->turned = true;
    watch->turn_began = now;
    watch->idle = idle;
    memset(watch->spent, 0, sizeof watch->spent);
}

struct loop_watch *loop_watch_open(uv_loop_t *loop, unsigned limit_ms)
{
    struct loop_watch *watch = g_new0(struct loop_watch, 1);
    watch->loop = loop;
    watch->limit_ns = (uint64_t)limit_ms * 1000000;
    watch->work_began = watch->window_began = uv_hrtime();
    uv_loop_configure(loop, UV_METRICS_IDLE_TIME);
    uv_prepare_init(loop, &watch->prepare);
    watch->prepare.data = watch;
    uv_prepare_start(&watch->prepare, on_prepare);
    uv_unref((uv_handle_t *)&watch->prepare);
    return watch;
}

void loop_watch_close(struct loop_watch *watch)
{
    if (watch != NULL) uv_close((uv_handle_t *)&watch->prepare, NULL);
}

void loop_watch_free(struct loop_watch *watch)
{
    g_free(watch);
}

uint64_t loop_watch_longest_us(const struct loop_watch *watch)
{
    return MAX(watch->longest[0].turn, watch->longest[1].turn) / 1000;
}

uint64_t loop_watch_longest_processor_us(const struct loop_watch *watch)
{
    return MAX(watch->longest[0].processor, watch->longest[1].processor) / 1000;
}
