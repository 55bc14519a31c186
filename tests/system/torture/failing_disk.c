/* failing_disk.c — preloaded into brood: makes some of its writes to its data directory fail or
 * wait, as a disk does that is broken, full or slow. Steered from outside through a mapped file.
 *
 * libraft 0.15 writes its log by io_submit, which it calls through syscall(), from the loop and
 * from libuv's threads; it asks for room by posix_fallocate, and writes terms, votes and snapshots
 * by libuv's uv_fs_write. All these calls are intercepted here, and files are identified by name.
 *
 * BROOD_FAILING_DISK       the mapped file, a struct steering
 * BROOD_FAILING_DISK_DIR   only files below this directory are touched
 */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/aio_abi.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

enum kind {
    KIND_NONE,
    KIND_REFUSED,  /* EIO, and nothing is written */
    KIND_REPORTED, /* all is written, and EIO reported afterwards */
    KIND_FULL,     /* ENOSPC */
    KIND_SHORT,    /* a part is written, and no error reported */
    KIND_SLOW,     /* it succeeds after SLOW_US */
};
#define SLOW_US 40000
enum target { TARGET_LOG, TARGET_METADATA, TARGET_SNAPSHOT, TARGET_OTHER, TARGETS };

/* tests/system/torture/faults.py writes it; `kind` last. */
struct steering {
    uint32_t kind;
    uint32_t targets; /* a bit for each */
    uint32_t skip;    /* so many writes go through before */
    uint32_t times;   /* so many fail; then kind is NONE again */
    uint32_t hits;    /* how many have failed since the start */
    uint32_t seen[TARGETS];
    uint32_t flush_ms; /* added to every flush and synchronous write (tests/lib/slow_disk.py) */
};

static struct steering *steering;
static char directory[PATH_MAX];
static size_t directory_size;

typedef long syscall_function(long number, ...);
static syscall_function *real_syscall;
static ssize_t (*real_write)(int file, const void *bytes, size_t size);
static ssize_t (*real_writev)(int file, const struct iovec *parts, int count);
static ssize_t (*real_pwrite)(int file, const void *bytes, size_t size, off_t offset);
static int (*real_fallocate)(int file, off_t offset, off_t size);
static int (*real_fsync)(int file), (*real_fdatasync)(int file);

static void *next(const char *name)
{
    void *found = dlsym(RTLD_NEXT, name);
    if (found == NULL) abort();
    return found;
}

__attribute__((constructor)) static void attach(void)
{
    const char *path = getenv("BROOD_FAILING_DISK");
    const char *below = getenv("BROOD_FAILING_DISK_DIR");
    *(void **)&real_syscall = next("syscall");
    *(void **)&real_write = next("write");
    *(void **)&real_writev = next("writev");
    *(void **)&real_pwrite = next("pwrite64");
    *(void **)&real_fallocate = next("posix_fallocate");
    *(void **)&real_fsync = next("fsync");
    *(void **)&real_fdatasync = next("fdatasync");
    if (path == NULL || below == NULL || realpath(below, directory) == NULL) return;
    directory_size = strlen(directory);
    int file = open(path, O_RDWR | O_CLOEXEC);
    if (file < 0) return;
    void *mapped = mmap(NULL, sizeof *steering, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    close(file);
    if (mapped != MAP_FAILED) steering = mapped;
}

/* ---- is this write to fail, and how? */

static enum target target_of(const char *name)
{
    if (strncmp(name, "tmp-", 4) == 0) name += 4;
    if (strncmp(name, "open-", 5) == 0) return TARGET_LOG;
    if (strncmp(name, "metadata", 8) == 0) return TARGET_METADATA;
    if (strncmp(name, "snapshot-", 9) == 0) return TARGET_SNAPSHOT;
    return TARGET_OTHER;
}

static bool find_target(int file, enum target *target)
{
    char link[48], path[PATH_MAX];
    if (steering == NULL) return false;
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    ssize_t size = readlink(link, path, sizeof path - 1);
    if (size <= (ssize_t)directory_size) return false;
    path[size] = '\0';
    if (memcmp(path, directory, directory_size) != 0 || path[directory_size] != '/') return false;
    *target = target_of(strrchr(path, '/') + 1);
    return true;
}

/* Takes one off `counter`; false: it is 0. */
static bool take_one(uint32_t *counter)
{
    uint32_t left = __atomic_load_n(counter, __ATOMIC_ACQUIRE);
    while (left > 0) {
        if (__atomic_compare_exchange_n(counter, &left, left - 1, false, __ATOMIC_ACQ_REL,
                                        __ATOMIC_ACQUIRE)) {
            return true;
        }
    }
    return false;
}

static enum kind next_fault(int file)
{
    enum target target;
    int saved = errno;
    bool ours = find_target(file, &target);
    errno = saved;
    if (!ours) return KIND_NONE;
    __atomic_add_fetch(&steering->seen[target], 1, __ATOMIC_RELAXED);
    enum kind kind = (enum kind)__atomic_load_n(&steering->kind, __ATOMIC_ACQUIRE);
    if (kind == KIND_NONE || (steering->targets & 1u << target) == 0) return KIND_NONE;
    if (take_one(&steering->skip)) return KIND_NONE;
    if (!take_one(&steering->times)) return KIND_NONE;
    __atomic_add_fetch(&steering->hits, 1, __ATOMIC_RELAXED);
    if (kind != KIND_SLOW) return kind;
    usleep(SLOW_US);
    return KIND_NONE;
}

static int error_of(enum kind kind)
{
    return kind == KIND_FULL ? ENOSPC : EIO;
}

/* What a short write takes: at least one sector less, and whole sectors (O_DIRECT). */
static size_t shortened(size_t size)
{
    return size <= 512 ? size / 2 : size / 2 / 512 * 512;
}

/* ---- slow flushes */

static unsigned flush_us(void)
{
    return steering != NULL ? 1000 * __atomic_load_n(&steering->flush_ms, __ATOMIC_RELAXED) : 0;
}

static void delay_if_synchronous(int file)
{
    if (flush_us() == 0) return;
    int flags = fcntl(file, F_GETFL);
    if (flags >= 0 && (flags & O_DSYNC)) usleep(flush_us());
}

/* ---- the log: io_submit and io_getevents */

#define REPORTED_MAX 64
static uint64_t reported[REPORTED_MAX]; /* control blocks whose completion is to say EIO */

static void report_later(const struct iocb *block)
{
    for (size_t i = 0; i < REPORTED_MAX; i++) {
        uint64_t none = 0;
        if (__atomic_compare_exchange_n(&reported[i], &none, (uint64_t)(uintptr_t)block, false,
                                        __ATOMIC_ACQ_REL, __ATOMIC_ACQUIRE)) {
            return;
        }
    }
    abort();
}

static bool is_reported(uint64_t block)
{
    for (size_t i = 0; i < REPORTED_MAX; i++) {
        uint64_t found = block;
        if (__atomic_compare_exchange_n(&reported[i], &found, 0, false, __ATOMIC_ACQ_REL,
                                        __ATOMIC_ACQUIRE)) {
            return true;
        }
    }
    return false;
}

static long submit(long context, long count, struct iocb **blocks)
{
    return real_syscall(SYS_io_submit, context, count, blocks);
}

/* The kernel copies the parts before it returns: they are put back at once. */
static long submit_short(long context, struct iocb *block)
{
    struct iovec *parts = (struct iovec *)(uintptr_t)block->aio_buf;
    uint64_t count = block->aio_nbytes;
    size_t size = 0;
    for (uint64_t i = 0; i < count; i++)
        size += parts[i].iov_len;
    size_t rest = shortened(size);
    uint64_t used = 0;
    while (rest > parts[used].iov_len)
        rest -= parts[used++].iov_len;
    size_t whole = parts[used].iov_len;
    parts[used].iov_len = rest;
    block->aio_nbytes = used + 1;
    long result = submit(context, 1, &block);
    parts[used].iov_len = whole;
    block->aio_nbytes = count;
    return result;
}

/* libraft submits one write at a time, as IOCB_CMD_PWRITEV. */
static long failing_submit(long context, long count, struct iocb **blocks)
{
    if (count != 1 || blocks[0]->aio_lio_opcode != IOCB_CMD_PWRITEV)
        return submit(context, count, blocks);
    /* RWF_NOWAIT: it may be refused, and is then submitted again by another thread. */
    if (flush_us() > 0) {
        if (blocks[0]->aio_rw_flags & RWF_NOWAIT) {
            errno = EAGAIN;
            return -1;
        }
        usleep(flush_us());
    }
    enum kind kind = next_fault((int)blocks[0]->aio_fildes);
    long result;
    switch (kind) {
    case KIND_REFUSED:
    case KIND_FULL: errno = error_of(kind); return -1;
    case KIND_SHORT: return submit_short(context, blocks[0]);
    case KIND_REPORTED:
        report_later(blocks[0]);
        result = submit(context, count, blocks);
        if (result != 1) is_reported((uint64_t)(uintptr_t)blocks[0]);
        return result;
    case KIND_SLOW:
    case KIND_NONE: break;
    }
    return submit(context, count, blocks);
}

static long reporting_getevents(long arguments[6])
{
    struct io_event *events = (struct io_event *)(uintptr_t)arguments[3];
    long count = real_syscall(SYS_io_getevents, arguments[0], arguments[1], arguments[2], events,
                              arguments[4]);
    for (long i = 0; i < count; i++)
        if (is_reported(events[i].obj) && events[i].res != -EAGAIN) events[i].res = -EIO;
    return count;
}

long syscall(long number, ...)
{
    long arguments[6];
    va_list list;
    va_start(list, number);
    for (int i = 0; i < 6; i++)
        arguments[i] = va_arg(list, long);
    va_end(list);
    if (number == SYS_io_submit)
        return failing_submit(arguments[0], arguments[1], (struct iocb **)(uintptr_t)arguments[2]);
    if (number == SYS_io_getevents) return reporting_getevents(arguments);
    return real_syscall(number, arguments[0], arguments[1], arguments[2], arguments[3],
                        arguments[4], arguments[5]);
}

/* ---- the ordinary calls */

ssize_t write(int file, const void *bytes, size_t size)
{
    delay_if_synchronous(file);
    enum kind kind = next_fault(file);
    if (kind == KIND_NONE) return real_write(file, bytes, size);
    if (kind == KIND_SHORT) return real_write(file, bytes, shortened(size));
    if (kind == KIND_REPORTED) real_write(file, bytes, size);
    errno = error_of(kind);
    return -1;
}

ssize_t writev(int file, const struct iovec *parts, int count)
{
    delay_if_synchronous(file);
    enum kind kind = next_fault(file);
    if (kind == KIND_NONE) return real_writev(file, parts, count);
    if (kind == KIND_SHORT) return real_write(file, parts->iov_base, shortened(parts->iov_len));
    if (kind == KIND_REPORTED) real_writev(file, parts, count);
    errno = error_of(kind);
    return -1;
}

static ssize_t failing_pwrite(int file, const void *bytes, size_t size, off_t offset)
{
    delay_if_synchronous(file);
    enum kind kind = next_fault(file);
    if (kind == KIND_NONE) return real_pwrite(file, bytes, size, offset);
    if (kind == KIND_SHORT) return real_pwrite(file, bytes, shortened(size), offset);
    if (kind == KIND_REPORTED) real_pwrite(file, bytes, size, offset);
    errno = error_of(kind);
    return -1;
}

ssize_t pwrite(int file, const void *bytes, size_t size, off_t offset)
{
    return failing_pwrite(file, bytes, size, offset);
}

ssize_t pwrite64(int file, const void *bytes, size_t size, off64_t offset)
{
    return failing_pwrite(file, bytes, size, (off_t)offset);
}

int posix_fallocate(int file, off_t offset, off_t size)
{
    enum kind kind = next_fault(file);
    return kind == KIND_NONE || kind == KIND_SHORT || kind == KIND_REPORTED
               ? real_fallocate(file, offset, size)
               : error_of(kind);
}

/* What was written before may or may not be there: it is stored, and an error told. */
static int failing_sync(int file, int (*sync)(int file))
{
    enum kind kind = next_fault(file);
    if (flush_us() > 0) usleep(flush_us());
    int result = sync(file);
    if (kind == KIND_NONE || kind == KIND_SHORT) return result;
    errno = error_of(kind);
    return -1;
}

int fsync(int file)
{
    return failing_sync(file, real_fsync);
}

int fdatasync(int file)
{
    return failing_sync(file, real_fdatasync);
}

/* Hangs at a file called "hangs", until another process removes that. */
int unlinkat(int parent, const char *name, int flags)
{
    while (strcmp(name, "hangs") == 0 && faccessat(parent, name, F_OK, 0) == 0)
        usleep(SLOW_US);
    return (int)real_syscall(SYS_unlinkat, parent, name, flags);
}
