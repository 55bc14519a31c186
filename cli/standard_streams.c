#include "cli/standard_streams.h"
#include <errno.h>
#include <fcntl.h>
#include <glib.h>
#include <poll.h>
#include <signal.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/stat.h>
#include <termios.h>
#include <unistd.h>

static struct termios original_mode;
static volatile sig_atomic_t is_raw;

void standard_streams_reserve(void)
{
    int fd;
    do {
        fd = open("/dev/null", O_RDONLY);
    } while (fd >= 0 && fd <= STDERR_FILENO);
    if (fd >= 0) close(fd);
}

bool standard_input_has_data(void)
{
    int size = 0;
    if (isatty(STDIN_FILENO)) return false;
    if (ioctl(STDIN_FILENO, FIONREAD, &size) != 0) return false;
    return size != 0; /* it may be negative for a file of more than 2 GiB */
}

bool standard_input_has_writer(void)
{
    struct stat status;
    if (fstat(STDIN_FILENO, &status) != 0) return false;
    if (!S_ISFIFO(status.st_mode)) return false;
    struct pollfd input = {.fd = STDIN_FILENO};
    poll(&input, 1, 0);
    return (input.revents & POLLHUP) == 0;
}

/* libuv would make standard input non-blocking if it watched that directly. */
int standard_input_watch(void)
{
    int fd = epoll_create1(EPOLL_CLOEXEC);
    if (fd < 0) return -1;
    struct epoll_event event = {.events = EPOLLIN};
    if (epoll_ctl(fd, EPOLL_CTL_ADD, STDIN_FILENO, &event) == 0) return fd;
    bool is_always_readable = errno == EPERM; /* a regular file, or /dev/null */
    close(fd);
    return is_always_readable ? eventfd(1, EFD_CLOEXEC) : -1;
}

bool standard_stream_write(int fd, const char *bytes, size_t size)
{
    for (size_t written = 0; written < size;) {
        ssize_t result = write(fd, bytes + written, size - written);
        if (result >= 0) written += (size_t)result;
        else if (errno == EAGAIN) poll(&(struct pollfd){.fd = fd, .events = POLLOUT}, 1, -1);
        else if (errno != EINTR) return false;
    }
    return true;
}

bool terminal_is_interactive(void)
{
    if (!isatty(STDIN_FILENO) || !isatty(STDOUT_FILENO) || !isatty(STDERR_FILENO)) return false;
    pid_t foreground = tcgetpgrp(STDIN_FILENO);
    return foreground < 0 || foreground == getpgrp();
}

struct winsize terminal_size(void)
{
    struct winsize size = {0};
    if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) != 0) ioctl(STDIN_FILENO, TIOCGWINSZ, &size);
    return size;
}

void terminal_restore(void)
{
    if (is_raw) tcsetattr(STDIN_FILENO, TCSANOW, &original_mode);
    is_raw = false;
}

static void on_fatal_signal(int number)
{
    terminal_restore();
    signal(number, SIG_DFL);
    raise(number);
}

void terminal_make_raw(void)
{
    static const int fatal_signals[] = {SIGHUP,  SIGINT,  SIGQUIT, SIGTERM, SIGALRM,
                                        SIGUSR1, SIGUSR2, SIGABRT, SIGSEGV};
    if (tcgetattr(STDIN_FILENO, &original_mode) != 0) return;
    for (size_t i = 0; i < G_N_ELEMENTS(fatal_signals); i++) {
        struct sigaction action;
        sigaction(fatal_signals[i], NULL, &action);
        if (action.sa_handler == SIG_DFL) signal(fatal_signals[i], on_fatal_signal);
    }
    struct termios mode = original_mode;
    cfmakeraw(&mode);
    is_raw = true;
    tcsetattr(STDIN_FILENO, TCSANOW, &mode);
}
