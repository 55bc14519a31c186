/* files_rig_faults.c — the disk that fails. A write that fails does not reach the file: the kernel
 * is not asked, and its answer is made up. */
#include "tests/integration/files_rig.h"

#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/aio_abi.h>
#include <stdarg.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static int write_code, snapshot_code;
static unsigned write_times;
static struct iocb failed;
static bool has_failed;
static unsigned faults;

void files_fail_writes(int code, unsigned times)
{
    write_code = code;
    write_times = times;
}

void files_fail_snapshot(int code)
{
    snapshot_code = code;
}

unsigned files_faults(void)
{
    return faults;
}

static void fail_write(const struct iocb *request)
{
    uint64_t one = 1;
    failed = *request;
    has_failed = true;
    faults++;
    write_times--;
    if ((request->aio_flags & IOCB_FLAG_RESFD) != 0 &&
        write((int)request->aio_resfd, &one, sizeof one) != sizeof one) {
        ck_abort_msg("the failed write cannot be told");
    }
}

static void answer_failure(struct io_event *event)
{
    memset(event, 0, sizeof *event);
    event->data = failed.aio_data;
    event->res = write_code;
    has_failed = false;
}

/* libraft has no other way to the kernel's asynchronous writes. */
long syscall(long number, ...)
{
    static long (*real)(long number, ...);
    long a[6];
    va_list arguments;
    va_start(arguments, number);
    for (int i = 0; i < 6; i++)
        a[i] = va_arg(arguments, long);
    va_end(arguments);
    if (real == NULL) *(void **)&real = dlsym(RTLD_NEXT, "syscall");
    if (number == SYS_io_submit && write_times > 0) {
        fail_write(((struct iocb **)a[2])[0]);
        return 1;
    }
    if (number == SYS_io_getevents && has_failed) {
        answer_failure((struct io_event *)a[3]);
        return 1;
    }
    return real(number, a[0], a[1], a[2], a[3], a[4], a[5]);
}

int uv_fs_open(uv_loop_t *loop, uv_fs_t *request, const char *path, int flags, int mode,
               uv_fs_cb done)
{
    static int (*real)(uv_loop_t *, uv_fs_t *, const char *, int, int, uv_fs_cb);
    if (real == NULL) *(void **)&real = dlsym(RTLD_NEXT, "uv_fs_open");
    if (snapshot_code != 0 && (flags & O_CREAT) != 0 && strstr(path, "snapshot") != NULL) {
        int code = snapshot_code;
        snapshot_code = 0;
        faults++;
        memset(request, 0, sizeof *request);
        request->result = code;
        return code;
    }
    return real(loop, request, path, flags, mode, done);
}
