#include "agent/helpers/warden/link.h"
#include "agent/helpers/warden/freezes.h"
#include "agent/helpers/warden/kernel/cgroup.h"
#include "agent/helpers/warden/kernel/limits.h"
#include "agent/helpers/warden/loop.h"
#include "agent/helpers/warden/warden_log.h"
#include <errno.h>
#include <linux/sockios.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#define RETRY_MS 10 /* after ETOOMANYREFS, whose end no event signals */

/* What a new agent receives, in this order. */
enum phase { PHASE_HELLO, PHASE_CONTROLLERS, PHASE_CHILDREN, PHASE_READY, PHASE_EVENTS };

static struct {
    int socket; /* -1: no agent is there */
    enum phase phase;
    uint64_t read_ms; /* see link_read_ms */
    bool blocked, fenced_unsent, refusal_unsent, watchdog_unsent;
    struct warden_hello hello;
    struct warden_watchdog watchdog; /* all zero before link_notify_watchdog */
    struct warden_not_started refusal;
} agent = {.socket = -1};

/* Unsent responses, oldest first. No request is read while there are any, so each freeze adds at
 * most one, and so does the last request. */
static struct {
    unsigned count;
    struct warden_freeze list[WARDEN_FREEZES_MAX + 1];
} answers;

static alignas(8) uint8_t buffer[WARDEN_MESSAGE_SIZE_MAX];

static void set_blocked(bool blocked, uint32_t wanted)
{
    agent.blocked = blocked;
    loop_change(agent.socket, wanted, SOURCE_AGENT, 0);
}

static void note_if_read(void)
{
    if (link_is_read()) agent.read_ms = clock_boot_ms();
}

/* False: the socket is full, try again later. A message to a dead agent counts as sent. */
static bool send_with(const void *message, size_t size, const int *descriptors, size_t count)
{
    struct iovec part = {.iov_base = (void *)message, .iov_len = size};
    struct msghdr header = {.msg_iov = &part, .msg_iovlen = 1};
    union {
        struct cmsghdr header;
        char space[CMSG_SPACE(3 * sizeof(int))];
    } control;
    if (count > 0) {
        memset(&control, 0, sizeof control);
        control.header.cmsg_len = CMSG_LEN(count * sizeof(int));
        control.header.cmsg_level = SOL_SOCKET;
        control.header.cmsg_type = SCM_RIGHTS;
        memcpy(CMSG_DATA(&control.header), descriptors, count * sizeof(int));
        header.msg_control = &control;
        header.msg_controllen = CMSG_SPACE(count * sizeof(int));
    }
    note_if_read();
    if (sendmsg(agent.socket, &header, MSG_DONTWAIT | MSG_NOSIGNAL) >= 0) return true;
    switch (errno) {
    case EAGAIN:
    case ENOBUFS:
    case ENOMEM: set_blocked(true, EPOLLOUT); return false;
    case ETOOMANYREFS:
        set_blocked(true, 0);
        loop_wake_at(clock_boot_ms() + RETRY_MS);
        return false;
    case EPIPE:
    case ECONNRESET: return true; /* its end will be seen as an event */
    default: log_warning("cannot send to the agent: %s", log_why(errno)); return true;
    }
}

/* Attaches the descriptors of `process`, if it is not NULL and still has them. */
static bool send_message(const void *message, size_t size, const struct process *process)
{
    if (process == NULL || process->output[0] < 0) return send_with(message, size, NULL, 0);
    const int descriptors[3] = {process->output[0], process->output[1], process->channel};
    return send_with(message, size, descriptors, process->channel < 0 ? 2 : 3);
}

static bool send_child(struct process *process)
{
    struct warden_child message = {
        .header = warden_header(WARDEN_CHILD, sizeof message),
        .identity = process->identity,
        .pid = process->pid,
        .exec_done = process->exec_done,
        .stopping = process->stopping,
        .started_ms = process->started_ms,
        .ended = process->state >= PROCESS_EXITED,
    };
    memcpy(message.limits, process->limits, sizeof process->limits);
    if (!send_message(&message, sizeof message, process)) return false;
    process->unsent &= (uint16_t)~(UNSENT_CHILD | UNSENT_STARTED);
    return true;
}

static bool send_started(const struct process *process)
{
    struct warden_started message = {
        .header = warden_header(WARDEN_STARTED, sizeof message),
        .identity = process->identity,
        .pid = process->pid,
        .started_ms = process->started_ms,
    };
    memcpy(message.limits, process->limits, sizeof process->limits);
    return send_message(&message, sizeof message, process);
}

static bool send_not_started(const struct process *process)
{
    struct warden_not_started message = {
        .header = warden_header(WARDEN_NOT_STARTED, sizeof message),
        .identity = process->identity,
        .step = process->failed_step,
        .error = process->end->failed_error,
    };
    return send_message(&message, sizeof message, NULL);
}

static bool send_exited(const struct process *process, enum warden_message_kind kind)
{
    struct warden_exited message = {
        .header = warden_header(kind, sizeof message),
        .identity = process->identity,
        .code = process->end->code,
        .signal = process->end->signal,
        .fenced = process->fenced,
        .stopped = process->stopping,
        .ended_ms = process->end->ended_ms,
        .oom = process->end->oom,
        .oom_kills = process->end->oom_kills,
        .late = process->end->late,
        .limit_ms =
            process->end->late ? (int64_t)(process->end->kill_ms - process->end->stop_ms) : 0,
        .sent_signal = process->end->sent_signal,
        .leftover_count = process->end->leftover_count,
    };
    memcpy(message.leftover_names, process->end->leftover_names, sizeof message.leftover_names);
    return send_message(&message, sizeof message, NULL);
}

static bool send_unkillable(const struct process *process)
{
    struct warden_unkillable message = {
        .header = warden_header(WARDEN_UNKILLABLE, sizeof message),
        .identity = process->identity,
    };
    return send_message(&message, sizeof message, NULL);
}

/* Nothing is sent if the socket has been closed since. */
static bool send_notify(const struct process *process)
{
    struct warden_notify message = {
        .header = warden_header(WARDEN_NOTIFY, sizeof message),
        .identity = process->identity,
    };
    if (process->notify < 0) return true;
    return send_with(&message, sizeof message, &process->notify, 1);
}

static bool send_connected(const struct process *process)
{
    struct warden_notify message = {
        .header = warden_header(WARDEN_CONNECTED, sizeof message),
        .identity = process->identity,
    };
    const int descriptors[2] = {process->connection, process->channel_peer};
    if (process->connection < 0) return true;
    return send_with(&message, sizeof message, descriptors, 2);
}

static bool send_lost(struct process *process)
{
    struct warden_lost message = {
        .header = warden_header(WARDEN_LOST, sizeof message),
        .identity = process->identity,
        .bytes = process->end->lost,
    };
    if (!send_message(&message, sizeof message, NULL)) return false;
    process->end->lost = 0;
    return true;
}

/* Sends the message of one UNSENT_ flag if it is due. Returns false if the socket is full. */
static bool send_if_due(struct process *process, unsigned flag)
{
    if (flag == UNSENT_LOST) {
        /* Report lost output before the exit: afterwards the agent may ignore it. */
        bool is_due = process->end->lost > 0 && process->unsent & (UNSENT_LOST | UNSENT_EXITED);
        if (!is_due) return true;
        return send_lost(process);
    }
    switch (process->unsent & flag) {
    case UNSENT_STARTED: return send_started(process);
    case UNSENT_CONNECTED: return send_connected(process);
    case UNSENT_NOTIFY: return send_notify(process);
    case UNSENT_NOT_STARTED: return send_not_started(process);
    case UNSENT_EXITED: return send_exited(process, WARDEN_EXITED);
    case UNSENT_UNKILLABLE: return send_unkillable(process);
    case UNSENT_EMPTY: return send_exited(process, WARDEN_EMPTY);
    default: return true;
    }
}

/* Sends in the order of a child's life. Returns false if the socket is full. */
static bool send_unsent(struct process *process)
{
    static const uint16_t order[] = {UNSENT_STARTED,    UNSENT_CONNECTED,   UNSENT_NOTIFY,
                                     UNSENT_LOST,       UNSENT_NOT_STARTED, UNSENT_EXITED,
                                     UNSENT_UNKILLABLE, UNSENT_EMPTY};
    for (size_t i = 0; i < sizeof order / sizeof order[0]; i++) {
        if (!send_if_due(process, order[i])) return false;
        process->unsent &= (uint16_t)~order[i];
    }
    return true;
}

static bool send_watchdog(void)
{
    if (!agent.watchdog_unsent) return true;
    if (!send_message(&agent.watchdog, sizeof agent.watchdog, NULL)) return false;
    agent.watchdog_unsent = false;
    return true;
}

static bool send_controllers(void)
{
    struct warden_controllers message = {.header =
                                             warden_header(WARDEN_CONTROLLERS, sizeof message)};
    for (int i = 0; i < WARDEN_RESOURCES; i++)
        message.limits[i] = (uint8_t)limits_mechanism((enum warden_resource)i);
    return send_message(&message, sizeof message, NULL);
}

/* Sends HELLO, the list of processes, and READY. False: the socket is full. */
static bool introduce(void)
{
    if (agent.phase == PHASE_HELLO) {
        if (!send_message(&agent.hello, sizeof agent.hello, NULL)) return false;
        agent.phase = PHASE_CONTROLLERS;
    }
    if (agent.phase == PHASE_CONTROLLERS) {
        if (!send_controllers()) return false;
        agent.phase = PHASE_CHILDREN;
    }
    if (!send_watchdog()) return false;
    if (agent.phase == PHASE_CHILDREN) {
        TABLE_EACH (process) {
            if ((process->unsent & UNSENT_CHILD) == 0) continue;
            if (!send_child(process)) return false;
        }
        agent.phase = PHASE_READY;
    }
    if (agent.phase == PHASE_READY) {
        struct warden_header ready = warden_header(WARDEN_READY, sizeof ready);
        if (!send_message(&ready, sizeof ready, NULL)) return false;
        agent.phase = PHASE_EVENTS;
    }
    return true;
}

static bool send_refusal(void)
{
    if (!agent.refusal_unsent) return true;
    if (!send_message(&agent.refusal, sizeof agent.refusal, NULL)) return false;
    agent.refusal_unsent = false;
    return true;
}

static bool send_fenced(void)
{
    struct warden_header message = warden_header(WARDEN_FENCED, sizeof message);
    if (!agent.fenced_unsent) return true;
    if (!send_message(&message, sizeof message, NULL)) return false;
    agent.fenced_unsent = false;
    return true;
}

static bool send_answers(void)
{
    while (answers.count > 0) {
        if (!send_message(&answers.list[0], sizeof answers.list[0], NULL)) return false;
        answers.count--;
        memmove(&answers.list[0], &answers.list[1], answers.count * sizeof answers.list[0]);
    }
    return true;
}

void link_flush(void)
{
    if (agent.socket < 0) return;
    if (!introduce()) return;
    if (!send_refusal()) return;
    if (!send_fenced()) return;
    if (!send_answers()) return;
    TABLE_EACH (process) {
        if (process->unsent == 0) continue;
        if (!send_unsent(process)) return;
    }
    if (agent.blocked) set_blocked(false, EPOLLIN);
}

void link_open(int descriptor, unsigned agent_starts, const struct warden_lease *lease)
{
    agent.socket = descriptor;
    agent.phase = PHASE_HELLO;
    agent.blocked = agent.fenced_unsent = agent.refusal_unsent = false;
    agent.watchdog_unsent = agent.watchdog.header.kind == WARDEN_WATCHDOG;
    agent.hello = (struct warden_hello){
        .header = warden_header(WARDEN_HELLO, sizeof agent.hello),
        .protocol = WARDEN_PROTOCOL,
        .weak = cgroup_is_weak(),
        .lease = *lease,
        .child_count = table_count(),
        .agent_starts = agent_starts,
    };
    snprintf(agent.hello.cgroup, sizeof agent.hello.cgroup, "%s", cgroup_path());
    TABLE_EACH (process) {
        process->unsent = UNSENT_CHILD;
        if (process->end->lost > 0) process->unsent |= UNSENT_LOST;
        if (process->notify >= 0 && process->exec_done) process->unsent |= UNSENT_NOTIFY;
        if (process->connection >= 0 && process->exec_done) process->unsent |= UNSENT_CONNECTED;
        if (process->failed_step != 0) {
            if (process->state == PROCESS_ENDED) process->unsent |= UNSENT_NOT_STARTED;
            continue;
        }
        if (process->state >= PROCESS_EXITED) process->unsent |= UNSENT_EXITED;
        if (process->state == PROCESS_ENDED) process->unsent |= UNSENT_EMPTY;
        else if (process->unkillable) process->unsent |= UNSENT_UNKILLABLE;
    }
    loop_add(descriptor, EPOLLIN, SOURCE_AGENT, 0);
    link_flush();
}

void link_close(void)
{
    if (agent.socket < 0) return;
    note_if_read();
    close(agent.socket);
    agent.socket = -1;
    answers.count = 0;
    freeze_thaw_all();
}

bool link_is_open(void)
{
    return agent.socket >= 0;
}

bool link_is_blocked(void)
{
    return agent.blocked;
}

void link_notify(struct process *process, enum process_message message)
{
    if (agent.socket < 0) return; /* link_open works out what the next agent must receive */
    process->unsent |= (uint16_t)message;
    if (!agent.blocked && agent.phase == PHASE_EVENTS) send_unsent(process);
}

void link_refuse(const struct warden_identity *identity, enum warden_step step, int error)
{
    if (agent.socket < 0) return;
    agent.refusal = (struct warden_not_started){
        .header = warden_header(WARDEN_NOT_STARTED, sizeof agent.refusal),
        .identity = *identity,
        .step = step,
        .error = error,
    };
    agent.refusal_unsent = true;
    if (!agent.blocked) send_refusal();
}

void link_answer_freeze(enum warden_message_kind kind, const char *name,
                        enum warden_freeze_result result)
{
    if (agent.socket < 0 || answers.count == WARDEN_FREEZES_MAX + 1) return;
    struct warden_freeze *answer = &answers.list[answers.count++];
    *answer =
        (struct warden_freeze){.header = warden_header(kind, sizeof *answer), .result = result};
    snprintf(answer->name, sizeof answer->name, "%s", name);
    if (!agent.blocked) send_answers();
}

void link_notify_fenced(void)
{
    if (agent.socket < 0) return;
    agent.fenced_unsent = true;
    if (!agent.blocked && agent.phase == PHASE_EVENTS) send_fenced();
}

void link_notify_watchdog(const struct warden_watchdog *state)
{
    agent.watchdog = *state;
    agent.watchdog_unsent = true;
    if (agent.socket >= 0 && !agent.blocked) send_watchdog();
}

bool link_is_read(void)
{
    int unread;
    return agent.socket >= 0 && ioctl(agent.socket, SIOCOUTQ, &unread) == 0 && unread == 0;
}

uint64_t link_read_ms(void)
{
    return agent.read_ms;
}

void link_ping(void)
{
    struct warden_header message = warden_header(WARDEN_PING, sizeof message);
    if (agent.socket >= 0 && !agent.blocked) send_message(&message, sizeof message, NULL);
}

enum link_received link_receive(void **message, size_t *size)
{
    ssize_t got = recv(agent.socket, buffer, sizeof buffer, MSG_DONTWAIT | MSG_TRUNC);
    /* Comes once if the agent died with unread messages. What it sent can still be read. */
    if (got < 0 && errno == ECONNRESET)
        got = recv(agent.socket, buffer, sizeof buffer, MSG_DONTWAIT | MSG_TRUNC);
    if (got < 0) return errno == EAGAIN || errno == EINTR ? LINK_NOTHING : LINK_GONE;
    if (got == 0) return LINK_GONE;
    *message = buffer;
    *size = (size_t)got;
    return LINK_MESSAGE;
}
