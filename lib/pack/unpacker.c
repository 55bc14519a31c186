#include "lib/pack/unpacker.h"
#include "lib/base/clock.h"
#include "lib/base/error.h"
#include "lib/base/fail_errno.h"
#include "lib/base/files/new_file.h"
#include "lib/pack/entry_stream.h"
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#define POLL_MS 100 /* between looks at `cancelled` */
#define WAIT_MS (60 * 60 * 1000)

struct unpacker {
    pid_t pid; /* 0 once it has been reaped, and `status` and `report` are set */
    int status;
    int channel;      /* the socket for UNPACKER_CALLER, or -1 */
    int errors;       /* its standard error, which ends when it exits */
    char report[256]; /* see filter.h */
    int requests;     /* the socket on which it asks for pieces, or -1 */
    int document;     /* a file in memory, whose offset it shares; or -1 */
    bool has_entries;
    uint64_t *offsets; /* of the next piece of each link */
    struct unpacker_options options;
};

/* ---------------------------------------------------------------- starting */

const char *unpacker_mode_name(enum unpacker_mode mode)
{
    static const char *const names[] = {[UNPACKER_IMPORT] = "import",
                                        [UNPACKER_EXPORT] = "export",
                                        [UNPACKER_READ] = "read",
                                        [UNPACKER_REBASE] = "rebase",
                                        [UNPACKER_MERGE] = "merge"};
    return names[mode];
}

/* Unlike fork, posix_spawn does not copy the page tables of a large server. Returns an errno. */
static int spawn(const struct unpacker_options *options, int requests, int channel, int errors,
                 int document, pid_t *pid)
{
    g_autofree char *max_bytes = g_strdup_printf("%" G_GUINT64_FORMAT, options->max_bytes);
    g_autofree char *link_count = g_strdup_printf("%zu", options->link_count);
    const char *arguments[] = {options->program, "--filter", unpacker_mode_name(options->mode),
                               max_bytes,        link_count, NULL};
    const int descriptors[] = {
        [STDIN_FILENO] = options->mode == UNPACKER_IMPORT ? options->input : requests,
        [STDOUT_FILENO] = options->output == UNPACKER_CALLER ? channel : options->output,
        [STDERR_FILENO] = errors,
        [UNPACKER_DOCUMENT_FILENO] = document,
    };
    posix_spawn_file_actions_t actions;
    int cause = posix_spawn_file_actions_init(&actions);
    if (cause != 0) return cause;
    for (int i = 0; cause == 0 && i < (int)G_N_ELEMENTS(descriptors) && descriptors[i] >= 0; i++)
        cause = posix_spawn_file_actions_adddup2(&actions, descriptors[i], i);
    if (cause == 0)
        cause = posix_spawn(pid, options->program, &actions, NULL, (char **)arguments,
                            (char *[]){NULL});
    posix_spawn_file_actions_destroy(&actions);
    return cause;
}

static void close_if_open(int descriptor)
{
    if (descriptor >= 0) close(descriptor);
}

/* The process cannot enlarge the file. Returns an errno. */
static int open_document(const struct unpacker_options *options, int *document)
{
    if (options->mode != UNPACKER_IMPORT && options->mode != UNPACKER_EXPORT) return 0;
    const char *text = options->document ?: "";
    off_t size = options->mode == UNPACKER_IMPORT ? UNPACKER_DOCUMENT_BYTES : (off_t)strlen(text);
    *document = memfd_create("document", MFD_CLOEXEC | MFD_ALLOW_SEALING);
    if (*document < 0 || ftruncate(*document, size) != 0) return errno;
    if (!new_file_write_all(*document, text, strlen(text))) return errno;
    if (lseek(*document, 0, SEEK_SET) != 0) return errno;
    return fcntl(*document, F_ADD_SEALS, F_SEAL_GROW) == 0 ? 0 : errno;
}

struct unpacker *unpacker_start(const struct unpacker_options *options, GError **error)
{
    int errors[2] = {-1, -1}, channel[2] = {-1, -1}, requests[2] = {-1, -1}, cause = 0;
    pid_t pid = 0;
    if (pipe2(errors, O_CLOEXEC) != 0) cause = errno;
    if (cause == 0 && options->output == UNPACKER_CALLER) {
        if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, channel) != 0) cause = errno;
    }
    if (cause == 0 && options->mode != UNPACKER_IMPORT) {
        if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, requests) != 0) cause = errno;
    }
    int document = -1;
    if (cause == 0) cause = open_document(options, &document);
    if (cause == 0) cause = spawn(options, requests[1], channel[1], errors[1], document, &pid);
    close_if_open(errors[1]);
    close_if_open(channel[1]);
    close_if_open(requests[1]);
    if (cause != 0) {
        close_if_open(errors[0]);
        close_if_open(channel[0]);
        close_if_open(requests[0]);
        close_if_open(document);
        error_set(error, ERROR_FAILED, "cannot run '%s': %s", options->program, g_strerror(cause));
        return NULL;
    }
    struct unpacker *unpacker = g_new(struct unpacker, 1);
    *unpacker = (struct unpacker){.pid = pid,
                                  .channel = channel[0],
                                  .errors = errors[0],
                                  .requests = requests[0],
                                  .document = document,
                                  .offsets = g_new0(uint64_t, options->link_count),
                                  .options = *options};
    return unpacker;
}

/* ---------------------------------------------------------------- ending */

/* After any other request, the process finds its input closed, and fails. */
static bool send_piece(struct unpacker *unpacker, GError **error)
{
    const struct unpacker_options *options = &unpacker->options;
    uint32_t position;
    if (recv(unpacker->requests, &position, sizeof position, MSG_DONTWAIT) == sizeof position &&
        position < options->link_count) {
        g_autofree uint8_t *piece = g_malloc(UNPACKER_PIECE_BYTES);
        ssize_t size = options->read_link(options->data, position, piece, UNPACKER_PIECE_BYTES,
                                          unpacker->offsets[position], error);
        if (size < 0) return false;
        unpacker->offsets[position] += (uint64_t)size;
        if (send(unpacker->requests, piece, (size_t)size, MSG_DONTWAIT | MSG_NOSIGNAL) == size)
            return true;
    }
    close(unpacker->requests);
    unpacker->requests = -1;
    return true;
}

/* Supplies the process meanwhile. A hang-up ends the wait whatever `events` is. */
static bool await(struct unpacker *unpacker, int descriptor, short events, GError **error)
{
    const atomic_bool *cancelled = unpacker->options.cancelled;
    for (uint64_t deadline_ms = clock_boot_ms() + WAIT_MS; clock_boot_ms() < deadline_ms;) {
        struct pollfd wanted[] = {{.fd = descriptor, .events = events},
                                  {.fd = unpacker->requests, .events = POLLIN}};
        if (cancelled != NULL && *cancelled)
            return error_set(error, ERROR_AGAIN, "the operation was cancelled");
        if (poll(wanted, G_N_ELEMENTS(wanted), POLL_MS) <= 0) continue;
        if (wanted[1].revents != 0 && !send_piece(unpacker, error)) return false;
        if (wanted[0].revents != 0) return true;
    }
    return error_set(error, ERROR_AGAIN, "brood-unpack does not respond");
}

static void reap(struct unpacker *unpacker)
{
    kill(unpacker->pid, SIGKILL); /* a process that is exiting keeps its status */
    unpacker->status = -1;
    while (waitpid(unpacker->pid, &unpacker->status, 0) < 0 && errno == EINTR) {}
    unpacker->pid = 0;
}

static bool fail_as_reported(const struct unpacker *unpacker, GError **error)
{
    if (!WIFEXITED(unpacker->status) || unpacker->report[0] == '\0')
        return error_set(error, ERROR_FAILED, "brood-unpack failed with wait status %d",
                         unpacker->status);
    enum error_code code = ERROR_FAILED;
    switch (WEXITSTATUS(unpacker->status)) {
    case EINVAL: code = ERROR_INVALID; break;
    case EFBIG: code = ERROR_TOO_LARGE; break;
    case ENOSPC: code = ERROR_NO_SPACE; break;
    }
    return error_set(error, code, "%s", printable(unpacker->report).text);
}

bool unpacker_finish(struct unpacker *unpacker, uint64_t *size_bytes, GError **error)
{
    if (unpacker->pid != 0) {
        if (!await(unpacker, unpacker->errors, 0, error)) return false;
        reap(unpacker);
        if (read(unpacker->errors, unpacker->report, sizeof unpacker->report - 1) > 0)
            g_strchomp(unpacker->report);
    }
    if (unpacker->status != 0) return fail_as_reported(unpacker, error);
    guint64 size;
    uint64_t most =
        unpacker->options.mode == UNPACKER_IMPORT ? unpacker->options.max_bytes : INT64_MAX;
    g_auto(GStrv) numbers = g_strsplit(unpacker->report, " ", 2);
    if (g_strv_length(numbers) != 2 ||
        !g_ascii_string_to_unsigned(numbers[0], 10, 0, most, &size, NULL))
        return error_set(error, ERROR_FAILED, "brood-unpack reported an invalid size");
    if (size_bytes != NULL) *size_bytes = size;
    unpacker->has_entries = !g_str_equal(numbers[1], "0");
    return true;
}

bool unpacker_has_entries(const struct unpacker *unpacker)
{
    return unpacker->has_entries;
}

GBytes *unpacker_read_document(const struct unpacker *unpacker, GError **error)
{
    off_t end = lseek(unpacker->document, 0, SEEK_CUR);
    size_t size = (size_t)CLAMP(end, 0, UNPACKER_DOCUMENT_BYTES);
    g_autofree char *bytes = g_malloc(size);
    if (end >= 0 && pread(unpacker->document, bytes, size, 0) == (ssize_t)size)
        return g_bytes_new_take(g_steal_pointer(&bytes), size);
    fail_errno(error, "read from", "brood-unpack");
    return NULL;
}

void unpacker_free(struct unpacker *unpacker)
{
    if (unpacker == NULL) return;
    if (unpacker->pid != 0) reap(unpacker);
    close_if_open(unpacker->channel);
    close_if_open(unpacker->requests);
    close_if_open(unpacker->document);
    close(unpacker->errors);
    g_free(unpacker->offsets);
    g_free(unpacker);
}

/* ---------------------------------------------------------------- the caller's end */

ssize_t unpacker_read(void *data, void *bytes, size_t size, GError **error)
{
    struct unpacker *unpacker = data;
    while (await(unpacker, unpacker->channel, POLLIN, error)) {
        ssize_t count = recv(unpacker->channel, bytes, size, MSG_DONTWAIT);
        if (count > 0) return count;
        if (count == 0) return unpacker_finish(unpacker, NULL, error) ? 0 : -1;
        if (errno == EAGAIN || errno == EINTR) continue;
        fail_errno(error, "read from", "brood-unpack");
        break;
    }
    return -1;
}
