/* fuzz_warden.c — what an agent sends, as any bytes, to the warden's real handling of it: checks,
 * table, starts, stops, the lease and the news. Only the kernel's part is played here: processes
 * and cgroups are numbers.
 *
 * An input is a row of events: one byte says which, two how long the message is that follows. */
#include "agent/helpers/warden/dispatch.h"
#include "agent/helpers/warden/fence.h"
#include "agent/helpers/warden/freezes.h"
#include "agent/helpers/warden/guardian.h"
#include "agent/helpers/warden/kernel/cgroup.h"
#include "agent/helpers/warden/kernel/escaped.h"
#include "agent/helpers/warden/kernel/freezer.h"
#include "agent/helpers/warden/kernel/limits.h"
#include "agent/helpers/warden/kernel/members.h"
#include "agent/helpers/warden/kernel/spawn.h"
#include "agent/helpers/warden/link.h"
#include "agent/helpers/warden/loop.h"
#include "agent/helpers/warden/output_drain.h"
#include "agent/helpers/warden/process.h"
#include "agent/helpers/warden/start.h"
#include "agent/helpers/warden/stop.h"
#include "agent/helpers/warden/warden_log.h"
#include "lib/model/file_name.h"
#include "tests/fuzz/fuzz.h"
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum event {
    EVENT_MESSAGE,
    EVENT_END,
    EVENT_EMPTY,
    EVENT_TICK,
    EVENT_LATE_TICK,
    EVENT_NEW_AGENT,
    EVENT_EXECUTED,
    EVENTS
};

#define FENCE_LATE_MS 3600000 /* after any end of a lease */
#define FIRST_PID 1000000000  /* above any that is real */

static pid_t last_pid = FIRST_PID;
static bool populated;        /* whether a cgroup can be removed */
static unsigned frozen_count; /* open freezers */
static int agent = -1;        /* its end of the socket */

/* ---- the kernel's part */

int kill(pid_t pid, int number)
{
    g_assert(pid > FIRST_PID && pid <= last_pid && number >= 0 && number <= 64);
    return 0;
}

int sigqueue(pid_t pid, int number, const union sigval value)
{
    (void)value;
    return kill(pid, number);
}

pid_t spawn_clone(int cgroup, bool *shared)
{
    g_assert(cgroup >= 0);
    *shared = false;
    errno = EAGAIN;
    return last_pid % 7 == 0 ? (last_pid++, -1) : ++last_pid;
}

[[noreturn]] void spawn_run(const struct spawn *spawn)
{
    (void)spawn;
    g_assert_not_reached();
}

static int any_descriptor(void)
{
    return open("/dev/null", O_RDONLY | O_CLOEXEC);
}

int cgroup_make(const struct process *process)
{
    g_assert(strchr(file_name_of(process->identity.name).text, '/') == NULL);
    return any_descriptor();
}

void cgroup_kill(const struct process *process)
{
    g_assert(process->identity.slot != 0);
}

bool cgroup_remove(const struct process *process)
{
    (void)process;
    return !populated;
}

int cgroup_watch(const struct process *process)
{
    (void)process;
    return any_descriptor();
}

bool cgroup_is_populated(int watch)
{
    g_assert(watch >= 0);
    return populated;
}

bool cgroup_remove_tree(const struct process *process)
{
    return cgroup_remove(process);
}

uint64_t escaped_tag(const struct process *process)
{
    return process->identity.slot;
}

bool escaped_may_remain(const struct process *process)
{
    (void)process;
    return false;
}

void escaped_kill(const struct process *process)
{
    (void)process;
}

bool freezer_open(struct freezer *freezer, const struct process *process)
{
    g_assert(process_is_live(process) && freezer->count == 0);
    freezer->count = 1;
    frozen_count++;
    return true;
}

enum freezer_progress freezer_advance(struct freezer *freezer, const struct process *process)
{
    g_assert(process_is_live(process) && freezer->count == 1);
    return populated ? FREEZER_PENDING : FREEZER_FROZEN;
}

bool freezer_has_held(const struct freezer *freezer, const struct process *process)
{
    g_assert(process_is_live(process) && freezer->count == 1);
    return true;
}

void freezer_close(struct freezer *freezer, const struct process *process)
{
    g_assert(process_is_live(process) && freezer->count == 1);
    freezer->count = 0;
    frozen_count--;
}

void members_signal(const struct process *child, int number)
{
    g_assert(child->identity.slot != 0 && number > 0 && number <= 64);
}

unsigned members_name(const struct process *child, char *text, size_t size)
{
    g_assert(child->state == PROCESS_EXITED && size == WARDEN_LEFTOVER_SIZE);
    memset(text, 'x', size - 1);
    text[size - 1] = '\0';
    return populated;
}

bool cgroup_is_weak(void)
{
    return false;
}

bool limits_prepare(struct process *child, const struct warden_start *start, int cgroup)
{
    g_assert(cgroup >= 0);
    for (int i = 0; i < WARDEN_RESOURCES; i++)
        child->limits[i] = start->limits[i] != 0 ? WARDEN_CGROUP1 : WARDEN_UNLIMITED;
    errno = ENOSPC;
    return start->limits[WARDEN_PIDS] != 13;
}

bool limits_enter(const struct warden_start *start, const uint8_t limits[WARDEN_RESOURCES])
{
    (void)start;
    (void)limits;
    g_assert_not_reached();
}

struct oom_kills limits_count_oom_kills(const struct process *child)
{
    if (child->limits[WARDEN_MEMORY] == 0) return (struct oom_kills){WARDEN_OOM_NONE, 0};
    return (struct oom_kills){WARDEN_OOM_LIMIT, 1};
}

enum warden_force limits_mechanism(enum warden_resource resource)
{
    (void)resource;
    return WARDEN_CGROUP1;
}

void limits_remove(struct process *child)
{
    g_assert(child->identity.slot != 0);
}

void output_count(struct process *child)
{
    (void)child;
}

bool output_waits(const struct process *child)
{
    (void)child;
    return false;
}

const char *cgroup_path(void)
{
    return "/nowhere";
}

void guardian_set_deadline(uint64_t deadline_ms, bool fence_suspended)
{
    (void)fence_suspended;
    g_assert(deadline_ms != 0);
}

void log_line(enum log_level level, const char *format, ...)
{
    (void)level;
    (void)format; /* a million lines help nobody */
}

/* ---- the events */

static void open_agent(void)
{
    int pair[2];
    link_close();
    g_assert(frozen_count == 0);
    if (agent >= 0) close(agent);
    g_assert(socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, pair) == 0);
    agent = pair[1];
    link_open(pair[0], 0, fence_lease());
}

/* What the warden says must be whole messages of its own kinds. */
static void hear_news(void)
{
    union {
        struct warden_header header;
        uint8_t bytes[4096];
    } heard;
    for (ssize_t size; (size = recv(agent, &heard, sizeof heard, MSG_DONTWAIT)) > 0;) {
        g_assert((size_t)size == heard.header.size);
        g_assert(heard.header.kind >= WARDEN_HELLO && heard.header.kind != WARDEN_FORGET);
    }
    link_flush();
}

/* The first child that has a process, counted from the `at`th on. */
static struct process *find_process(unsigned at)
{
    struct process *found = NULL;
    for (struct process *child = table_next(NULL); child != NULL; child = table_next(child)) {
        bool has_process = child->state == PROCESS_STARTING || child->state == PROCESS_RUNNING;
        if (has_process && (found == NULL || at > 0)) {
            found = child;
            at -= at > 0;
        }
    }
    return found;
}

static void end_one(unsigned at)
{
    const struct process *child = find_process(at);
    if (child != NULL) g_assert(process_on_end(child->pid, -1, SIGKILL));
}

static void empty_all(void)
{
    populated = false;
    for (struct process *child = table_next(NULL); child != NULL; child = table_next(child))
        process_on_events(child);
}

static void check(void)
{
    unsigned live = 0;
    for (const struct process *child = table_next(NULL); child != NULL; child = table_next(child)) {
        live += child->state == PROCESS_STARTING || child->state == PROCESS_RUNNING ||
                child->state == PROCESS_EXITED;
        g_assert(table_find(&child->identity) == child); /* one of a name */
        g_assert(child->state < PROCESS_EXITED || table_find_pid(child->pid) == NULL);
    }
    g_assert(live == process_live_count());
}

static void happen(unsigned event, uint8_t *message, size_t size)
{
    uint64_t now_ms = clock_boot_ms();
    switch (event % EVENTS) {
    case EVENT_MESSAGE: dispatch(message, size); break;
    case EVENT_END:
        populated = size % 2 != 0;
        end_one((unsigned)size);
        break;
    case EVENT_EXECUTED:
        TABLE_EACH (process)
            start_on_outcome(process, true);
        break;
    case EVENT_EMPTY: empty_all(); break;
    case EVENT_TICK:
        stop_on_tick(now_ms);
        process_on_tick(now_ms);
        break;
    case EVENT_LATE_TICK:
        stop_on_tick(now_ms + FENCE_LATE_MS);
        freeze_on_tick(now_ms + FENCE_LATE_MS);
        g_assert(frozen_count == 0);
        process_on_tick(now_ms + FENCE_LATE_MS);
        break;
    default: open_agent(); break;
    }
    hear_news();
    check();
}

static void clear(void)
{
    while (find_process(0) != NULL)
        end_one(0);
    empty_all();
    for (struct process *child = table_next(NULL); child != NULL; child = table_next(child)) {
        struct warden_identity identity = child->identity;
        process_forget(&identity);
    }
    g_assert(table_count() == 0 && process_live_count() == 0 && frozen_count == 0);
    freeze_thaw_all();
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static alignas(8) uint8_t message[WARDEN_MESSAGE_SIZE_MAX + 8];
    static int highest = -1;
    if (agent < 0) {
        g_assert(loop_open() && start_open());
        fence_open(10000);
        open_agent();
    }
    while (size >= 3) {
        size_t length = MIN((size_t)(data[1] | data[2] << 8), size - 3);
        memcpy(message, data + 3, length);
        happen(data[0], message, length);
        data += 3 + length;
        size -= 3 + length;
    }
    clear();
    /* Everything that was opened is closed: the next descriptor is where it always was. */
    int next = any_descriptor();
    if (highest < 0) highest = next;
    g_assert(next <= highest);
    close(next);
    return 0;
}

/* ---- the seeds */

static void add(GByteArray *input, enum event event, const void *message, size_t size)
{
    uint8_t head[3] = {(uint8_t)event, (uint8_t)size, (uint8_t)(size >> 8)};
    g_byte_array_append(input, head, sizeof head);
    if (size > 0 && message != NULL) g_byte_array_append(input, message, (guint)size);
}

static struct warden_identity identity_of(const char *name)
{
    struct warden_identity identity = {.epoch = 5, .incarnation = 1};
    g_strlcpy(identity.name, name, sizeof identity.name);
    return identity;
}

static void add_start(GByteArray *input, const char *name, bool fence, bool channel)
{
    static const char strings[] = "/bin/sleep\0"
                                  "1000\0"
                                  "A=b\0"
                                  "/tmp";
    struct {
        struct warden_start start;
        char strings[sizeof strings];
    } message = {.start = {.identity = identity_of(name),
                           .argument_count = 2,
                           .variable_count = 1,
                           .ends_with_lease = fence,
                           .shutdown_ms = 100,
                           .stop_signal = SIGTERM,
                           .limits = {fence ? 1 << 20 : 0, 0, 9},
                           .channel = channel}};
    size_t size = sizeof message.start + sizeof strings;
    bool runner = strcmp(name, "runner") == 0;
    uint8_t bytes[sizeof message + sizeof(uint32_t)];
    memcpy(bytes + size, &(uint32_t){1000}, sizeof(uint32_t));
    if (runner) size += sizeof(uint32_t);
    message.start.header = warden_header(runner ? WARDEN_START_RUNNER : WARDEN_START, size);
    memcpy(bytes, &message.start, sizeof message.start);
    memcpy(bytes + sizeof message.start, strings, sizeof strings);
    add(input, EVENT_MESSAGE, bytes, size);
    if (!runner) add(input, EVENT_EXECUTED, NULL, 0);
}

static void add_stop(GByteArray *input, const char *name, int number)
{
    struct warden_stop stop = {.header = {WARDEN_STOP, sizeof stop},
                               .identity = identity_of(name),
                               .signal = number,
                               .kill_after_ms = 10};
    struct warden_signal signal = {
        .header = {WARDEN_SIGNAL, sizeof signal}, .identity = identity_of(name), .signal = SIGHUP};
    add(input, EVENT_MESSAGE, &signal, sizeof signal);
    add(input, EVENT_MESSAGE, &stop, sizeof stop);
}

static void add_freeze(GByteArray *input, enum warden_message_kind kind, const char *name)
{
    struct warden_freeze freeze = {.header = {kind, sizeof freeze}};
    g_strlcpy(freeze.name, name, sizeof freeze.name);
    add(input, EVENT_MESSAGE, &freeze, sizeof freeze);
}

static void add_lease(GByteArray *input, uint64_t end_ms)
{
    struct warden_lease lease = {
        .header = {WARDEN_LEASE, sizeof lease}, .end_ms = end_ms, .lease_ms = 10000};
    add(input, EVENT_MESSAGE, &lease, sizeof lease);
}

void fuzz_seed(GPtrArray *corpus)
{
    for (int i = 0; i < 4; i++) {
        g_autoptr(GByteArray) input = g_byte_array_new();
        struct warden_forget forget = {.header = {WARDEN_FORGET, sizeof forget},
                                       .identity = identity_of("web")};
        struct warden_header shutdown = {WARDEN_SHUTDOWN, sizeof shutdown};
        /* The lease outlasts an input. In every seed, its note would attract most mutations. */
        if (i == 0) add_lease(input, clock_boot_ms() + 3600000);
        add_start(input, "web", i % 2 == 0, i > 1);
        add_start(input, "db", true, i == 3);
        add_freeze(input, WARDEN_FREEZE, i < 2 ? "web" : "db");
        if (i == 0) add_freeze(input, WARDEN_THAW, "web");
        if (i % 2 == 1) add(input, EVENT_END, "xx", 2);
        struct warden_runner_request ask = {.header = {WARDEN_RUNNER_REQUEST, sizeof ask},
                                            .identity = identity_of("runner"),
                                            .request = RUNNER_RELOAD};
        add_start(input, "runner", true, false);
        add(input, EVENT_MESSAGE, &ask, sizeof ask);
        add_stop(input, "runner", SIGTERM);
        add_stop(input, "web", i < 2 ? SIGTERM : 0);
        add(input, i < 2 ? EVENT_TICK : EVENT_LATE_TICK, NULL, 0);
        add(input, EVENT_NEW_AGENT, NULL, 0);
        add(input, EVENT_END, "x", 1);
        add(input, EVENT_EMPTY, NULL, 0);
        add(input, EVENT_MESSAGE, &forget, sizeof forget);
        if (i == 0) add_lease(input, 0);
        add(input, EVENT_MESSAGE, &shutdown, sizeof shutdown);
        g_ptr_array_add(corpus, g_bytes_new(input->data, input->len));
    }
}
