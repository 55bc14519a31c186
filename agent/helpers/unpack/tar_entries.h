/* tar_entries.h — converts between tar archives and the entries of lib/pack/entry_stream.h. The
 * process must be in the C locale; in another one, libarchive would normalise names. It makes one
 * pass and exits, so nothing is freed.
 *
 * In an archive, UNPACKER_DOCUMENT_NAME always means the document, wherever it comes, so that an
 * archive can be unpacked and packed again. An entry of that name, with any number of `~` after it,
 * has one more `~` in the archive. */
#ifndef BROOD_AGENT_HELPERS_UNPACK_TAR_ENTRIES_H
#define BROOD_AGENT_HELPERS_UNPACK_TAR_ENTRIES_H

#include "lib/pack/entry_stream.h"

struct archive_entry;
/* The entry without its path and target. Its type is ENTRY_END for a device or a socket. */
struct entry tar_entry_attributes(struct archive_entry *header);

struct tar_reader;

/* The archive may be compressed with gzip, xz or zstd. Its document is written to the descriptor
 * `document` when tar_reader_next passes it. Returns NULL with an error. */
struct tar_reader *tar_reader_open(int descriptor, int document, GError **error);
/* Like entry_read and runs_read together; the runs are RUN_NEW and RUN_HOLE. Skips the top
 * directory, devices and sockets. The entry is valid by itself. */
bool tar_reader_next(struct tar_reader *reader, struct entry *entry, GArray *runs, GError **error);
/* Reads from the current file, at or after the end of the previous read. Holes give zeros. */
bool tar_reader_read(struct tar_reader *reader, uint64_t offset, uint8_t *bytes, size_t size,
                     GError **error);

struct archive;

/* Begins a pax archive that is compressed with zstd at `level`. Returns NULL with an error. */
struct archive *tar_writer_open(int descriptor, int level, GError **error);
/* Adds the content of the regular file as the document, unless it is empty. */
bool tar_writer_add_document(struct archive *writer, int document, GError **error);
/* A file's entry must be followed by all of its content, including the zeros of its holes. */
bool tar_writer_add(struct archive *writer, const struct entry *entry, const GArray *runs,
                    GError **error);
/* The same for an archive that has neither a document nor holes. */
bool tar_writer_add_plain(struct archive *writer, const struct entry *entry, GError **error);
bool tar_writer_write(struct archive *writer, const void *bytes, size_t size, GError **error);
bool tar_writer_close(struct archive *writer, GError **error);

#endif
