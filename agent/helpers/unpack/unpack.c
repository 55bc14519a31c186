/* brood-unpack — unpacks the archive on standard input below the working directory.
 *
 *     brood-unpack DIRECTORY RESERVE_BYTES < ARCHIVE
 *
 * A program of its own, because libarchive is large and its input may be hostile. It prints errors
 * to stderr, and exits with ENOSPC if the disk is full. The agent does not trust the
 * result: see agent/local_data/tree.h.
 *
 * It is also a filter for the objects of saved files (filter.h), and flattens container images
 * (flatten.h). */
#include "agent/helpers/unpack/confine.h"
#include "agent/helpers/unpack/filter.h"
#include "agent/helpers/unpack/flatten.h"
#include "lib/base/files/disk_space.h"
#include "lib/model/limits.h"
#include "lib/pack/unpack_rules.h"
#include <archive.h>
#include <archive_entry.h>
#include <errno.h>
#include <inttypes.h>
#include <limits.h>
#include <locale.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>
#include <unistd.h>

#define BLOCK_BYTES 65536

struct unpacking {
    struct archive *in, *out;
    const char *folder;
    uint64_t bytes, bytes_max, reserve_bytes;
};

/* Uses _exit, as main does, because exit handlers may need files that are no longer accessible. */
[[noreturn]] __attribute__((format(printf, 2, 3))) static void fail(int code, const char *format,
                                                                    ...)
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
    if (size > UNPACK_PATH_BYTES || depth > LIMIT_UNPACK_DEPTH)
        fail(1, "the path '%.100s' is too long", name);
    if (name[0] == '/' || strstr(path, "/../") != NULL)
        fail(1, "path '%.100s' points outside the target directory", name);
    count_bytes(unpacking, depth * UNPACK_NAME_BYTES);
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
    if (archive_entry_mtime(entry) == UNPACK_PRESENT_TIME) archive_entry_unset_mtime(entry);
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

static bool is_zip(void)
{
    struct archive *in = open_archive();
    struct archive_entry *entry;
    archive_read_next_header(in, &entry); /* the second reading reports any error */
    bool has_format = (archive_format(in) & ARCHIVE_FORMAT_BASE_MASK) == ARCHIVE_FORMAT_ZIP;
    archive_read_free(in);
    if (lseek(STDIN_FILENO, 0, SEEK_SET) != 0) fail(1, "cannot read the archive again");
    return has_format;
}

int main(int argc, char **argv)
{
    if (argc > 3 && strcmp(argv[1], "--filter") == 0) filter_run(argc - 2, argv + 2);
    if (argc > 4 && strcmp(argv[1], "--flatten") == 0) flatten_run(argv + 2);
    struct stat archive;
    if (argc != 3 || fstat(STDIN_FILENO, &archive) != 0 || !S_ISREG(archive.st_mode))
        fail(2, "usage: brood-unpack DIRECTORY RESERVE_BYTES < ARCHIVE\n");
    locale_t unicode = newlocale(LC_CTYPE_MASK, "C.UTF-8", NULL);
    tzset(); /* zip has local times */
    umask(022);
    confine_to_directory();
    /* The names in a zip file are text, which libarchive converts. Those in a tar file are bytes,
     * and it would normalize them in any locale but C. */
    if (is_zip()) uselocale(unicode);

    struct unpacking unpacking = {
        .in = open_archive(),
        .out = archive_write_disk_new(),
        .folder = argv[1],
        .reserve_bytes = strtoull(argv[2], NULL, 10),
        .bytes_max = unpack_bytes_max((uint64_t)archive.st_size),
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
