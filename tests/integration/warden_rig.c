#include "tests/integration/warden_rig.h"
#include <check.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/sockios.h>
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

uint64_t rig_now_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_BOOTTIME, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

static void pause_ms(long ms)
{
    nanosleep(&(struct timespec){.tv_nsec = ms * 1000000}, NULL);
}

/* ---- the relay ---- */

static int relay_line = -1;

static void report_leave(int number)
{
    (void)number;
    ssize_t ignored = write(relay_line, "L", 1);
    (void)ignored;
}

static void send_socket(int line, int socket)
{
    pid_t pid = getpid();
    struct iovec part = {.iov_base = &pid, .iov_len = sizeof pid};
    union {
        struct cmsghdr header;
        char space[CMSG_SPACE(sizeof(int))];
    } control = {.header = {.cmsg_len = CMSG_LEN(sizeof(int)),
                            .cmsg_level = SOL_SOCKET,
                            .cmsg_type = SCM_RIGHTS}};
    memcpy(CMSG_DATA(&control.header), &socket, sizeof socket);
    struct msghdr header = {.msg_iov = &part,
                            .msg_iovlen = 1,
                            .msg_control = &control,
                            .msg_controllen = sizeof control};
    if (sendmsg(line, &header, 0) < 0) _exit(1);
}

void rig_main(int argc, char **argv)
{
    if (argc != 3 || strcmp(argv[1], "--relay") != 0) return;
    sigset_t leave; /* its report must not precede the sockets */
    sigemptyset(&leave);
    sigaddset(&leave, SIGINT);
    sigprocmask(SIG_BLOCK, &leave, NULL);
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    snprintf(address.sun_path, sizeof address.sun_path, "%s", argv[2]);
    relay_line = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (connect(relay_line, (struct sockaddr *)&address, sizeof address) != 0) _exit(1);
    signal(SIGINT, report_leave);
    send_socket(relay_line, WARDEN_SOCKET_FD);
    send_socket(relay_line, WARDEN_LEASE_FD);
    sigprocmask(SIG_UNBLOCK, &leave, NULL);
    char byte;
    while (read(relay_line, &byte, 1) < 0 && errno == EINTR) {}
    _exit(0);
}

/* ---- the warden ---- */

/* In a mount namespace of its own, so that only this warden misses it. */
static void hide_cgroups(void)
{
    char line[PATH_MAX + 256], mount_point[PATH_MAX];
    if (unshare(CLONE_NEWNS) != 0) return; /* no root: then it is weak anyway */
    mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL);
    FILE *mounts = fopen("/proc/self/mountinfo", "re");
    while (mounts != NULL && fgets(line, sizeof line, mounts) != NULL) {
        if (strstr(line, " - cgroup") == NULL) continue;
        if (sscanf(line, "%*s %*s %*s %*s %4095s", mount_point) == 1)
            umount2(mount_point, MNT_DETACH);
    }
    if (mounts != NULL) fclose(mounts);
}

void rig_start_warden(struct rig *rig)
{
    const char *program = getenv("BROOD_WARDEN");
    if (program == NULL) program = "brood-warden";
    char self[PATH_MAX] = "";
    ck_assert_int_gt(readlink("/proc/self/exe", self, sizeof self - 1), 0);
    pid_t test = getpid();
    rig->warden = fork();
    ck_assert_int_ge(rig->warden, 0);
    if (rig->warden > 0) return;
    /* Should the test fail, the warden leaves in good order, and with it all that it started. */
    setsid();
    if (rig->weak) hide_cgroups();
    prctl(PR_SET_PDEATHSIG, SIGTERM);
    if (getppid() != test) _exit(1);
    const char *watchdog = rig->watchdog != NULL ? "--watchdog" : "--name";
    execl(program, "brood-warden", "--name", "n1", "--data-dir", rig->directory, watchdog,
          rig->watchdog != NULL ? rig->watchdog : "n1", "--", self, "--relay", rig->path,
          (char *)NULL);
    perror(program);
    _exit(1);
}

static struct rig *rig_prepare(void)
{
    struct rig *rig = calloc(1, sizeof *rig);
    ck_assert_ptr_nonnull(rig);
    rig->socket = rig->lease_socket = rig->relay_line = -1;
    strcpy(rig->directory, "/tmp/brood-test-warden-XXXXXX");
    ck_assert_ptr_nonnull(mkdtemp(rig->directory));
    snprintf(rig->path, sizeof rig->path, "%s/relay", rig->directory);
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    snprintf(address.sun_path, sizeof address.sun_path, "%s", rig->path);
    rig->listener = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    ck_assert_int_eq(bind(rig->listener, (struct sockaddr *)&address, sizeof address), 0);
    ck_assert_int_eq(listen(rig->listener, 4), 0);
    return rig;
}

struct rig *rig_new(void)
{
    struct rig *rig = rig_prepare();
    rig_start_warden(rig);
    return rig;
}

struct rig *rig_new_watched(const char *device, bool weak)
{
    struct rig *rig = rig_prepare();
    rig->watchdog = device;
    rig->weak = weak;
    rig_start_warden(rig);
    return rig;
}

struct rig *rig_new_weak(void)
{
    struct rig *rig = rig_prepare();
    rig->weak = true;
    rig_start_warden(rig);
    return rig;
}

struct rig *rig_open(void)
{
    struct rig *rig = rig_new();
    rig_await_ready(rig);
    return rig;
}

static void close_agent(struct rig *rig)
{
    if (rig->socket >= 0) close(rig->socket);
    if (rig->lease_socket >= 0) close(rig->lease_socket);
    if (rig->relay_line >= 0) close(rig->relay_line);
    rig->socket = rig->lease_socket = rig->relay_line = -1;
}

void rig_leave(struct rig *rig)
{
    if (rig->warden > 0) {
        kill(rig->warden, SIGTERM);
        close_agent(rig); /* ends the relay, so that rig_await_exit takes its place */
        ck_assert_int_eq(rig_await_exit(rig), 0);
    }
    if (rig->hello.cgroup[0] != '\0') ck_assert_int_ne(access(rig->hello.cgroup, F_OK), 0);
}

void rig_free(struct rig *rig)
{
    rig_leave(rig);
    close(rig->listener);
    DIR *directory = opendir(rig->directory);
    unlinkat(dirfd(directory), WARDEN_CHANNEL_SOCKET, 0);
    unlinkat(dirfd(directory), WARDEN_CHANNEL_DIRECTORY, AT_REMOVEDIR);
    for (struct dirent *entry; (entry = readdir(directory)) != NULL;)
        if (entry->d_name[0] != '.') unlinkat(dirfd(directory), entry->d_name, 0);
    closedir(directory);
    ck_assert_int_eq(rmdir(rig->directory), 0);
    free(rig);
}

static void await_relay(struct rig *rig);

/* Plays an agent that has nothing to save, if the warden has started another one. */
static void complete_leave(struct rig *rig)
{
    struct pollfd polled = {.fd = rig->listener, .events = POLLIN};
    if (rig->relay_line >= 0 || poll(&polled, 1, 0) != 1) return;
    await_relay(rig);
    struct warden_header shutdown = warden_header(WARDEN_SHUTDOWN, sizeof shutdown);
    send(rig->socket, &shutdown, sizeof shutdown, MSG_NOSIGNAL); /* the warden may be dead */
    close_agent(rig);
}

int rig_await_exit(struct rig *rig)
{
    int status = 0;
    uint64_t deadline_ms = rig_now_ms() + 2 * TEST_TIMEOUT_MS;
    while (waitpid(rig->warden, &status, WNOHANG) == 0) {
        ck_assert_msg(rig_now_ms() < deadline_ms, "the warden does not end");
        complete_leave(rig);
        pause_ms(2);
    }
    rig->warden = 0;
    return WIFEXITED(status) ? WEXITSTATUS(status) : -WTERMSIG(status);
}

/* ---- the agent ---- */

static void await_readable(int descriptor)
{
    struct pollfd polled = {.fd = descriptor, .events = POLLIN};
    int ready = poll(&polled, 1, TEST_TIMEOUT_MS);
    ck_assert_msg(ready == 1, "nothing has come in %d ms", TEST_TIMEOUT_MS);
}

static int receive_socket(struct rig *rig)
{
    int socket;
    await_readable(rig->relay_line);
    union {
        struct cmsghdr header;
        char space[CMSG_SPACE(sizeof(int))];
    } control;
    struct iovec part = {.iov_base = &rig->relay, .iov_len = sizeof rig->relay};
    struct msghdr header = {.msg_iov = &part,
                            .msg_iovlen = 1,
                            .msg_control = &control,
                            .msg_controllen = sizeof control};
    ck_assert_int_eq(recvmsg(rig->relay_line, &header, MSG_CMSG_CLOEXEC), sizeof rig->relay);
    ck_assert_ptr_nonnull(CMSG_FIRSTHDR(&header));
    memcpy(&socket, CMSG_DATA(&control.header), sizeof socket);
    return socket;
}

static void await_relay(struct rig *rig)
{
    await_readable(rig->listener);
    rig->relay_line = accept4(rig->listener, NULL, NULL, SOCK_CLOEXEC);
    ck_assert_int_ge(rig->relay_line, 0);
    rig->socket = receive_socket(rig);
    rig->lease_socket = receive_socket(rig);
}

void rig_await_agent(struct rig *rig)
{
    await_relay(rig);
    struct received received = rig_expect(rig, WARDEN_HELLO, NULL);
    rig->hello = received.hello;
    ck_assert_uint_eq(rig->hello.protocol, WARDEN_PROTOCOL);
    rig->controllers = rig_expect(rig, WARDEN_CONTROLLERS, NULL).controllers;
    rig->watchdog_state = rig_expect(rig, WARDEN_WATCHDOG, NULL).watchdog;
}

void rig_await_ready(struct rig *rig)
{
    rig_await_agent(rig);
    for (rig->listed = 0;; rig->listed++) {
        struct received received;
        ck_assert(rig_receive(rig, &received));
        if (received.header.kind == WARDEN_READY) break;
        ck_assert_uint_eq(received.header.kind, WARDEN_CHILD);
        if (received.output[0] >= 0) close(received.output[0]);
        if (received.output[1] >= 0) close(received.output[1]);
        if (received.channel >= 0) close(received.channel);
    }
    ck_assert_uint_eq(rig->listed, rig->hello.child_count);
}

void rig_lose_agent(struct rig *rig)
{
    kill(rig->relay, SIGKILL);
    close_agent(rig);
}

bool rig_try_send(struct rig *rig, const void *message, size_t size)
{
    ssize_t sent = send(rig->socket, message, size, MSG_DONTWAIT | MSG_NOSIGNAL);
    if (sent < 0 && errno == EAGAIN) return false;
    ck_assert_int_eq(sent, size);
    return true;
}

void rig_send(struct rig *rig, const void *message, size_t size)
{
    ck_assert_int_eq(send(rig->socket, message, size, MSG_NOSIGNAL), size);
}

static uint32_t pack_strings(const char *const *strings, char **at)
{
    uint32_t count = 0;
    for (; strings != NULL && strings[count] != NULL; count++)
        *at = stpcpy(*at, strings[count]) + 1;
    return count;
}

size_t rig_pack_start(const struct rig_child *child, void *buffer)
{
    static const char *const usual[] = {"PATH=/usr/bin:/bin", NULL};
    struct warden_start *start = buffer;
    *start = (struct warden_start){
        .header.kind = WARDEN_START,
        .identity = {.epoch = child->epoch, .incarnation = child->incarnation},
        .ends_with_lease = child->ends_with_lease,
        .set_user = child->set_user,
        .uid = child->uid,
        .gid = child->uid,
        .umask = 022,
        .shutdown_ms = child->shutdown_ms,
        .stop_signal = SIGTERM,
        .has_nofile = child->nofile != 0,
        .nofile = child->nofile,
        .notify = child->notify,
        .channel = child->channel,
    };
    memcpy(start->limits, child->limits, sizeof start->limits);
    strcpy(start->identity.name, child->name);
    char *at = (char *)buffer + sizeof *start;
    start->argument_count = pack_strings(child->command, &at);
    start->variable_count =
        pack_strings(child->environment != NULL ? child->environment : usual, &at);
    at = stpcpy(at, child->directory != NULL ? child->directory : "") + 1;
    start->header.size = (uint32_t)(at - (char *)buffer);
    return start->header.size;
}

void rig_start(struct rig *rig, const struct rig_child *child)
{
    static alignas(8) char buffer[WARDEN_MESSAGE_SIZE_MAX];
    rig_send(rig, buffer, rig_pack_start(child, buffer));
}

void rig_start_script(struct rig *rig, const char *name, const char *script)
{
    rig_start(rig, &(struct rig_child){.name = name,
                                       .epoch = 1,
                                       .incarnation = 1,
                                       .command = (const char *[]){"/bin/sh", "-c", script, NULL}});
}

void rig_stop(struct rig *rig, const char *name, int signal, int64_t kill_after_ms)
{
    struct warden_stop stop = {.header = {.kind = WARDEN_STOP, .size = sizeof stop},
                               .identity = {.epoch = 1, .incarnation = 1},
                               .signal = signal,
                               .kill_after_ms = kill_after_ms};
    strcpy(stop.identity.name, name);
    rig_send(rig, &stop, sizeof stop);
}

void rig_lease(struct rig *rig, uint64_t end_ms, uint64_t lease_ms)
{
    struct warden_lease lease = {.header = {.kind = WARDEN_LEASE, .size = sizeof lease},
                                 .end_ms = end_ms,
                                 .lease_ms = lease_ms};
    rig_send(rig, &lease, sizeof lease);
}

void rig_renew(struct rig *rig, uint64_t end_ms, uint64_t lease_ms, const char *note)
{
    struct warden_lease lease = {.header = {.kind = WARDEN_LEASE, .size = sizeof lease},
                                 .end_ms = end_ms,
                                 .lease_ms = lease_ms,
                                 .note_size = (uint32_t)strlen(note)};
    memcpy(lease.note, note, (size_t)lease.note_size);
    /* As the agent does: when the warden has read the second, it has acted on the first. */
    for (int i = 0; i < 2; i++)
        ck_assert_int_eq(send(rig->lease_socket, &lease, sizeof lease, MSG_NOSIGNAL), sizeof lease);
    uint64_t deadline_ms = rig_now_ms() + TEST_TIMEOUT_MS;
    for (int unread; ioctl(rig->lease_socket, SIOCOUTQ, &unread) != 0 || unread > 0; pause_ms(1))
        ck_assert_msg(rig_now_ms() < deadline_ms, "the warden does not read the lease");
}

bool rig_receive(struct rig *rig, struct received *received)
{
    await_readable(rig->socket);
    memset(received, 0, sizeof *received);
    received->output[0] = received->output[1] = received->channel = -1;
    union {
        struct cmsghdr header;
        char space[CMSG_SPACE(3 * sizeof(int))];
    } control;
    struct iovec part = {.iov_base = received, .iov_len = offsetof(struct received, output)};
    struct msghdr header = {.msg_iov = &part,
                            .msg_iovlen = 1,
                            .msg_control = &control,
                            .msg_controllen = sizeof control};
    ssize_t size = recvmsg(rig->socket, &header, MSG_CMSG_CLOEXEC);
    if (size <= 0) return false;
    if (received->header.kind == WARDEN_PING) return rig_receive(rig, received);
    ck_assert_uint_eq(received->header.size, size);
    ck_assert_int_eq(header.msg_flags & (MSG_TRUNC | MSG_CTRUNC), 0);
    if (CMSG_FIRSTHDR(&header) != NULL) {
        int descriptors[3] = {-1, -1, -1};
        size_t size_given = control.header.cmsg_len - CMSG_LEN(0);
        bool is_notify = received->header.kind == WARDEN_NOTIFY;
        ck_assert_uint_ge(size_given, (is_notify ? 1 : 2) * sizeof(int));
        ck_assert_uint_le(size_given, (is_notify ? 1 : 3) * sizeof(int));
        memcpy(descriptors, CMSG_DATA(&control.header), size_given);
        memcpy(received->output, descriptors, sizeof received->output);
        received->channel = descriptors[2];
    }
    return true;
}

struct received rig_expect(struct rig *rig, enum warden_message_kind kind, const char *name)
{
    struct received received;
    ck_assert_msg(rig_receive(rig, &received), "the socket was closed, not message %d sent",
                  (int)kind);
    ck_assert_msg(received.header.kind == (uint32_t)kind, "message %u came, not %d",
                  received.header.kind, (int)kind);
    if (name != NULL) ck_assert_str_eq(received.about.identity.name, name);
    return received;
}

uint64_t rig_expect_loss_and_exit(struct rig *rig, const char *name)
{
    uint64_t bytes = 0;
    struct received received = rig_expect(rig, WARDEN_LOST, name);
    while (received.header.kind == WARDEN_LOST) {
        bytes += received.lost.bytes;
        ck_assert(rig_receive(rig, &received));
    }
    ck_assert_uint_eq(received.header.kind, WARDEN_EXITED);
    ck_assert_str_eq(received.about.identity.name, name);
    return bytes;
}

bool rig_is_silent(struct rig *rig)
{
    struct pollfd polled = {.fd = rig->socket, .events = POLLIN};
    struct warden_header next = {.kind = WARDEN_PING};
    while (next.kind == WARDEN_PING && poll(&polled, 1, 50) != 0) {
        if (recv(rig->socket, &next, sizeof next, MSG_PEEK) <= 0) return false;
        if (next.kind == WARDEN_PING) recv(rig->socket, &next, sizeof next, 0);
    }
    return next.kind == WARDEN_PING;
}

/* ---- looking ---- */

bool rig_is_alive(pid_t pid)
{
    char path[64], text[512], state = 'Z';
    snprintf(path, sizeof path, "/proc/%d/stat", pid);
    int file = open(path, O_RDONLY | O_CLOEXEC);
    if (file < 0) return false;
    ssize_t size = read(file, text, sizeof text - 1);
    close(file);
    if (size <= 0) return false;
    text[size] = '\0';
    const char *name_end = strrchr(text, ')');
    if (name_end != NULL) state = name_end[2];
    return state != 'Z' && state != 'X';
}

pid_t rig_find_guardian(const struct rig *rig)
{
    pid_t found = 0;
    DIR *processes = opendir("/proc");
    for (struct dirent *entry; found == 0 && (entry = readdir(processes)) != NULL;) {
        char path[300], name[64] = "";
        int pid = 0, parent = 0;
        snprintf(path, sizeof path, "/proc/%s/stat", entry->d_name);
        FILE *file = fopen(path, "re");
        if (file == NULL) continue;
        int fields = fscanf(file, "%d (%63[^)]) %*c %d", &pid, name, &parent);
        fclose(file);
        if (fields == 3 && parent == rig->warden && strcmp(name, "brood-guardian") == 0)
            found = pid;
    }
    closedir(processes);
    return found;
}

void rig_await_death(pid_t pid)
{
    uint64_t deadline_ms = rig_now_ms() + TEST_TIMEOUT_MS;
    while (rig_is_alive(pid)) {
        ck_assert_msg(rig_now_ms() < deadline_ms, "process %d lives on", pid);
        pause_ms(1);
    }
}

void rig_read(int descriptor, char *text, size_t size)
{
    size_t used = 0;
    while (used + 1 < size) {
        await_readable(descriptor);
        ssize_t got = read(descriptor, text + used, size - 1 - used);
        if (got <= 0) break;
        used += (size_t)got;
    }
    text[used] = '\0';
}

long rig_read_number(int descriptor)
{
    char text[32];
    for (size_t used = 0; used + 1 < sizeof text; used++) {
        rig_read(descriptor, text + used, 2);
        if (text[used] == '\n' || text[used] == '\0') break;
    }
    return strtol(text, NULL, 10);
}

static unsigned count_directories(const char *path)
{
    unsigned count = 0;
    DIR *directory = opendir(path);
    if (directory == NULL) return 0;
    for (struct dirent *entry; (entry = readdir(directory)) != NULL;)
        if (entry->d_type == DT_DIR && entry->d_name[0] != '.') count++;
    closedir(directory);
    return count;
}

unsigned rig_count_cgroups(const struct rig *rig)
{
    return rig->hello.weak ? 0 : count_directories(rig->hello.cgroup);
}

long rig_memory_kib(pid_t pid, const char *field)
{
    char path[64], line[256];
    long kib = -1;
    snprintf(path, sizeof path, "/proc/%d/status", pid);
    FILE *file = fopen(path, "re");
    ck_assert_ptr_nonnull(file);
    while (fgets(line, sizeof line, file) != NULL)
        if (strncmp(line, field, strlen(field)) == 0)
            kib = strtol(line + strlen(field) + 1, NULL, 10);
    fclose(file);
    return kib;
}
