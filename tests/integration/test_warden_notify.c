/* The socket of a child's notices: made before it runs, and held while agents come and go. */
#include "tests/integration/test_warden.h"
#include "tests/integration/warden_rig.h"
#include <errno.h>
#include <signal.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

static char variable[128];

static const char *const *environment(const struct rig *rig, const char *word)
{
    static const char *variables[2];
    snprintf(variable, sizeof variable, "NOTIFY_SOCKET=%s/%s", rig->directory, word);
    variables[0] = variable;
    return variables;
}

static void start(struct rig *rig, const char *name, const char *const *variables)
{
    rig_start(rig, &(struct rig_child){.name = name,
                                       .epoch = 1,
                                       .incarnation = 1,
                                       .notify = true,
                                       .command = (const char *[]){"/bin/sleep", "1000", NULL},
                                       .environment = variables});
}

/* As a process of the child would. */
static bool send_notification(const char *text)
{
    const char *name = strchr(variable, '=') + 1;
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    memcpy(address.sun_path, name, strlen(name));
    socklen_t size = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + 1 + strlen(name));
    int end = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    bool sent = sendto(end, text, strlen(text), 0, (struct sockaddr *)&address, size) ==
                (ssize_t)strlen(text);
    close(end);
    return sent;
}

static void expect_notification(int descriptor, const char *text)
{
    union {
        struct cmsghdr header;
        char space[CMSG_SPACE(sizeof(struct ucred))];
    } control;
    char bytes[64] = "";
    struct iovec part = {.iov_base = bytes, .iov_len = sizeof bytes - 1};
    struct msghdr message = {.msg_iov = &part,
                             .msg_iovlen = 1,
                             .msg_control = &control,
                             .msg_controllen = sizeof control};
    ck_assert_int_ge(recvmsg(descriptor, &message, 0), 0);
    ck_assert_str_eq(bytes, text);
    struct ucred credentials;
    ck_assert_ptr_nonnull(CMSG_FIRSTHDR(&message));
    ck_assert_int_eq(control.header.cmsg_type, SCM_CREDENTIALS);
    memcpy(&credentials, CMSG_DATA(&control.header), sizeof credentials);
    ck_assert_int_eq(credentials.pid, getpid());
}

START_TEST(notifications_are_queued_while_no_agent_runs)
{
    struct rig *rig = rig_open();
    start(rig, "web", environment(rig, "waits"));
    struct received started = rig_expect(rig, WARDEN_STARTED, "web");
    int first = rig_expect(rig, WARDEN_NOTIFY, "web").output[0];
    ck_assert(send_notification("READY=0"));
    expect_notification(first, "READY=0");
    char bytes[8];
    ck_assert_int_eq(recv(first, bytes, sizeof bytes, 0), -1); /* it does not block */
    ck_assert_int_eq(errno, EAGAIN);
    close(first);
    rig_lose_agent(rig);
    ck_assert(send_notification("READY=1"));
    rig_await_ready(rig);
    int second = rig_expect(rig, WARDEN_NOTIFY, "web").output[0];
    expect_notification(second, "READY=1");
    close(second);
    kill(started.started.pid, SIGKILL);
    rig_expect(rig, WARDEN_EXITED, "web");
    rig_expect(rig, WARDEN_EMPTY, "web");
    ck_assert(!send_notification("READY=1")); /* with its process the socket goes */
    ck_assert_int_eq(errno, ENOENT);
    rig_free(rig);
}
END_TEST

START_TEST(a_socket_that_cannot_be_made_is_a_start_that_failed)
{
    struct rig *rig = rig_open();
    static const char *const none[] = {"PATH=/bin", NULL}, *const relative[] = {"NOTIFY_SOCKET=x",
                                                                                NULL};
    static char name[200];
    snprintf(name, sizeof name, "NOTIFY_SOCKET=/%0150d", 0);
    const char *const *bad[] = {none, relative, (const char *const[]){name, NULL}};
    for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++) {
        start(rig, "web", bad[i]);
        struct received received = rig_expect(rig, WARDEN_NOT_STARTED, "web");
        ck_assert_uint_eq(received.not_started.step, WARDEN_STEP_NOTIFY);
        ck_assert_int_eq(received.not_started.error, EINVAL);
    }
    start(rig, "web", environment(rig, "taken"));
    rig_expect(rig, WARDEN_STARTED, "web");
    close(rig_expect(rig, WARDEN_NOTIFY, "web").output[0]);
    start(rig, "db", environment(rig, "taken"));
    struct received received = rig_expect(rig, WARDEN_NOT_STARTED, "db");
    ck_assert_int_eq(received.not_started.error, EADDRINUSE);
    rig_free(rig);
}
END_TEST

TCase *test_warden_notify(void)
{
    TCase *tests = tcase_create("notify");
    tcase_set_timeout(tests, 60);
    tcase_add_test(tests, notifications_are_queued_while_no_agent_runs);
    tcase_add_test(tests, a_socket_that_cannot_be_made_is_a_start_that_failed);
    return tests;
}
