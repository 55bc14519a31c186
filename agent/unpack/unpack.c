/* brood-unpack — unpacks the archive on standard input below the working directory.
 *
 *     brood-unpack DIRECTORY RESERVE_BYTES < ARCHIVE
 *
 * A program of its own, because libarchive is large and its input may be hostile. It prints errors
 * to stderr, and exits with ENOSPC if the disk is full. The agent does not trust the
 * result: see agent/artifacts/tree.h. */
#include "lib/base/files/disk_space.h"
#include "lib/model/limits.h"
#include <archive.h>
#include <archive_entry.h>
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <inttypes.h>
#include <limits.h>
#include <linux/capability.h>
#include <linux/landlock.h>
#include <locale.h>
#include <sched.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#ifndef LANDLOCK_ACCESS_FS_REFER /* since the headers of Linux 5.19 */
#define LANDLOCK_ACCESS_FS_REFER (1ULL << 13)
#endif

#define BLOCK_BYTES 65536
/* The agent prepends its cache's path, and could not remove a path longer than PATH_MAX. */
#define PATH_BYTES_MAX (PATH_MAX / 2)
/* The size charged for each path component, because directories and empty files use space too. */
#define NAME_BYTES 256
#define NOBODY 65534
#define MEMORY_BYTES ((rlim_t)1 << 30) /* xz -9 needs 65 MiB, zstd --long 128 */

/* ---------------------------------------------------------------- confinement */

/* A container may deny a step even to root, or have no other user mapped. */
static void where_allowed(int result, const char *step)
{
    if (result != 0 && errno != EPERM && errno != EINVAL && errno != ENOSPC) err(1, "%s", step);
}

static void lower_limit(int resource, rlim_t most)
{
    struct rlimit limit;
    if (getrlimit(resource, &limit) == 0 && limit.rlim_max < most) most = limit.rlim_max;
    if (setrlimit(resource, &(struct rlimit){most, most}) != 0) err(1, "setrlimit");
}

/* Counted from what is mapped now, which is terabytes under a sanitizer. */
static void limit_memory(void)
{
    unsigned long pages;
    FILE *file = fopen("/proc/self/statm", "re");
    if (file == NULL || fscanf(file, "%lu", &pages) != 1) err(1, "cannot read /proc/self/statm");
    fclose(file);
    lower_limit(RLIMIT_AS, pages * (rlim_t)getpagesize() + MEMORY_BYTES);
}

static void leave_root(void)
{
    where_allowed(unshare(CLONE_NEWNET | CLONE_NEWIPC), "unshare");
    where_allowed(chroot("."), "chroot");
    where_allowed(setgroups(0, NULL), "setgroups");
    int given = chown(".", NOBODY, NOBODY);
    where_allowed(given, "chown");
    if (given != 0) return;
    if (setgid(NOBODY) != 0) err(1, "cannot switch to the group of user nobody");
    if (setuid(NOBODY) != 0) err(1, "cannot switch to user nobody");
}

static void drop_capabilities(void)
{
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct none[_LINUX_CAPABILITY_U32S_3] = {{0}};
    if (syscall(SYS_capset, &header, none) != 0) err(1, "capset");
    if (prctl(PR_SET_NO_NEW_PRIVS, 1L, 0L, 0L, 0L) != 0 || prctl(PR_SET_DUMPABLE, 0L) != 0)
        err(1, "prctl");
}

/* Landlock needs no privilege. Its first version would forbid hard links between directories. */
static void restrict_files(void)
{
    if (syscall(SYS_landlock_create_ruleset, NULL, 0L, LANDLOCK_CREATE_RULESET_VERSION) < 2) return;
    struct landlock_ruleset_attr all = {.handled_access_fs = (LANDLOCK_ACCESS_FS_REFER << 1) - 1};
    struct landlock_path_beneath_attr here = {.allowed_access = all.handled_access_fs &
                                                                ~LANDLOCK_ACCESS_FS_EXECUTE,
                                              .parent_fd = open(".", O_PATH | O_CLOEXEC)};
    long rules = syscall(SYS_landlock_create_ruleset, &all, sizeof all, 0);
    if (rules < 0 ||
        syscall(SYS_landlock_add_rule, rules, LANDLOCK_RULE_PATH_BENEATH, &here, 0) != 0 ||
        syscall(SYS_landlock_restrict_self, rules, 0) != 0)
        err(1, "Landlock");
    close(here.parent_fd);
    close((int)rules);
}

/* Confines this process to its working directory, as far as its privileges and the kernel allow,
 * and limits its memory. If it runs as root, it changes the directory's owner and its own user to
 * `nobody`. Exits with a message if a step fails unexpectedly. */
static void confine(void)
{
    pid_t agent = getppid();
    limit_memory();
    if (geteuid() == 0) leave_root();
    drop_capabilities();
    restrict_files();
    lower_limit(RLIMIT_NPROC, 0); /* no subprocess can run while the agent inspects the files */
    /* After the change of user, which resets it. */
    if (prctl(PR_SET_PDEATHSIG, (long)SIGKILL) != 0 || getppid() != agent)
        errx(1, "the agent has exited");
}

/* ---------------------------------------------------------------- unpacking */

struct unpacking {
    struct archive *in, *out;
    const char *folder;
    uint64_t bytes, bytes_max, reserve_bytes;
};

/* Uses _exit, as main does, because exit handlers may need files that are no longer accessible. */
__attribute__((format(printf, 2, 3))) static _Noreturn void fail(int code, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    vfprintf(stderr, format, arguments);
    va_end(arguments);
    _exit(code);
}

static void expect_ok(struct archive *archive, la_ssize_t result)
{
    if (result >= ARCHIVE_OK) return;
    int number = archive_errno(archive);
    const char *why = archive_error_string(archive);
    if (number == ENOSPC || number == EDQUOT) fail(ENOSPC, "%s", strerror(number));
    fail(1, "%s", why != NULL ? why : "the archive is damaged");
}

static void count_bytes(struct unpacking *unpacking, uint64_t more)
{
    if (more > unpacking->bytes_max - unpacking->bytes)
        fail(1,
             "the unpacked size exceeds %" PRIu64
             " bytes, the limit for an archive file of this size",
             unpacking->bytes_max);
    unpacking->bytes += more;
}

/* Called before each write, because other processes use the disk too. The archive is on the same
 * disk. */
static void expect_capacity(const struct unpacking *unpacking, uint64_t bytes)
{
    if (!disk_has_space(STDIN_FILENO, bytes + unpacking->reserve_bytes))
        fail(ENOSPC, "%s", strerror(ENOSPC));
}

/* Returns the destination path for a name in the archive. */
static const char *place(struct unpacking *unpacking, const char *name, char path[PATH_MAX])
{
    if (name == NULL) fail(1, "cannot read the name of an entry");
    int size = snprintf(path, PATH_MAX, "%s/%s/", unpacking->folder, name);
    unsigned depth = 0;
    for (const char *at = path; *at != '\0'; at++)
        depth += *at == '/';
    if (size > PATH_BYTES_MAX || depth > LIMIT_UNPACK_DEPTH)
        fail(1, "the path '%.100s' is too long", name);
    if (name[0] == '/' || strstr(path, "/../") != NULL)
        fail(1, "path '%.100s' points outside the target directory", name);
    count_bytes(unpacking, depth * NAME_BYTES);
    path[size - 1] = '\0';
    return path;
}

/* The size in the header may be missing or wrong, so what is written counts too; holes included. */
static void copy_data(struct unpacking *unpacking, uint64_t counted)
{
    const void *block;
    size_t size;
    la_int64_t offset;
    for (int result; (result = archive_read_data_block(unpacking->in, &block, &size, &offset)) !=
                     ARCHIVE_EOF;) {
        expect_ok(unpacking->in, result);
        uint64_t end = MAX(counted, (uint64_t)offset + size);
        count_bytes(unpacking, end - counted);
        counted = end;
        expect_capacity(unpacking, size);
        if (size > 0)
            expect_ok(unpacking->out,
                      archive_write_data_block(unpacking->out, block, size, offset));
    }
}

static void unpack_entry(struct unpacking *unpacking, struct archive_entry *entry)
{
    char path[PATH_MAX];
    mode_t type = archive_entry_filetype(entry);
    archive_entry_copy_pathname(entry, place(unpacking, archive_entry_pathname(entry), path));
    if (archive_entry_hardlink(entry) != NULL)
        archive_entry_copy_hardlink(entry, place(unpacking, archive_entry_hardlink(entry), path));
    else if (type != AE_IFREG && type != AE_IFDIR && type != AE_IFLNK)
        fail(1, "'%.100s' is not a regular file, directory or link", path);
    archive_entry_set_perm(
        entry, type == AE_IFDIR || (archive_entry_perm(entry) & 0111) != 0 ? 0755 : 0644);
    uint64_t size = (uint64_t)archive_entry_size(entry);
    count_bytes(unpacking, size);
    expect_capacity(unpacking, size);
    expect_ok(unpacking->out, archive_write_header(unpacking->out, entry));
    copy_data(unpacking, size);
    expect_ok(unpacking->out, archive_write_finish_entry(unpacking->out));
}

static struct archive *open_archive(void)
{
    struct archive *in = archive_read_new();
    expect_ok(in, archive_read_support_filter_gzip(in));
    expect_ok(in, archive_read_support_filter_xz(in));
    expect_ok(in, archive_read_support_filter_zstd(in));
    expect_ok(in, archive_read_support_format_tar(in));
    expect_ok(in, archive_read_support_format_zip_seekable(in));
    expect_ok(in, archive_read_open_fd(in, STDIN_FILENO, BLOCK_BYTES));
    return in;
}

int main(int argc, char **argv)
{
    struct stat archive;
    if (argc != 3 || fstat(STDIN_FILENO, &archive) != 0 || !S_ISREG(archive.st_mode))
        fail(2, "usage: brood-unpack DIRECTORY RESERVE_BYTES < ARCHIVE\n");
    setlocale(LC_CTYPE, "C.UTF-8"); /* of names */
    tzset();                        /* zip has local times */
    umask(022);
    confine();

    struct unpacking unpacking = {
        .in = open_archive(),
        .out = archive_write_disk_new(),
        .folder = argv[1],
        .reserve_bytes = strtoull(argv[2], NULL, 10),
        .bytes_max = MIN((uint64_t)archive.st_size * LIMIT_UNPACK_RATIO + LIMIT_UNPACK_SLACK_BYTES,
                         LIMIT_UNPACK_BYTES),
    };
    archive_write_disk_set_options(unpacking.out, ARCHIVE_EXTRACT_TIME |
                                                      ARCHIVE_EXTRACT_SECURE_SYMLINKS |
                                                      ARCHIVE_EXTRACT_SECURE_NODOTDOT |
                                                      ARCHIVE_EXTRACT_SECURE_NOABSOLUTEPATHS);
    struct archive_entry *entry;
    for (int count = 0, result;
         (result = archive_read_next_header(unpacking.in, &entry)) != ARCHIVE_EOF; count++) {
        if (result != ARCHIVE_WARN)
            expect_ok(unpacking.in, result); /* such as an unknown attribute */
        if (count == LIMIT_UNPACK_ENTRIES)
            fail(1, "the archive exceeds the limit of %d entries", count);
        unpack_entry(&unpacking, entry);
    }
    expect_ok(unpacking.out, archive_write_close(unpacking.out));
    _exit(0);
}
