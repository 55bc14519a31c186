#!/bin/bash
# libarchive 3.6.2 (Debian 12). The pax writer shortens a path that does not fit a ustar header, and stores the full one in the
# attribute "path". For a sparse file it also writes "GNU.sparse.name", which takes precedence. If the path cannot be converted
# to UTF-8, as any other than ASCII in the C locale, that attribute gets the shortened path, and tar unpacks the file in another
# directory. The only sign is ARCHIVE_WARN, which is also returned for a dense file, whose path is kept.
#
# Seen: "dense: 206 bytes; sparse: 5 bytes".
set -eu
export LC_ALL=C
cd "$(mktemp -d)"
trap 'rm -rf "$PWD"' EXIT
cat >write.c <<'END'
#include <archive.h>
#include <archive_entry.h>

/* write PATH [sparse] >ARCHIVE */
int main(int argc, char **argv)
{
    static char zeros[8192];
    struct archive *writer = archive_write_new();
    struct archive_entry *entry = archive_entry_new();
    archive_entry_set_pathname(entry, argv[1]);
    archive_entry_set_mode(entry, AE_IFREG | 0644);
    archive_entry_set_size(entry, sizeof zeros);
    if (argc > 2) archive_entry_sparse_add_entry(entry, 4096, 4096);
    return archive_write_set_format_pax(writer) || archive_write_open_fd(writer, 1) ||
           archive_write_header(writer, entry) != ARCHIVE_WARN || archive_write_data(writer, zeros, sizeof zeros) != sizeof zeros ||
           archive_write_close(writer);
}
END
cc write.c -o write -larchive
path=$(printf %0200d 0)/café
./write "$path" >dense.tar
./write "$path" sparse >sparse.tar
dense=$(tar --warning=none --quoting-style=literal -tf dense.tar)
sparse=$(tar --warning=none --quoting-style=literal -tf sparse.tar)
echo "dense: ${#dense} bytes; sparse: ${#sparse} bytes"
[ "$dense" = "$path" ] && [ "$sparse" != "$path" ]
