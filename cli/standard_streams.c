#include "cli/standard_streams.h"
#include "cli/output/terminal_filter.h"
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
#include <wchar.h>

/* By descriptor. */
static struct protected_stream {
    FILE *file; /* NULL: it is not a terminal */
    struct terminal_filter filter;
    bool is_used;
} protected_streams[STDERR_FILENO + 1];

static struct termios original_mode;
static volatile sig_atomic_t is_raw;
static bool was_input_closed;

void standard_streams_reserve(void)
{
    int fd;
    do {
        fd = open("/dev/null", O_RDONLY);
        if (fd == STDIN_FILENO) was_input_closed = true;
    } while (fd >= 0 && fd <= STDERR_FILENO);
    if (fd >= 0) close(fd);
}

bool standard_input_was_closed(void)
{
    return was_input_closed;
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

bool standard_stream_write_filtered(int fd, const char *bytes, size_t size)
{
    struct protected_stream *stream = &protected_streams[fd];
    if (stream->file == NULL) return standard_stream_write(fd, bytes, size);
    g_autoptr(GString) text = g_string_sized_new(size);
    terminal_filter_feed(&stream->filter, bytes, size, text);
    stream->is_used = true;
    return standard_stream_write(fd, text->str, text->len);
}

static ssize_t on_protected_write(void *fd, const char *bytes, size_t size)
{
    return standard_stream_write_filtered(GPOINTER_TO_INT(fd), bytes, size) ? (ssize_t)size : 0;
}

/* Writes all that is buffered or held back, and then `text` as it is. */
static void write_past_filter(int fd, const char *text)
{
    struct protected_stream *stream = &protected_streams[fd];
    g_autoptr(GString) all = g_string_new(NULL);
    fflush(stream->file);
    terminal_filter_finish(&stream->filter, all);
    g_string_append(all, text);
    stream->is_used |= all->len > 0;
    standard_stream_write(fd, all->str, all->len);
}

static void finish_protected_streams(void)
{
    for (int fd = STDOUT_FILENO; fd <= STDERR_FILENO; fd++)
        if (protected_streams[fd].file != NULL) write_past_filter(fd, "");
}

static FILE *protect(FILE *original, int buffering)
{
    int fd = fileno(original);
    if (!isatty(fd)) return original;
    FILE *file =
        fopencookie(GINT_TO_POINTER(fd), "w", (cookie_io_functions_t){.write = on_protected_write});
    if (file == NULL) g_error("cannot open the standard streams: out of memory");
    setvbuf(file, NULL, buffering, 0);
    protected_streams[fd].file = file;
    return file;
}

void standard_streams_protect(void)
{
    stdout = protect(stdout, _IOLBF); /* glibc allows this */
    stderr = protect(stderr, _IONBF);
    atexit(finish_protected_streams);
}

bool standard_output_is_used(void)
{
    const struct protected_stream *stream = &protected_streams[STDOUT_FILENO];
    /* An ordinary stream has no orientation until it is written to. */
    if (stream->file == NULL) return fwide(stdout, 0) != 0;
    fflush(stdout);
    return stream->is_used;
}

void terminal_print(FILE *stream, const char *text)
{
    int fd = stream == stdout ? STDOUT_FILENO : STDERR_FILENO;
    if (protected_streams[fd].file == stream) write_past_filter(fd, text);
    else fputs(text, stream);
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
