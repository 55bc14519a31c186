#include "agent/helpers/warden/files.h"
#include "agent/helpers/warden/warden_log.h"
#include "lib/base/files/autoclose.h"
#include "lib/base/hash.h"
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#define LOCK_TRIES 100 /* a dying warden may hold it for another moment */
#define LOCK_PAUSE_NS 10000000L

static char pid_path[PATH_MAX], data_dir[PATH_MAX];
static int lock = -1;

static bool join(char path[static PATH_MAX], const char *directory, const char *name)
{
    int size = snprintf(path, PATH_MAX, "%s/%s", directory, name);
    return size > 0 && size < PATH_MAX;
}

/* Replaces the file atomically. */
static bool store(const char *path, const char *text)
{
    char temporary[PATH_MAX];
    int size = snprintf(temporary, sizeof temporary, "%s.new", path);
    if (size < 0 || (size_t)size >= sizeof temporary) {
        errno = ENAMETOOLONG;
        return false;
    }
    int file = open(temporary, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
    if (file < 0) return false;
    bool written = write(file, text, strlen(text)) == (ssize_t)strlen(text);
    close(file);
    if (!written) return false;
    return rename(temporary, path) == 0;
}

static bool acquire_lock(const char *path)
{
    lock = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600); /* a reader could lock it */
    if (lock < 0) return false;
    for (unsigned i = 0; i < LOCK_TRIES; i++) {
        if (flock(lock, LOCK_EX | LOCK_NB) == 0) return true;
        if (errno != EWOULDBLOCK && errno != EINTR) return false;
        nanosleep(&(struct timespec){.tv_nsec = LOCK_PAUSE_NS}, NULL);
    }
    errno = EWOULDBLOCK;
    return false;
}

enum files_opened files_open(const char *directory, const char *pid_file)
{
    char path[PATH_MAX], text[32];
    /* The longest name that is kept there has to fit, too. */
    bool fits = join(data_dir, directory, "") && join(path, directory, "warden.cgroup.new") &&
                join(path, directory, "lock");
    if (pid_file == NULL) fits = fits && join(pid_path, directory, "warden.pid");
    if (!fits) {
        log_error("the path of the data directory is too long");
        return FILES_FAILED;
    }
    if (pid_file != NULL && snprintf(pid_path, sizeof pid_path, "%s", pid_file) >= PATH_MAX) {
        log_error("the path of the pid file is too long");
        return FILES_FAILED;
    }
    if (mkdir(directory, 0755) != 0 && errno != EEXIST) {
        log_error("cannot create %s: %s", directory, log_why(errno));
        return FILES_FAILED;
    }
    if (!acquire_lock(path)) {
        bool other = errno == EWOULDBLOCK;
        if (other) log_error("%s is in use by another running brood agent", directory);
        else log_error("cannot lock %s: %s", path, log_why(errno));
        return other ? FILES_LOCKED : FILES_FAILED;
    }
    snprintf(text, sizeof text, "%d\n", getpid());
    if (!store(pid_path, text)) {
        /* A full disk must not stop the node. No pid file is better than a stale one. */
        log_warning("cannot write %s: %s; continuing without a pid file", pid_path, log_why(errno));
        unlink(pid_path);
    }
    return FILES_OPEN;
}

void files_directory_id(char id[static 13])
{
    struct stat status = {.st_ino = 0};
    fstat(lock, &status);
    const uint64_t parts[2] = {status.st_dev, status.st_ino};
    uint64_t hash = hash_bytes(HASH_INIT, parts, sizeof parts);
    snprintf(id, 13, "%012llx", (unsigned long long)(hash >> 16));
}

bool files_make_public_directory(const char *name)
{
    char path[PATH_MAX];
    if (!join(path, data_dir, name)) return false;
    if (mkdir(path, 0755) != 0 && errno != EEXIST) return false;
    return chmod(path, 0755) == 0;
}

int files_listen(const char *name, mode_t mode)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    autoclose int directory = open(data_dir, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (directory < 0) return -1;
    /* An address has at most 107 bytes, so it names the directory by a descriptor. */
    snprintf(address.sun_path, sizeof address.sun_path, "/proc/self/fd/%d/%s", directory, name);
    unlinkat(directory, name, 0);
    int listener = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    bool listens = listener >= 0;
    if (listens) listens = bind(listener, (struct sockaddr *)&address, sizeof address) == 0;
    if (listens) listens = fchmodat(directory, name, mode, 0) == 0;
    if (listens) listens = listen(listener, SOMAXCONN) == 0;
    if (!listens) close_if_open(&listener);
    return listens ? listener : -1;
}

void files_close(void)
{
    unlink(pid_path);
}

static void name_of(char file[static PATH_MAX], const char *what)
{
    snprintf(file, PATH_MAX, "%.*swarden.%s", PATH_MAX - 32, data_dir, what);
}

static bool load(const char *name, char text[static PATH_MAX + 16])
{
    int file = open(name, O_RDONLY | O_CLOEXEC);
    if (file < 0) return false;
    ssize_t got = read(file, text, PATH_MAX + 15);
    close(file);
    text[got > 0 ? got : 0] = '\0';
    return true;
}

/* The file has two lines: the path, and the id of the data directory. */
void files_load_path(const char *what, char *path, size_t size)
{
    char name[PATH_MAX], text[PATH_MAX + 16], id[13];
    path[0] = '\0';
    name_of(name, what);
    if (!load(name, text)) return;
    size_t length = strcspn(text, "\n");
    files_directory_id(id);
    if (text[length] == '\0' || strncmp(text + length + 1, id, strlen(id)) != 0) {
        log_warning("ignoring %s: the file belongs to another data directory", name);
        return;
    }
    text[length] = '\0';
    if (length < size) memcpy(path, text, length + 1);
}

bool files_store_path(const char *what, const char *path)
{
    char name[PATH_MAX], text[PATH_MAX + 16], former[PATH_MAX + 16], id[13];
    name_of(name, what);
    if (path[0] == '\0') return unlink(name) == 0 || errno == ENOENT;
    files_directory_id(id);
    snprintf(text, sizeof text, "%s\n%s\n", path, id);
    /* Do not rewrite the same text: the disk may be full. */
    if (load(name, former) && strcmp(former, text) == 0) return true;
    return store(name, text);
}
