#include "tests/simulation/programs.h"
#include "lib/base/each.h"
#include "tests/simulation/callers.h"
#include "tests/simulation/coverage.h"
#include "tests/simulation/kernel_internal.h"
#include "tests/simulation/traders.h"
#include <fcntl.h>
#include <inttypes.h>
#include <sys/socket.h>
#include <unistd.h>

#define READS_LATE (8 * SECOND)
#define TRACED_BYTES 300 /* of a line */

struct program {
    struct agent_node *node;
    struct warden_identity identity;
    uint64_t habits;  /* a random number */
    int fd, agent_fd; /* the ends of its channel, or -1; the warden would hold the second one */
    uv_poll_t *poll;  /* by which the agent watches its end, or NULL */
    int poll_events;
    struct channel_reader reader;
    GString *output; /* that its socket has not taken yet */
    bool will_read, has_read, has_crashed;
    unsigned version;      /* its state: see state_checks.h */
    struct trader *trader; /* or NULL; it has a state of its own */
};

static struct {
    GPtrArray *all;         /* struct program, owned */
    struct program *opened; /* the one whose channel the agent is being given */
} programs;

static void close_channel(struct program *program)
{
    if (program->fd < 0) return;
    close(program->fd);
    close(program->agent_fd);
    program->fd = program->agent_fd = -1;
}

static void program_free(void *data)
{
    struct program *program = data;
    close_channel(program);
    channel_reader_close(&program->reader);
    g_string_free(program->output, TRUE);
    trader_free(program->trader);
    g_free(program);
}

void programs_open(void)
{
    programs.all = g_ptr_array_new_with_free_func(program_free);
}

void programs_close(void)
{
    g_ptr_array_unref(programs.all);
}

static struct program *find(unsigned node, const char *name, uint64_t epoch, uint32_t incarnation)
{
    for (guint i = programs.all->len; i > 0; i--) {
        struct program *program = programs.all->pdata[i - 1];
        if (program->identity.epoch == epoch && program->identity.incarnation == incarnation &&
            program->node->number == node && strcmp(program->identity.name, name) == 0)
            return program;
    }
    return NULL;
}

/* Returns its main process, or NULL if that has ended. */
static const struct task *task_of(const struct program *program)
{
    const struct cgroup *cgroup = kernel_find_cgroup(program->node->kernel, &program->identity);
    if (cgroup == NULL) return NULL;
    EACH_POINTER (const struct task, task, cgroup->tasks)
        if (task->main) return task;
    return NULL;
}

void programs_add(struct agent_node *node, const struct warden_identity *identity,
                  char *const *variables)
{
    if (find(node->number, identity->name, identity->epoch, identity->incarnation) != NULL) return;
    g_autofree char *words = g_strdup_printf("%s/%" PRIu64 "/%u/habits", identity->name,
                                             identity->epoch, identity->incarnation);
    struct program *program = g_new(struct program, 1);
    *program = (struct program){
        .node = node, .identity = *identity, .habits = random_of(words), .fd = -1, .agent_fd = -1};
    channel_reader_open(&program->reader);
    program->output = g_string_new(NULL);
    program->trader =
        trader_new(identity->name, g_environ_getenv((char **)variables, "BROOD_HANDOFF") != NULL);
    g_ptr_array_add(programs.all, program);
}

int programs_open_channel(const struct agent_node *node, const struct warden_identity *identity)
{
    struct program *program =
        find(node->number, identity->name, identity->epoch, identity->incarnation);
    if (program == NULL || task_of(program) == NULL) return -1;
    if (program->fd < 0) {
        int pair[2];
        if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, pair) != 0)
            g_error("cannot create a channel: %s", g_strerror(errno));
        program->fd = pair[0];
        program->agent_fd = pair[1];
    }
    programs.opened = program;
    return fcntl(program->agent_fd, F_DUPFD_CLOEXEC, 0);
}

void programs_end(const struct task *task)
{
    struct program *program = find(task->node, task->name, task->epoch, task->incarnation);
    if (program != NULL) close_channel(program);
}

/* ---- what a program does */

static void wake_agent(struct program *program);
static void wake_programs(const uv_loop_t *loop);

static bool has_input(int fd)
{
    char byte;
    return fd >= 0 && recv(fd, &byte, 1, MSG_PEEK) == 1;
}

static void flush_output(struct program *program)
{
    if (program->output->len == 0 || program->fd < 0) return;
    ssize_t size = send(program->fd, program->output->str, program->output->len, MSG_NOSIGNAL);
    if (size < 0 && errno != EAGAIN) g_error("cannot write to a channel: %s", g_strerror(errno));
    g_string_erase(program->output, 0, MAX(size, 0));
}

static void poll_channel(void *data)
{
    struct program *program = data;
    uv_poll_t *poll = program->poll;
    if (poll == NULL) return;
    poll->poll_cb(poll, 0, UV_READABLE | UV_WRITABLE);
    if (program->trader == NULL) return;
    /* Its lines may be more than a socket holds, or than the agent reads at once. */
    flush_output(program);
    wake_programs(poll->loop);
    if ((program->poll_events & UV_READABLE) && has_input(program->agent_fd)) wake_agent(program);
}

static void wake_agent(struct program *program)
{
    if (program->poll != NULL) loop_turn_in(program->poll->loop, 100, poll_channel, NULL, program);
}

static void write_line(const struct program *program, const char *line)
{
    g_string_append(program->output, line);
}

/* `members` are further ones of the line, each after a comma. */
static void respond(const struct program *program, const struct channel_line *request,
                    const char *type, const char *members)
{
    g_autofree char *line =
        g_strdup_printf("{\"type\":\"%s\",\"id\":%" PRIu64 "%s}\n", type, request->id, members);
    write_line(program, line);
}

static void change_state(struct program *program, struct counter_attempt *attempt,
                         uint64_t alarm_at_ms)
{
    program->version = version_add((struct state_version){
        .parent = program->version, .attempt = attempt, .alarm_at_ms = alarm_at_ms});
}

static void respond_with_state(const struct program *program, const struct channel_line *request,
                               const char *type)
{
    g_autofree char *members = g_strdup_printf(",\"state\":%u", program->version);
    respond(program, request, type, members);
}

static void handle_call(struct program *program, const struct channel_line *call)
{
    struct counter_attempt *attempt = callers_attempt(strtoul(call->body.text, NULL, 10));
    g_autoptr(GString) members = g_string_new(NULL);
    if (attempt->operation->adds) {
        uint64_t alarm_at_ms = version_get(program->version)->alarm_at_ms;
        if (alarm_at_ms == 0 && attempt->operation->alarm_at_ms != 0) {
            alarm_at_ms = attempt->operation->alarm_at_ms;
            g_string_append_printf(members, ",\"alarm_at\":%" PRIu64, alarm_at_ms);
        }
        change_state(program, attempt, alarm_at_ms);
        g_string_append_printf(members, ",\"state\":%u", program->version);
    }
    if (program->habits / 1000 % 2 == 0) {
        g_string_append_printf(members, ",\"body\":%u", program->version);
        respond(program, call, "reply", members->str);
        return;
    }
    /* As the libraries do. */
    g_autofree char *group =
        g_strdup_printf("[{\"type\":\"save\",\"calls\":[]%s},"
                        "{\"type\":\"reply\",\"id\":%" PRIu64 ",\"body\":%u}]\n",
                        members->str, call->id, program->version);
    write_line(program, group);
}

static void handle_handoff(struct program *program, const struct channel_line *request)
{
    switch (program->habits / 100 % 10) {
    case 0: break;
    case 1: respond(program, request, "restart", ""); break;
    case 2: respond(program, request, "ignore", ""); break;
    default:
        /* The state of a counter changes only in calls and alarms. */
        if (!callers_use(program->identity.name)) change_state(program, NULL, 0);
        respond_with_state(program, request, "resume");
    }
}

static bool handle_line(const char *text, size_t size, void *data)
{
    struct program *program = data;
    struct fault fault = {.code = FAULT_NONE};
    g_autoptr(GArray) lines = channel_line_parse(text, size, &fault);
    if (lines == NULL) g_error("the agent wrote: %s", fault.detail);
    struct channel_line line = g_array_index(lines, struct channel_line, 0);
    size_t written = program->output->len;
    if (program->trader != NULL) {
        program->has_crashed = !trader_handle_line(program->trader, &line, program->output);
    } else if (strcmp(line.type, "end_handoff") == 0) {
        coverage_count(COVERED_HANDOFF_DELIVERED);
        program->version = (unsigned)strtoul(line.state.text, NULL, 10);
    } else if (strcmp(line.type, "message") == 0) {
        handle_call(program, &line);
    } else if (strcmp(line.type, "alarm") == 0) {
        coverage_count(COVERED_ALARM);
        if (state_checks_era() > 0) coverage_count(COVERED_ALARM_AFTER_RECOVERY);
        change_state(program, NULL, 0);
        respond_with_state(program, &line, "reply");
    } else if (line.id != 0) {
        handle_handoff(program, &line);
    }
    trace("n%u: %s reads %.*s, and writes %.*s", program->node->number, program->identity.name,
          (int)MIN(size, TRACED_BYTES), text,
          (int)MIN(strcspn(program->output->str + written, "\n"), TRACED_BYTES),
          program->output->str + written);
    return !program->has_crashed;
}

static void read_channel(void *data)
{
    struct program *program = data;
    const struct task *task = program->fd >= 0 ? task_of(program) : NULL;
    if (task == NULL || task->dying) return;
    if (program->node->machine.suspended || !task->executed) {
        world_in(100 * MILLISECOND, NULL, read_channel, NULL, program);
        return;
    }
    program->will_read = false;
    program->has_read = true;
    while (!program->has_crashed) {
        char bytes[4096];
        ssize_t size = read(program->fd, bytes, sizeof bytes);
        if (size <= 0) break;
        channel_reader_feed(&program->reader, bytes, (size_t)size, handle_line, program);
    }
    flush_output(program);
    wake_agent(program);
    if (program->has_crashed) kernel_crash(program->node->kernel, program->identity.name);
}

bool programs_prompt(const char *name)
{
    EACH_POINTER (struct program, program, programs.all) {
        if (program->fd < 0 || strcmp(program->identity.name, name) != 0) continue;
        const struct task *task = task_of(program);
        if (task == NULL || task->dying || !task->executed || program->node->machine.suspended ||
            program->has_crashed)
            continue;
        size_t written = program->output->len;
        trader_begin_business(program->trader, program->output);
        trace("n%u: %s writes %.*s", program->node->number, name,
              (int)MIN(strcspn(program->output->str + written, "\n"), TRACED_BYTES),
              program->output->str + written);
        flush_output(program);
        wake_agent(program);
        return true;
    }
    return false;
}

/* Some programs are slow to start, and any may stall for longer than a call's timeout. */
static moment draw_delay(const struct program *program)
{
    if (!program->has_read && program->habits % 20 == 0) return READS_LATE;
    bool stalls = random_happens(RANDOM_CALLS, 70);
    return random_below(RANDOM_CALLS, stalls ? 3 * SECOND : 100 * MILLISECOND);
}

static void wake_programs(const uv_loop_t *loop)
{
    EACH_POINTER (struct program, program, programs.all) {
        if (program->fd < 0 || program->will_read || &program->node->agent != loop_process(loop))
            continue;
        if (!has_input(program->fd)) continue;
        program->will_read = true;
        world_in(draw_delay(program), NULL, read_channel, NULL, program);
    }
}

/* ---- the handles of libuv that only agent/messages/channel.c uses */

int uv_poll_init(uv_loop_t *loop, uv_poll_t *poll, int fd)
{
    (void)fd;
    *poll = (uv_poll_t){.loop = loop, .type = UV_POLL, .u.reserved[0] = programs.opened};
    return 0;
}

int uv_poll_start(uv_poll_t *poll, int events, uv_poll_cb callback)
{
    struct program *program = poll->u.reserved[0];
    program->poll_events = events;
    poll->poll_cb = callback;
    program->poll = poll;
    wake_agent(program); /* for what the previous agent has not read */
    return 0;
}

int uv_poll_stop(uv_poll_t *poll)
{
    struct program *program = poll->u.reserved[0];
    program->poll = NULL;
    return 0;
}

int uv_idle_init(uv_loop_t *loop, uv_idle_t *idle)
{
    *idle = (uv_idle_t){.loop = loop, .type = UV_IDLE};
    return 0;
}

/* The callback writes the queued lines. */
static void run_idle(void *data)
{
    uv_idle_t *idle = data;
    if (idle->idle_cb != NULL) idle->idle_cb(idle);
    wake_programs(idle->loop);
}

int uv_idle_start(uv_idle_t *idle, uv_idle_cb callback)
{
    idle->idle_cb = callback;
    loop_turn_in(idle->loop, 0, run_idle, NULL, idle);
    return 0;
}

int uv_idle_stop(uv_idle_t *idle)
{
    idle->idle_cb = NULL;
    return 0;
}
