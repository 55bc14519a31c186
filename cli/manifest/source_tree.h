/* source_tree.h — selects the files of a `source` directory. Blocks; any thread. */
#ifndef BROOD_CLI_MANIFEST_SOURCE_TREE_H
#define BROOD_CLI_MANIFEST_SOURCE_TREE_H

#include <glib.h>
#include <sys/stat.h>

#define SOURCE_IGNORE_FILE ".broodignore"

/* A regular file, a directory or a symbolic link. */
struct source_entry {
    struct stat status;
    char path[]; /* relative to the directory */
};

/* Lists what the ignore file and the default rules leave. Each directory precedes its entries,
 * which are in the order of their bytes. Warns on stderr of special files, and omits them. The
 * result is for g_ptr_array_unref. Returns NULL with an error if an entry cannot be read, or if a
 * node would refuse so many or so deep ones. */
GPtrArray *source_tree_list(const char *directory, GError **error);

#endif
