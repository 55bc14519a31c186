#include "agent/helpers/warden/reload.h"
#include "agent/helpers/warden/agent_process.h"
#include "agent/helpers/warden/fence.h"
#include "agent/helpers/warden/files.h"
#include "agent/helpers/warden/lease_clock.h"
#include "agent/helpers/warden/loop.h"
#include "agent/helpers/warden/process.h"
#include "agent/helpers/warden/warden_log.h"
#include "lib/base/exit_text.h"
#include "lib/base/files/autoclose.h"
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#define CHECK_MS 15000
#define DRAIN_MS 10000 /* for the old agent to finish its calls and exit */
#define DRAIN_POLL_MS 20
#define RENEW_MIN_MS 500
#define RENEW_MAX_MS 15000
#define REASON_SIZE 400 /* fits a line of the log */
#define KEPT "keeping the running agent"
#define RESTORED "restarting the agent with its previous version"

/* DRAINING lasts until the old agent has ended or been killed. */
enum stage { IDLE, CHECKING, DRAINING, STARTING, CLOSED };

static struct {
    enum stage stage;
    int listener, client; /* -1: there is none */
    bool signalled;       /* a request by signal waits */
    pid_t check;          /* while CHECKING */
    int output;           /* likewise: the read end of its stdout and stderr */
    uint64_t start_ms;    /* how long a new agent may need until it has renewed the lease */
    uint64_t reserve_ms;  /* the old agent is killed when only this much time is left */
    uint64_t began_ms, deadline_ms; /* of the stage */
} reload = {.listener = -1, .client = -1};

static void respond(const char *text)
{
    if (reload.client < 0) return;
    send(reload.client, text, strlen(text), MSG_DONTWAIT | MSG_NOSIGNAL);
    process_close_one(&reload.client);
}

/* Returns to IDLE. The next request begins at the next tick. */
static void finish(const char *response)
{
    respond(response);
    agent_process_try_arguments(NULL, 0);
    reload.stage = IDLE;
    loop_wake_at(clock_boot_ms());
}

static void fail(const char *format, ...) __attribute__((format(printf, 1, 2)));
static void fail(const char *format, ...)
{
    char text[LOG_LINE_SIZE];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    log_error("reload failed: %s", text);
    finish(text);
}

static void enter(enum stage stage, uint64_t limit_ms)
{
    reload.stage = stage;
    reload.began_ms = clock_boot_ms();
    reload.deadline_ms = reload.began_ms + limit_ms;
    loop_wake_at(reload.deadline_ms);
}

/* ---------------------------------------------------------------- the check */

static bool start_check(void)
{
    int ends[2];
    if (pipe2(ends, O_CLOEXEC | O_NONBLOCK) != 0) return false;
    reload.check = agent_process_start_check(ends[1]);
    reload.output = ends[0];
    close_if_open(&ends[1]);
    if (reload.check < 0) close_if_open(&ends[0]);
    return reload.check > 0;
}

/* It is reaped later, as any orphan. */
static void abandon_check(void)
{
    kill(-reload.check, SIGKILL);
    kill(reload.check, SIGKILL); /* it may not have its own group yet */
    close(reload.output);
}

void reload_begin_next(void)
{
    if (reload.stage != IDLE) return;
    if (reload.listener >= 0) reload.client = accept4(reload.listener, NULL, NULL, SOCK_CLOEXEC);
    if (reload.client < 0 && !reload.signalled) return;
    reload.signalled = false;
    log_info("reload: checking the installed program");
    if (start_check()) enter(CHECKING, CHECK_MS);
    else fail(KEPT ": cannot start the check: %s", log_why(errno));
}

/* ---------------------------------------------------------------- the replacement */

/* Until the fence would stop a child; NEVER_MS if there is none, or no lease to lose. */
static uint64_t time_left_ms(uint64_t now_ms)
{
    const struct lease_clock lease = {fence_lease()->end_ms, fence_lease()->lease_ms};
    uint64_t stop_ms = lease_clock_stop_ms(&lease, -1);
    return stop_ms > now_ms && process_live_count() > 0 ? stop_ms - now_ms : NEVER_MS;
}

/* The check has shown about how long a start takes. */
static void replace_agent(void)
{
    uint64_t now_ms = clock_boot_ms();
    uint64_t took_ms = now_ms - reload.began_ms, left_ms = time_left_ms(now_ms);
    uint64_t needed_ms = took_ms + took_ms / 2;
    if (needed_ms > left_ms) {
        fail(KEPT ": a new agent might not renew the lease in time, because the machine or the "
                  "servers are too slow at the moment. A test start took %llu ms, and only %llu ms "
                  "are left",
             (unsigned long long)took_ms, (unsigned long long)left_ms);
        return;
    }
    log_info("reload: replacing the agent");
    reload.start_ms = RENEW_MIN_MS + 2 * took_ms;
    /* After a slow check, there is no time for two starts even now. Killing an agent that still
     * renews the lease would gain none, and would break its calls. */
    reload.reserve_ms = 2 * reload.start_ms;
    if (reload.reserve_ms > left_ms - left_ms / 4) reload.reserve_ms = left_ms - left_ms / 4;
    if (reload.reserve_ms < needed_ms) reload.reserve_ms = needed_ms;
    enter(DRAINING, DRAIN_MS);
    agent_process_restart(AGENT_PROGRAM_INSTALLED, SIGUSR1);
    loop_wake_at(now_ms);
}

/* The old agent keeps renewing the lease while it finishes its calls. If it cannot, it is killed
 * while there is time to start the new program, and then the previous one. */
static void await_old_agent(uint64_t now_ms)
{
    uint64_t left_ms = time_left_ms(now_ms), limit_ms = left_ms / 2;
    if (agent_process_is_restarting() && now_ms < reload.deadline_ms &&
        left_ms > reload.reserve_ms) {
        loop_wake_at(now_ms + DRAIN_POLL_MS);
        return;
    }
    if (agent_process_is_restarting())
        agent_process_signal(SIGKILL); /* the agent is built to survive a crash */
    if (limit_ms < reload.start_ms)
        limit_ms = reload.start_ms; /* do not kill one that is only slow */
    enter(STARTING, limit_ms < RENEW_MAX_MS ? limit_ms : RENEW_MAX_MS);
}

bool reload_on_end(pid_t pid, int code, int signal)
{
    if (reload.stage != CHECKING || pid != reload.check) return false;
    char output[WARDEN_CHECK_ARGUMENTS_SIZE + REASON_SIZE];
    ssize_t size = read(reload.output, output, sizeof output);
    close(reload.output);
    ssize_t searched = size < WARDEN_CHECK_ARGUMENTS_SIZE ? size : WARDEN_CHECK_ARGUMENTS_SIZE;
    const char *last = size > 0 ? memrchr(output, '\0', (size_t)searched) : NULL;
    const char *reason = last != NULL ? last + 1 : output;
    size -= reason - output;
    if (size > REASON_SIZE) size = REASON_SIZE;
    while (size > 0 && reason[size - 1] == '\n')
        size--;
    if (code == WARDEN_CHECK_PASSED) {
        agent_process_try_arguments(output, (size_t)(reason - output));
        replace_agent();
    } else if (size > 0) {
        fail(KEPT ": %.*s", (int)size, reason);
    } else {
        fail(KEPT ": the installed program failed its check (%s)",
             exit_text(code, signal, NULL).text);
    }
    return true;
}

void reload_on_agent_end(int code, int signal)
{
    if (!reload_is_replacing()) return;
    fail(RESTORED ": the new agent failed (%s)", exit_text(code, signal, NULL).text);
}

void reload_on_lease(void)
{
    if (!reload_is_replacing() || !agent_process_has_renewed()) return;
    agent_process_keep_program();
    agent_process_keep_arguments();
    log_info("reload: done");
    finish(WARDEN_RELOAD_DONE);
}

void reload_on_tick(uint64_t now_ms)
{
    if (reload.stage == IDLE || reload.stage == CLOSED) {
        reload_begin_next();
    } else if (reload.stage == DRAINING) {
        await_old_agent(now_ms);
    } else if (now_ms < reload.deadline_ms) {
        loop_wake_at(reload.deadline_ms);
    } else if (reload.stage == CHECKING) {
        abandon_check();
        fail(KEPT ": the check of the installed program timed out after %ds", CHECK_MS / 1000);
    } else {
        agent_process_restart(AGENT_PROGRAM_KEPT, SIGKILL);
        fail(RESTORED ": the new agent did not renew the lease in time");
    }
}

/* ---------------------------------------------------------------- requests */

void reload_request(void)
{
    reload.signalled = true;
    reload_begin_next();
}

bool reload_is_replacing(void)
{
    return reload.stage == DRAINING || reload.stage == STARTING;
}

/* Edge-triggered, because clients wait in the socket's queue while a reload is under way. */
void reload_open(void)
{
    reload.listener = files_listen(WARDEN_RELOAD_SOCKET, 0600);
    if (reload.listener >= 0) {
        if (loop_add(reload.listener, EPOLLIN | EPOLLET, SOURCE_RELOAD, 0)) return;
    }
    log_warning("'brood agent reload' will not work: %s", log_why(errno));
}

void reload_close(void)
{
    if (reload.stage == CHECKING) abandon_check();
    if (reload.stage == CHECKING || reload_is_replacing()) fail("the node is shutting down");
    reload.stage = CLOSED;
    process_close_one(&reload.listener);
}
