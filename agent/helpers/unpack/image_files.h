/* image_files.h — the files of an OCI layout or of `docker save`, whether they are in a directory
 * or in a tar archive; and the spool, a temporary file for what has been decompressed. The process
 * makes one pass and exits, so nothing is freed. */
#ifndef BROOD_AGENT_HELPERS_UNPACK_IMAGE_FILES_H
#define BROOD_AGENT_HELPERS_UNPACK_IMAGE_FILES_H

#include <archive.h>
#include <glib.h>
#include <stdint.h>

/* A part of an open file. */
struct extent {
    int descriptor;
    uint64_t offset, size;
};

/* Reads `size` bytes from its start, and removes them from it. */
bool extent_read(struct extent *extent, void *bytes, size_t size, GError **error);

struct image_files {
    int spool;
    uint64_t spool_bytes;
    int archive;         /* -1 for a directory */
    int last_descriptor; /* the highest one in use */
    GTree *extents;      /* path → struct extent */
    GTree *links;        /* in an archive: path → path */
};

/* Opens the archive or the directory's files, but reads none, so it can precede confinement. */
bool image_files_open(struct image_files *files, const char *path, int spool, GError **error);
/* Reads the archive's table of contents, if there is an archive. */
bool image_files_list(struct image_files *files, GError **error);

/* A missing file is ERROR_NOT_FOUND. */
bool image_files_find(const struct image_files *files, const char *path, struct extent *extent,
                      GError **error);
/* The `read` of struct image_query, whose data is a struct image_files. */
GBytes *image_files_read(const char *path, void *files, GError **error);

/* Appends the content of the archive's current entry, which has `size` bytes, to the spool. */
bool image_files_spool(struct image_files *files, struct archive *archive, uint64_t size,
                       struct extent *extent, GError **error);

/* Returns a reader that recognises every supported compression, and no format yet. */
struct archive *decompressing_reader_new(void);
/* Turns libarchive's error into ERROR_INVALID. Returns false. */
bool fail_archive(struct archive *archive, GError **error);
/* Takes `size` from the `*budget` of bytes that may still be unpacked. */
bool budget_take(uint64_t *budget, uint64_t size, GError **error);

#endif
